"""What a page in a real browser can do to a member and a proxy. The browser resolves every test name to the loopback address."""

import http.server
import threading

import pytest
from console_process import b64, chromium

from harness.daemon import quorate

ATTEMPTS = """async ([target, key]) => {
    const body = JSON.stringify({key});
    const text = request => request.then(response => response.text(), () => '');
    const watch = new Promise(done => {
        const socket = new WebSocket(target.replace('http', 'ws') + '/v3/watch');
        socket.onopen = () => socket.send(JSON.stringify({create_request: {key, start_revision: 1}}));
        socket.onmessage = message => message.data.includes('events') && done(message.data);
        socket.onclose = () => done('');
    });
    const json = {'content-type': 'application/json'};
    const seen = [await watch, await text(fetch(target + '/v3/kv/range', {method: 'POST', headers: json, body}))];
    await text(fetch(target + '/v3/kv/deleterange', {method: 'POST', mode: 'no-cors', body}));
    return seen;
}"""


@pytest.fixture
def site():
    class Empty(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("content-type", "text/html")
            self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Empty) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


def test_only_a_listed_origin_reaches_the_keys(daemons, proxies, site):
    member = daemons(quorate(), "member", flags=["--cors", f"http://member.test:{site}"]).start()
    proxy = proxies([member.client_url], "--cors", f"http://proxy.test:{site}", "--v2-prefix", "/v2", mode="http").start()
    with chromium() as browser:
        page = browser.new_page()

        def attempt(origin, target):
            """Whether it has watched, read and deleted the key."""
            member.client.put(b"k", b"secret")
            page.goto(origin)
            seen = page.evaluate(ATTEMPTS, [target, b64(b"k")])
            return [b64(b"secret") in text for text in seen] + [member.client.get(b"k") is None]

        for target in (member.client_url, member.peer_url, proxy.url):
            assert attempt(f"http://news.test:{site}", target) == [False] * 3, target
            # As after its owner has pointed the name at this address.
            rebound = target.replace("127.0.0.1", "news.test")
            assert attempt(f"{rebound}/version", rebound) == [False] * 3, target
        assert page.evaluate("fetch('/v2/keys').then(response => response.status)") == 403
        assert attempt(f"http://member.test:{site}", member.client_url) == [True] * 3
        assert attempt(f"http://member.test:{site}", proxy.url) == [False] * 3
        assert attempt(f"http://proxy.test:{site}", proxy.url) == [True] * 3
        assert attempt(f"{proxy.url}/version", proxy.url) == [True] * 3
