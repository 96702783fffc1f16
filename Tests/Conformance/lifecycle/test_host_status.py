"""`quorate status` as a health gate for a host with several daemons."""

from harness.daemon import free_ports, poll, quorate
from harness.hosts import run
from harness.reports import report


def test_a_daemon_that_should_run_must_respond(hosts):
    member = hosts.first()
    proxy = hosts.new()
    proxy.folder = member.folder
    proxy.join(member.invite("proxy"))

    def states(code):
        return {each["role"]: each["state"] for each in report(member, "status", code=code)["daemons"]}

    assert "no answer proxy" in member("status", code=1).stdout
    proxy.start("proxy")
    poll(lambda: member("status", code=None).returncode == 0, proxy.log_text)
    assert states(0) == {"member": "healthy", "proxy": "healthy"}
    with member.backing_up():
        poll(lambda: states(None).get("backup") == "healthy", "the backup service runs")
    assert states(1) == {"member": "healthy", "proxy": "healthy", "backup": "no_answer"}
    member.kill()
    member("leave", "--force")
    assert list(states(None)) == ["proxy"]


def test_another_hosts_service_in_a_shared_directory_does_not_count(hosts):
    first, second = hosts.first(), hosts.first()
    for host in first, second:
        host.configure_backups(to=hosts.folder / "all", shared="true")
    with first.backing_up():
        poll(lambda: len(report(first, "status", code=None)["daemons"]) == 2, "the backup service runs")
    first("status", code=1)
    second("status")


def test_every_url_must_respond(daemons):
    member = daemons(quorate(), "m").start()
    dead = f"http://127.0.0.1:{free_ports(1)[0]}"
    run("status", member.client_url)
    run("status", member.client_url, dead, code=1)
    run("status", member.client_url, member.peer_url, code=1)
    run("status", dead, code=2)
