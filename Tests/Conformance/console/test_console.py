"""quorate console: its page in headless Chromium, and the checks that its server makes."""

import http.server
import json
import os
import re
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence

import pytest
from console_process import Console, b64, chromium
from playwright.sync_api import Browser, Dialog, Locator, Page, expect

from harness import web
from harness.backup import Backup
from harness.client import operation, put_request
from harness.cluster import Cluster
from harness.daemon import Daemon, etcd, poll, quorate
from harness.heartbeats import reporting
from harness.pki import ClusterTLS
from harness.protobuf import message
from harness.timing import AS_SHIPPED, DEADLINE

Consoles = Callable[..., Console]
Visit = Callable[..., Page]
BOTH = pytest.mark.parametrize("software", ["quorate", "etcd"], indirect=True)
ETCD_IF_SLOW = pytest.mark.parametrize("software", ["quorate", pytest.param("etcd", marks=pytest.mark.slow)], indirect=True)


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as launched:
        yield launched


@pytest.fixture
def software(request, reference):
    return etcd(reference) if getattr(request, "param", "") == "etcd" else quorate()


@pytest.fixture
def member(daemons, software) -> Daemon:
    daemon = daemons(software, "member")
    daemon.start()
    return daemon


@pytest.fixture
def consoles(tmp_path) -> Iterator[Consoles]:
    made = []

    def make(endpoints: str, *flags: object) -> Console:
        made.append(Console(tmp_path / f"console-{len(made)}", endpoints, *flags))
        return made[-1]

    yield make
    for console in made:
        console.kill()


@pytest.fixture
def visit(browser: Browser) -> Iterator[Visit]:
    """Opens a URL in a new tab. The test fails after a script error, an alert or a violation of the security policy."""
    problems = []
    with browser.new_context() as context:
        context.set_default_timeout(DEADLINE * 1000)

        def refuse(dialog: Dialog) -> None:
            problems.append(dialog.message)
            dialog.dismiss()

        def open_tab(url: str, view: str = "", on_dialog: Callable[[Dialog], None] = refuse, fake_clock: bool = False) -> Page:
            page = context.new_page()
            if fake_clock:
                page.clock.install()
            page.on("pageerror", lambda error: problems.append(error.stack))
            page.on("dialog", on_dialog)
            page.on("console", lambda line: "Content Security Policy" in line.text and problems.append(line.text))
            page.goto(url)
            if view:
                page.get_by_role("link", name=view).click()
            return page

        yield open_tab
    assert problems == []


def item(page: Page, name: str) -> Locator:
    return page.get_by_role("treeitem", name=name, exact=True).locator("> .row")


def press(within: Page | Locator, name: str) -> None:
    within.get_by_role("button", name=name, exact=True).click()


def put_all(member: Daemon, keys: list[bytes], value: bytes = b"v") -> None:
    for start in range(0, len(keys), 128):
        member.client.txn(success=[operation(put=put_request(key, value)) for key in keys[start : start + 128]])


def enable_authentication(member: Daemon, *commands: str, flags: Sequence[object] = ()) -> None:
    ctl = [quorate().command[0], "ctl", f"--endpoints={member.client_url}", f"--command-timeout={DEADLINE}s", *flags]
    for command in ["user add root:r", "user grant-role root root", *commands, "auth enable"]:
        subprocess.run([*ctl, *command.split()], check=True)


@pytest.mark.variation(but="quorate")
@BOTH
def test_browsing(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    client = member.client
    put_all(member, [b"/many/%03d" % number for number in range(450)])
    client.put(b"/app/config", b'{"id":12345678901234567890,"mode":"old"}')
    client.put(b"/app/config", b'{"id":12345678901234567890,"mode":"new"}')
    metadata = message((1, message((1, b"web-0"), (3, b"shop"))))
    for image in [b"nginx:1.25", "nginx:\u202e1.26".encode()]:
        pod = metadata + message((2, message((1, 2**62 + 1), (2, message((2, image))))))
        client.put(b"/app/pod", b"k8s\0" + message((1, message((1, b"v1"), (2, b"Pod"))), (2, pod)))
    lease = client.grant(3600)
    client.put(b"\xffraw", b"\x00\xfe\xff\xff", lease)
    page = visit(consoles(member.endpoint).url(), "Keys")
    detail, value = page.locator("#detail"), page.locator("pre.value")

    expect(page.locator("#tree .row")).to_have_text(["/app/", "/many/", r"\xffraw"])
    page.get_by_role("treeitem", name="/app/").press("ArrowRight")
    expect(item(page, "config")).to_be_visible()
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    expect(value).to_have_text('{ "id": 12345678901234567890, "mode": "new" }')
    expect(detail.get_by_role("button", name="Edit")).to_have_count(0)
    press(detail, "YAML")
    expect(value).to_have_text("id: 12345678901234567890 mode: new")
    client.put(b"/app/config", b'{"id":12345678901234567890,"mode":"live"}')
    expect(value).to_contain_text("mode: live")
    press(detail, "History")
    expect(detail.locator("del")).to_have_text(['- "mode": "new"', '- "mode": "old"'])

    item(page, "pod").click()
    expect(value).to_contain_text("kind: Pod metadata: name: web-0 namespace: shop")
    press(detail, "JSON")
    expect(value).to_contain_text(f'"namespace": "shop" }}, "2": {{ "1": {2**62 + 1},')
    press(detail, "History")
    expect(detail.locator(".version").first.locator("del, ins")).to_have_text(
        ['- "2": "nginx:1.25"', r'+ "2": "nginx:\u202e1.26"']
    )
    expect(detail.get_by_role("button", name="Restore")).to_have_count(0)
    client.compact(client.revision())
    press(detail, "History")
    expect(detail).to_contain_text("Older versions have been compacted")

    item(page, "/many/").click()
    expect(item(page, "199")).to_be_attached()
    expect(item(page, "200")).to_have_count(0)
    item(page, "Show more").click()
    expect(item(page, "200")).to_be_attached()

    press(page, "Overview")
    press(detail, "Measure")
    expect(detail.locator("tbody tr").first).to_have_text(re.compile(r"/many/450\s*4.4 KiB"))
    press(detail, "Watch")
    expect(detail.get_by_text("Live", exact=True)).to_be_visible()
    client.delete(b"/many/007")
    expect(detail.get_by_role("row").filter(has_text="/many/007")).to_contain_text("deleted")

    page.get_by_role("searchbox").fill("/many/44")
    expect(page.locator("#tree .row")).to_have_text([str(number) for number in range(440, 450)])
    page.get_by_role("searchbox").fill("/none")
    expect(page.locator("#tree")).to_have_text("No key starts with /none")

    page.get_by_role("link", name="Cluster").click()
    software = "etcd" if member.software.release else "Quorate"
    expect(page.locator("#members [data-title=Software]")).to_have_text(re.compile(rf"^{software} \d"))
    page.get_by_role("link", name="Leases").click()
    press(page.get_by_role("row").filter(has_text=f"{lease:016x}"), "Show keys")
    press(page, r"\xffraw")
    expect(value).to_contain_text("000000 00 fe ff ff")


@pytest.mark.variation(but="quorate")
@BOTH
def test_edits_overwrite_nothing_and_keep_lease_and_bytes(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    client = member.client
    lease = client.grant(3600)
    client.put(b"text", b"first", lease)
    exact = {b"crlf": b"a\r\nb\r", b"binary": b"\xff\x00", b"marked": "\ufeff\n é \n".encode()}
    for key, data in exact.items():
        client.put(key, data)
    put_all(member, [b"dir/a", b"dir/b", b"dir0"])
    page = visit(consoles(member.endpoint, "--write").url(), "Keys")
    dialog = page.get_by_role("dialog")

    def stored(key: bytes) -> dict:
        return client.range(key)["kvs"][0]

    item(page, "text").click()
    press(page, "Edit")
    dialog.get_by_label("Value").fill("mine")
    client.put(b"text", b"theirs", lease)
    press(dialog, "Save")
    expect(dialog.get_by_role("alert").last).to_contain_text("the key was changed or deleted")
    expect(dialog.locator("ins")).to_have_text("+ theirs")
    assert stored(b"text")["value"] == b"theirs"
    press(dialog, "Replace this version")
    press(dialog, "Save")
    expect(dialog).to_have_count(0)
    assert (stored(b"text")["value"], stored(b"text")["lease"]) == (b"mine", lease)

    for key, data in exact.items():
        item(page, key.decode()).click()
        press(page, "Edit")
        press(dialog, "Save")
        expect(dialog).to_have_count(0)
        assert (stored(key)["value"], stored(key)["version"]) == (data, 2)

    item(page, "dir/").click()
    press(page, "Delete prefix")
    expect(dialog).to_contain_text("Delete 2 keys?")
    client.put(b"dir/c", b"uncounted")
    press(dialog, "Delete")
    expect(dialog).to_contain_text("changed after they were counted")
    press(dialog, "Cancel")
    press(page, "Delete prefix")
    expect(dialog).to_contain_text("Delete 3 keys?")
    press(dialog, "Delete")
    expect(item(page, "dir/")).to_have_count(0)
    assert [pair["key"] for pair in client.range(b"dir", b"dis")["kvs"]] == [b"dir0"]

    press(page, "New key")
    dialog.get_by_label("Key", exact=True).fill("text")
    press(dialog, "Create")
    expect(dialog).to_contain_text("the key already exists")
    dialog.get_by_label("Key", exact=True).fill("fresh")
    press(dialog, "Create")
    expect(item(page, "fresh")).to_be_visible()
    press(page, "Delete")
    press(dialog, "Delete")
    expect(page.locator("#detail")).to_contain_text("This key was deleted")
    assert client.get(b"fresh") is None


def test_an_old_version_is_restored(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    client = member.client
    lease = client.grant(3600)
    client.put(b"key", b"\xffold\r\n")
    client.put(b"key", b"new", lease)
    page = visit(consoles(member.endpoint, "--write").url(), "Keys")
    detail, dialog = page.locator("#detail"), page.get_by_role("dialog")
    item(page, "key").click()
    press(detail, "History")
    press(detail, "Restore")
    client.put(b"key", b"theirs", lease)
    press(dialog, "Restore")
    press(dialog, "Replace this version")
    assert client.get(b"key") == b"theirs"
    press(dialog, "Restore")
    expect(detail.locator(".version")).to_have_count(4)
    stored = client.range(b"key")["kvs"][0]
    assert (stored["value"], stored["lease"]) == (b"\xffold\r\n", lease)

    press(detail, "Delete")
    press(dialog, "Delete")
    expect(detail.get_by_role("button", name="Restore")).to_have_count(4)
    press(detail.locator(".version").nth(1), "Restore")
    press(dialog, "Restore")
    expect(dialog).to_have_count(0)
    assert client.get(b"key") == b"theirs"
    expect(item(page, "key")).to_be_visible()


def test_an_unsaved_edit_is_not_lost_without_a_question(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    member.client.put(b"key", b"old")
    questions, discards = [], False

    def answer(question: Dialog) -> None:
        questions.append(question.type)
        question.accept() if discards else question.dismiss()

    page = visit(consoles(member.endpoint, "--write").url(), "Keys", answer)
    dialog = page.get_by_role("dialog")
    item(page, "key").click()
    press(page, "Edit")
    dialog.get_by_label("Edit as hex").check()
    page.keyboard.press("Escape")
    expect(dialog).to_have_count(0)
    assert questions == []

    def expect_question(kind: str, leave: Callable[[], object]) -> None:
        with page.expect_event("dialog"):
            leave()
        expect(dialog).to_be_visible()
        assert questions.pop() == kind

    press(page, "Edit")
    dialog.get_by_label("Value").fill("work")
    # A page cannot cancel every Escape in a row.
    for _ in range(3):
        expect_question("confirm", lambda: page.keyboard.press("Escape"))
    expect_question("confirm", lambda: press(dialog, "Cancel"))
    expect_question("beforeunload", lambda: page.evaluate("setTimeout(() => location.reload())"))
    page.go_back()
    expect(page.locator("#detail h2")).to_have_text("All keys")
    press(dialog, "Save")
    expect(dialog).to_have_count(0)
    assert member.client.get(b"key") == b"work"

    press(page, "New key")
    dialog.get_by_label("Key", exact=True).fill("name")
    expect_question("confirm", lambda: page.keyboard.press("Escape"))
    discards = True
    press(dialog, "Cancel")
    expect(dialog).to_have_count(0)
    page.reload()
    assert questions == ["confirm"]


@pytest.mark.variation
def test_a_stalled_save_keeps_its_text_and_may_still_apply(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    member.client.put(b"key", b"old")
    questions = []

    def stay(question: Dialog) -> None:
        questions.append(question.message)
        question.dismiss()

    console = consoles(member.endpoint, "--write")
    page = visit(console.url(), "Keys", stay, fake_clock=True)
    dialog = page.get_by_role("dialog")
    text = dialog.get_by_label("Value")
    item(page, "key").click()
    press(page, "Edit")
    text.fill("work")
    page.clock.pause_at(page.evaluate("Date.now()") / 1000 + 3600)
    console.process.send_signal(signal.SIGSTOP)
    press(dialog, "Save")
    expect(dialog).to_contain_text("Saving")
    expect(text).not_to_be_editable()
    text.click()
    expect(text).to_be_focused()
    press(dialog, "Cancel")

    page.clock.fast_forward(31_000)
    expect(dialog).to_contain_text(re.compile("Save is unconfirmed.*was sent and may still be applied"))
    expect(text).to_be_editable()
    press(dialog, "Cancel")
    assert questions == ["The change was sent and may still be applied. Close anyway?"] * 2

    # Whether the console still executes the abandoned request is a race, so its effect is made certain.
    console.process.send_signal(signal.SIGCONT)
    member.client.put(b"key", b"work")
    press(dialog, "Save")
    expect(dialog).to_contain_text("Changed by your earlier attempt")


@pytest.mark.variation
def test_a_key_has_a_url(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    member.client.put(b"/dir/\xff %41#&=\n", b"first")
    member.client.put(b"second", b"second")
    console = consoles(member.endpoint)
    page = visit(console.url(), "Keys")
    value = page.locator("pre.value")
    item(page, "/dir/").click()
    item(page, r"\xff %41#&=\x0a").click()
    url = page.url
    item(page, "second").click()
    page.get_by_role("link", name="Leases").click()
    page.get_by_role("link", name="Keys").click()
    page.reload()
    expect(value).to_have_text("second")
    for _ in range(3):
        page.go_back()
    expect(value).to_have_text("first")
    expect(page.locator("#tree [aria-selected=true]")).to_contain_text("%41")
    page.go_back()
    expect(page.locator("#detail h2")).to_have_text("/dir/")

    page = visit(url)
    expect(page.locator("main")).to_contain_text("This tab is not signed in")
    page.evaluate("(url) => setTimeout(() => location.assign(url))", console.url())
    expect(page.locator("pre.value")).to_have_text("first")


@pytest.mark.variation
def test_a_silent_console_does_not_look_healthy(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    member.client.put(b"key", b"old")
    console = consoles(member.endpoint)
    page = visit(console.url(), "Keys", fake_clock=True)
    detail = page.locator("#detail")
    item(page, "key").click()
    expect(detail.get_by_text("Live", exact=True)).to_be_visible()
    expect(page).to_have_title(re.compile("^Healthy"))

    console.process.send_signal(signal.SIGSTOP)
    member.client.put(b"key", b"new")

    def is_stale() -> bool:
        # A response may still have been on its way at the last jump.
        page.clock.fast_forward(16_000)
        return page.title().startswith("No data") and detail.get_by_text("Not live", exact=True).is_visible()

    poll(is_stale, page.title)
    expect(page.locator("#banner")).to_contain_text("may be out of date")
    expect(page.locator("#summary")).to_contain_text("Unknown")
    page.get_by_role("link", name="Leases").click()
    expect(page.locator("#leases-view")).to_contain_text("Loading")
    page.clock.fast_forward(121_000)
    expect(page.locator("#leases-view")).to_contain_text("the console does not respond")

    console.process.send_signal(signal.SIGCONT)
    page.go_back()
    expect(page.locator("pre.value")).to_have_text("new")
    expect(page).to_have_title(re.compile("^Healthy"))
    expect(page.locator("#banner")).to_be_empty()

    # A hidden tab sends no requests.
    page.evaluate("Object.defineProperty(document, 'hidden', {value: true}) && 0")
    poll(lambda: page.clock.fast_forward(16_000) or page.title().startswith("Paused"), page.title)


@pytest.mark.variation
def test_uncompacted_history_and_free_pages(daemons, consoles: Consoles, visit: Visit) -> None:
    quota = ["--quota-backend-bytes", str(16 << 20)]
    member = daemons(quorate(), "member", flags=quota).start()
    compacting = daemons(quorate(), "compacting", flags=[*quota, "--auto-compaction-retention", "1s"]).start()
    too_late = daemons(quorate(), "too-late", flags=[*quota, "--auto-compaction-retention", "24h"]).start()
    page = visit(consoles(member.endpoint).url())

    def status(daemon: Daemon) -> str:
        """Empty unless the exit code is 0."""
        done = subprocess.run([quorate().command[0], "status", daemon.client_url], capture_output=True, text=True)
        return "" if done.returncode else done.stdout

    def overwrite() -> bool:
        for daemon in (compacting, too_late, member):
            daemon.client.put(b"key", os.urandom(50_000))
        return all("may fill the quota within" in status(daemon) for daemon in (member, too_late))

    poll(overwrite, lambda: status(member), 0.5)
    assert "WARNING" not in poll(lambda: status(compacting), "a status")
    expect(page.locator("#banner")).to_contain_text("compact now, and set auto-compaction-retention")

    for _ in range(8):
        member.client.put(b"key", os.urandom(1_000_000))
    member.client.put(b"key", b"small")
    # A commit gives up free pages at the end of the file, so live data must follow the history.
    for number in range(30):
        member.client.put(b"live%d" % number, os.urandom(100_000))
    member.client.compact(member.client.revision())
    database = page.locator("#members [data-title=Database]")
    expect(database).to_have_text(re.compile(r"^[23][\d.]* MiB of 16 MiB[\d.]+ MiB with free pages"))
    expect(page.locator("#banner")).to_be_empty()


@pytest.mark.variation
@ETCD_IF_SLOW
def test_a_killed_member_and_a_lost_quorum_show_up(daemons, software, reference, consoles: Consoles, visit: Visit) -> None:
    cluster = Cluster(daemons, [software] * 3, reference, timing=AS_SHIPPED)
    cluster.start()
    poll(lambda: cluster.tries("put", "kept", "value"), "a write")
    cluster.settle()
    # The only configured endpoint is killed first: the console has to remember the other members.
    page = visit(consoles(cluster[0].endpoint).url())
    summary, rows = page.locator("#summary"), page.locator("#members tbody tr")
    expect(summary).to_contain_text("1 more may fail")
    expect(rows).to_contain_text(["Healthy"] * 3)
    expect(rows.filter(has=page.get_by_text("leader", exact=True))).to_have_count(1)
    expect(rows.first).to_contain_text(re.compile(r"iB of [\d.]+ GiB"))
    expect(page.locator("#charts figure").first).to_contain_text("/s")

    cluster[0].kill()
    expect(rows.first).to_contain_text("No response")
    expect(summary).to_contain_text(re.compile("Degraded.*0 more may fail"))

    cluster[1].kill()
    expect(page.locator("#banner")).to_contain_text("1 of 3 voters respond")
    expect(rows).to_contain_text(["Down", "Down", "Has no leader"])

    page = visit(consoles(cluster[2].endpoint).url(), "Keys")
    expect(page.locator("#banner")).to_contain_text("The cluster has no leader")
    item(page, "kept").click()
    expect(page.locator("pre.value")).to_have_text("value")


@pytest.mark.variation
@ETCD_IF_SLOW
def test_a_lost_quorum_shows_up_when_no_login_is_possible(daemons, software, reference, consoles: Consoles, visit: Visit) -> None:
    cluster = Cluster(daemons, [software] * 2, reference, timing=AS_SHIPPED).start()
    enable_authentication(cluster[0])
    cluster[1].kill()
    poll(
        lambda: "etcd_server_has_leader 0" in web.request(cluster[0].client_port, "/metrics", timeout=DEADLINE).text,
        "no leader",
        0.3,
    )
    page = visit(consoles(cluster[0].endpoint, "--user=root:r").url())
    expect(page.locator("#banner")).to_contain_text("The cluster has no leader")
    expect(page.locator("#members")).to_contain_text("Has no leader")


def test_zone_certificate_and_alarm(daemons, reference, tmp_path, consoles: Consoles, visit: Visit) -> None:
    tls = ClusterTLS(tmp_path / "pki")
    member = Cluster(daemons, [quorate()], reference, ["--zone", "north"], tls=tls).start()[0]
    page = visit(consoles(member.client_url, *tls.words).url())
    expect(page.locator("#members [data-title=Zone]")).to_have_text("north")
    expect(page.locator("#members [data-title=Certificate]")).to_contain_text("left")
    activate_nospace = message((1, 1), (2, member.client.members()[0]["id"]), (3, 1))
    member.client.call("Maintenance/Alarm", activate_nospace, DEADLINE)
    expect(page.locator("#members [data-title=Alarms]")).to_have_text("NOSPACE")

    # The certificate's common name is the user.
    roles = ["user add member --no-password", "role add app", "user grant-role member app"]
    enable_authentication(member, *roles, "role grant-permission app --prefix read /own/", flags=tls.words)
    page.get_by_role("link", name="Keys").click()
    expect(page.locator("#readable")).to_contain_text("/own/")
    expect(page.locator("#tree")).to_contain_text("no keys here that you may read")


def test_backups_and_proxy(member: Daemon, proxies, tmp_path, consoles: Consoles, visit: Visit) -> None:
    backup = Backup(member, tmp_path)
    with backup.serving():
        poll(backup.listed, "a full backup", 0.2)
        put_all(member, [b"a"])
        poll(lambda: "every revision up to 2" in backup.listed(), backup.listed, 0.2)
    proxy = proxies([member.endpoint])
    proxy.start()
    flags = [f"--backups={tmp_path}/backups", f"--proxy-url=http://127.0.0.1:{proxy.pages}"]
    page = visit(consoles(member.endpoint, *flags).url())
    expect(page.locator("#backups [data-title=Revisions]")).to_have_text("1 to 2")
    expect(page.locator("#backups .timeline .full")).to_have_count(1)
    expect(page.locator("#proxy tbody tr")).to_contain_text(member.endpoint + "serving")
    proxy.kill()
    expect(page.locator("#proxy")).to_contain_text("cannot query")


def test_markup_is_shown_as_text(daemons, consoles: Consoles, visit: Visit) -> None:
    markup = "<script>alert(1)<\\script><img src=x onerror=alert(2)>"
    value = "</pre><script>alert(3)</script>"
    member = daemons(quorate(), "member", name="<script>alert(4)")
    member.start()
    member.client.put(markup.encode(), value.encode())
    page = visit(consoles(member.endpoint).url())
    expect(page.locator("#members b")).to_have_text("<script>alert(4)")
    page.get_by_role("link", name="Keys").click()
    item(page, markup).click()
    expect(page.locator("#detail h2")).to_have_text(markup)
    expect(page.locator("pre.value")).to_have_text(value)
    press(page, "History")
    expect(page.locator("ins")).to_have_text("+ " + value)
    expect(page.locator("main script, main img")).to_have_count(0)


def test_a_url_opens_one_tab_and_another_origin_is_refused(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    console = consoles(member.endpoint, "--write")
    url = console.url()
    page = visit(url)
    expect(page.locator("#members")).to_contain_text("leader")
    assert "secret" not in page.url
    page.reload()
    expect(page.locator("#members")).to_contain_text("leader")
    expect(visit(url).locator("main")).to_contain_text("This tab is not signed in")

    # Another port is another origin. Even a valid secret is refused from there, and stays unused.
    url = console.url()
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage) as other:
        threading.Thread(target=other.serve_forever, daemon=True).start()
        try:
            foreign = visit(f"http://127.0.0.1:{other.server_port}/")
        finally:
            other.shutdown()
    target = f"http://127.0.0.1:{console.port}/api/"
    body = json.dumps({"secret": url.partition("#secret=")[2]})
    foreign.evaluate(
        "([url, body]) => fetch(url, {method: 'POST', mode: 'no-cors', body}).catch(() => {})", [target + "session", body]
    )
    expect(visit(url).locator("#members")).to_contain_text("leader")

    put = json.dumps({"key": b64(b"k"), "value": "", "revision": 0})
    send = "([url, body, headers]) => fetch(url, {method: 'POST', body, headers}).then((reply) => reply.status, () => 'blocked')"
    token = {"authorization": "Bearer " + page.evaluate("sessionStorage.token")}
    assert foreign.evaluate(send, [target + "put", put, token]) == "blocked"
    assert page.evaluate(send, [target + "put", put, {}]) == 401
    assert member.client.get(b"k") is None
    assert page.evaluate(send, [target + "put", put, token]) == 200


class EmptyPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("content-type", "text/html")
        self.end_headers()


def test_the_server_checks_every_request(member: Daemon, consoles: Consoles) -> None:
    console = consoles(member.endpoint).sign_in()
    token = {"authorization": f"Bearer {console.token}"}
    for name in ["settings", "cluster", "backups", "proxy", "level", "key", "changes", "put", "unknown"]:
        assert console.post(name, {}).status == 401
        assert console.post(name, {}, authorization="Bearer wrong").status == 401
        assert console.post(name, {}, origin="http://127.0.0.1:1", **token).status == 403
        assert console.post(name, {}, origin="null", **token).status == 403
        assert console.post(name, {}, host="rebound.example", **token).status == 403
    assert console.post("settings", {}, host="localhost:9", origin="http://localhost:9", **token).status == 200
    assert web.request(console.port, "/", headers={"host": "rebound.example"}).status == 403
    assert web.request(console.port, "/../index.html").status == 404
    policy = web.request(console.port, "/").headers["content-security-policy"]
    assert "default-src 'none'" in policy and "unsafe" not in policy

    member.client.put(b"k", b"v")
    for name in ["put", "delete", "delete-prefix"]:
        assert "--write" in console.call(name, 403, key=b64(b"k"), prefix=b64(b"k"), value="", revision=2)["error"]
    assert member.client.revision() == 2

    writer = consoles(member.endpoint, "--write").sign_in()
    assert "must not be empty" in writer.call("delete-prefix", 400, prefix="", revision=2)["error"]
    assert "base64" in writer.call("key", 400, key="?", revision=0)["error"]
    for revision in [None, -1, 2**63 - 1, "2"]:
        assert "revision" in writer.call("delete-prefix", 400, prefix=b64(b"k"), revision=revision)["error"]
    writer.call("delete", 409, key=b64(b"k"), revision=1)


@pytest.mark.variation(but="quorate")
@BOTH
def test_the_permissions_of_the_user_apply(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    put_all(member, [b"/own/a", b"/other/a", b"/shared/one", b"/shared/two", b"x", b"z"])
    grants = ["--prefix read /own/", "--prefix write /other/", "read /shared/one", "--from-key read y"]
    roles = ["user add app:a", "role add app", "user grant-role app app"]
    enable_authentication(member, *roles, *(f"role grant-permission app {grant}" for grant in grants))
    console = consoles(member.endpoint, "--user=app:a", "--write").sign_in()
    assert "permission denied" in console.call("put", 502, key=b64(b"/own/b"), value="", revision=0)["error"]
    page = visit(console.url(), "Keys")
    expect(page.locator("#readable > div")).to_have_text(["prefix /own/", "key /shared/one", "from y"])
    item(page, "/shared/").click()
    expect(page.locator("#tree .row")).to_have_text(["/own/", "/shared/", "one", "z"])
    press(page, "Overview")
    press(page, "Measure")
    expect(page.locator("#detail")).to_contain_text("in 3 keys that you may read")
    press(page, "Watch")
    expect(page.locator("#detail")).to_contain_text("a watch needs read access to every key")
    page.evaluate("scrollTo(0, 0)")
    assert page.locator("#tree").evaluate("(tree) => tree.getBoundingClientRect().bottom <= innerHeight")

    # etcd reports its status only to root.
    page.get_by_role("link", name="Cluster").click()
    expect(page.locator("#summary")).to_contain_text(re.compile("StatusHealthy.*Cluster [0-9a-f]{8}"))


def test_an_alarm_shows_up_when_the_status_is_denied(daemons, reference, consoles: Consoles) -> None:
    member = daemons(etcd(reference), "member").start()
    member.client.call("Maintenance/Alarm", message((1, 1), (2, member.client.members()[0]["id"]), (3, 1)), DEADLINE)
    enable_authentication(member, "user add app:a")
    console = consoles(member.endpoint, "--user=app:a").sign_in()

    def report() -> str:
        return console.post("cluster", {}, authorization=f"Bearer {console.token}").text

    poll(lambda: "NOSPACE" in report(), report, 0.2)


@pytest.mark.slow
@BOTH
def test_the_first_level_of_a_million_keys_reads_few_of_them(member: Daemon, consoles: Consoles, visit: Visit) -> None:
    put_all(member, [b"/top-%02d/sub-%03d/%02d" % (n // 50_000, n // 100 % 500, n % 100) for n in range(1_000_000)])

    def sent() -> float:
        return web.metrics(member.client_port)["etcd_network_client_grpc_sent_bytes_total"][2][""]

    before = sent()
    page = visit(consoles(member.endpoint).url(), "Keys")
    expect(page.locator("#tree > [role=treeitem]")).to_have_count(20)
    assert sent() - before < 3_000_000


def test_the_activity_view_shows_clients_prefixes_and_slow_requests_as_text(daemons, consoles, visit) -> None:
    member = daemons(quorate(), "member", flags=["--warning-unary-request-duration=1ns"]).start()
    page = visit(consoles(member.client_url).url(), "Activity")
    key = b"/<img src=x onerror=alert(1)>/key"

    def is_shown() -> bool:
        press(page, "Refresh")
        while page.get_by_text("Measuring for one second").is_visible():
            member.client.put(key, b"v")
        return page.locator("section", has_text="Busiest prefixes").get_by_text("/<img src=x onerror=alert(1)>/*").is_visible()

    with member.client.watch(b"/watched/", b"/watched0", timeout=DEADLINE) as watch:
        next(watch)
        poll(is_shown, "the prefix is shown")
    expect(page.locator("section", has_text="Watchers")).to_contain_text("/watched/*")
    expect(page.locator("section", has_text="Slow requests")).to_contain_text(f'key:"{key.decode()}"')


@pytest.mark.parametrize("software", ["etcd"], indirect=True)
def test_the_activity_view_says_that_etcd_cannot_answer(member, consoles, visit) -> None:
    expect(visit(consoles(member.client_url).url(), "Activity").locator("#activity-view")).to_contain_text("it runs etcd")


def test_the_activity_view_lists_proxies_as_text(daemons, consoles, visit) -> None:
    member = daemons(quorate(), "member").start()
    with reporting(member.endpoint, "<b>w1</b>", problem="<img src=x onerror=alert(1)>"):
        section = visit(consoles(member.client_url).url(), "Activity").locator(
            "section", has_text="Proxies: 1 connected, 1 unhealthy"
        )
        expect(section).to_contain_text(re.compile("<b>w1</b>.*unhealthy.*<img src=x"))


def test_a_full_cluster_and_its_limits_are_shown(daemons, consoles, visit) -> None:
    member = daemons(quorate(), "member", flags=["--limits={prefixes: {/app/: {keys: 4}}}"]).start()
    member.client.put(b"/app/1", b"v")
    member.client.call("Maintenance/Alarm", message((1, 1), (2, 1), (3, 1)))
    page = visit(consoles(member.client_url).url())
    expect(page.locator("#summary")).to_contain_text(re.compile("Full.*clients can read and delete, but writes are refused"))
    page = visit(consoles(member.client_url).url(), "Activity")
    expect(page.locator("section", has_text="Enforced by")).to_contain_text(re.compile("/app/.*keys.*1 of 4"))
