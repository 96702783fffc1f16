"""Shared by the tests of who does what."""

import contextlib
import json
import threading

from harness.daemon import poll
from harness.protobuf import embedded, message


@contextlib.contextmanager
def repeating(*actions):
    """Repeats each action on a thread of its own."""
    done = threading.Event()

    def repeat(action):
        while not done.wait(0.005):
            action()

    threads = [threading.Thread(target=repeat, args=(action,)) for action in actions]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


def report_when(ctl, condition, *words):
    """The first JSON report that meets the condition. A sample may fall into a stall of the machine."""
    seen = []

    def sample():
        seen.append(json.loads(ctl(*words, "-w", "json").stdout))
        return condition(seen[-1]) and seen[-1]

    return poll(sample, lambda: f"the expected report, not {seen[-1:]}")


def wait_for_log(member, text):
    poll(lambda: text in member.log_text(), member.log_tail)


def enable_users(client, *names):
    """Each user's password is `password-of-NAME`, and each but root may use the keys under /NAME/."""
    for name in ("root", *names):
        client.call("Auth/UserAdd", message((1, name), (2, f"password-of-{name}")))
        client.call("Auth/RoleAdd", message((1, name)))
        client.call("Auth/UserGrantRole", message((1, name), (2, name)))
        permission = message((1, 2), (2, f"/{name}/"), (3, f"/{name}0"))
        client.call("Auth/RoleGrantPermission", message((1, name)) + embedded(2, permission))
    client.call("Auth/AuthEnable", b"")
