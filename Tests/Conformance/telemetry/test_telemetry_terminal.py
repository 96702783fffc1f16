"""Text that other machines send reaches no terminal raw: it colours nothing, clears nothing, and adds no rows."""

import http.server
import json
import subprocess
import threading

import pytest

from harness.daemon import clean_environment, quorate
from harness.timing import DEADLINE

HOSTILE = "down\n\x1b[31mhttp://10.0.0.9  serving\x9b2J\x7f\r\u202e\u2028x"


@pytest.fixture
def stand_in():
    """Answers every page with what `pages` holds for it."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            status, text = self.server.pages.get(self.path, (404, ""))
            body = text.encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.pages = {}
    server.url = f"http://127.0.0.1:{server.server_address[1]}"
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield server
    server.shutdown()
    server.server_close()


def run(*arguments):
    done = subprocess.run([quorate().command[0], *arguments], capture_output=True, timeout=DEADLINE, env=clean_environment())
    text = (done.stdout + done.stderr).decode()
    assert not [each for each in text if each != "\n" and (ord(each) < 32 or 0x7F <= ord(each) < 0xA0 or each in "\u202e\u2028")], ascii(text)
    return text


def test_the_proxys_status_has_a_row_for_each_endpoint(stand_in):
    endpoint = {"endpoint": "http://10.0.0.1:2379", "state": HOSTILE, "problem": HOSTILE, "version": HOSTILE}
    stand_in.pages["/proxy/endpoints"] = (200, json.dumps({"mode": HOSTILE, "endpoints": [endpoint, endpoint]}, ensure_ascii=False))
    assert len(run("proxy", "status", "--url", stand_in.url).splitlines()) == 4
    assert json.loads(run("proxy", "status", "--url", stand_in.url, "--json"))["endpoints"][0]["problem"] == HOSTILE


def test_the_hosts_status_has_a_line_for_each_daemon(stand_in):
    page = "".join(f'quorate_proxy_{name} 1\n' for name in ("client_connections", "retries_total"))
    label = HOSTILE.replace("\\", "\\\\").replace("\n", "\\n")
    stand_in.pages["/metrics"] = (200, page + f'quorate_proxy_endpoint_serving{{endpoint="{label}"}} 0\n')
    stand_in.pages["/readyz"] = (200, "ok")
    assert len(run("status", stand_in.url).splitlines()) == 1


def test_arguments_and_files_are_quoted_back_harmlessly(tmp_path):
    run("member", "--data-dir", str(tmp_path / "data"), "--name", "x", "--log-level", HOSTILE)
    run("check", str(tmp_path / "a\x1b[31mb"))
    file = tmp_path / "member.yaml"
    file.write_text('name: "\\e[31m"\nlog-level: "\\e[31m\\x9b"\n')
    run("member", "--config-file", str(file))
    run("pagefile", "check", str(tmp_path / "\x1b[31m"))
