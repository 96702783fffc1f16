"""A member that joins outlasts a moment in which the others have no answer."""

import http.server
import json
import threading

import pytest

from harness.daemon import poll, quorate

UNDECIDED = {"etcdserver": "3.5.30", "etcdcluster": "not_decided"}


class Responses(http.server.BaseHTTPRequestHandler):
    """A cluster's only member. The server's `first` replaces one response for each of its paths."""

    def do_GET(self):
        body = self.server.first.pop(self.path, self.server.usual.get(self.path, "starting"))
        if body == "paused":
            # This returns when the member gives up on the request.
            self.rfile.read()
        elif body == "starting":
            self.send_error(503)
        else:
            text = json.dumps(body).encode()
            self.send_response(200)
            self.send_header("X-Etcd-Cluster-ID", "c1")
            self.send_header("Content-Length", len(text))
            self.end_headers()
            self.wfile.write(text)

    def log_message(self, *_):
        pass


@pytest.mark.parametrize(
    "first", [{"/members": "starting"}, {"/version": "paused"}, {"/version": UNDECIDED}], ids=["starting", "paused", "undecided"]
)
def test_a_joining_member_asks_again(daemons, first):
    member = daemons(quorate(), "member")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Responses) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        server.first = dict(first)
        server.usual = {
            "/members": [{"id": 1, "name": "other", "peerURLs": [url]}, {"id": 2, "peerURLs": [member.peer_url]}],
            "/version": UNDECIDED | {"etcdcluster": "3.5.0"},
        }
        member.state, member.initial_cluster = "existing", f"default={member.peer_url},other={url}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            member.spawn()
            poll(lambda: "starting local member" in member.log_text() or member.process.poll() is not None, member.log_tail)
            assert member.process.poll() is None, member.log_tail()
            assert not server.first
        finally:
            server.shutdown()
