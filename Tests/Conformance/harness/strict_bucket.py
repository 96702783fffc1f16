"""An S3 server in memory that refuses what a test tells it to, as bucket policies and lifecycle rules do."""

import contextlib
import http.server
import threading
import urllib.parse


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def read_body(self):
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def respond(self, status, body=b"", headers=()):
        self.send_response(status)
        for name, value in [("Content-Length", str(len(body))), *headers]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


@contextlib.contextmanager
def serving(handler, address=("127.0.0.1", 0)):
    """Yields HOST:PORT."""

    class Server(http.server.ThreadingHTTPServer):
        request_queue_size = 64

    with Server(address, handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield f"{address[0]}:{server.server_port}"
        finally:
            server.shutdown()


class StrictBucket:
    """The bucket `bucket`. `refusal(request)` returns a status and an error code, or None. A request has `key` and `query`."""

    def __init__(self):
        self.objects, self.parts, self.requests = {}, {}, []
        self.refusal = lambda request: None
        self.environment = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}

    def names(self, part=""):
        return [name for name in sorted(self.objects) if part in name]

    def answer(self, request, body):
        key, query = request.key, request.query
        if refusal := self.refusal(request):
            return refusal[0], f"<Error><Code>{refusal[1]}</Code></Error>".encode()
        if "uploads" in query:
            return 200, b"<Result><UploadId>1</UploadId></Result>"
        if "partNumber" in query:
            self.parts[int(query["partNumber"])] = body
        elif request.command == "POST":
            self.objects[key] = b"".join(self.parts.pop(number) for number in sorted(self.parts))
        elif request.command == "PUT":
            self.objects[key] = body
        elif request.command == "DELETE":
            self.objects.pop(key, None)
        elif not key:
            names = [name for name in self.names() if name.startswith(query["prefix"])]
            rows = "".join(
                f"<Contents><Key>{name}</Key><Size>{len(self.objects.get(name, b''))}</Size></Contents>" for name in names
            )
            return 200, f"<ListBucketResult>{rows}</ListBucketResult>".encode()
        else:
            return (200, self.objects[key]) if key in self.objects else (404, b"<Error><Code>NoSuchKey</Code></Error>")
        return 200, b"<Result/>"

    @contextlib.contextmanager
    def running(self):
        bucket = self

        class Requests(Handler):
            def do_GET(self):
                url = urllib.parse.urlsplit(self.path)
                self.key = url.path.removeprefix("/bucket").lstrip("/")
                self.query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
                bucket.requests.append(self.headers)
                self.respond(*bucket.answer(self, self.read_body()), [("ETag", "1")])

            do_PUT = do_POST = do_DELETE = do_GET

        with serving(Requests) as address:
            self.environment["AWS_ENDPOINT_URL_S3"] = f"http://{address}"
            yield self
