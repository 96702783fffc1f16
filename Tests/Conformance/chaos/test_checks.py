"""The checks and verdicts, on made-up records."""

import dataclasses

import pytest

from harness.history import Call, Change, Found, Watched

from .check_reports import check_reports
from .check_safety import check_safety
from .check_service import check_proxies, check_service
from .outcome import Entry, Outcome
from .plan import plan_for
from .record import Condition, Experience, Finding, Hold, Record, Recovery, Report, Request
from .runner import shorten
from .steps import KINDS

KEY = b"h/0"
VOTERS = frozenset("abc")


def put(value, revision, at):
    return Call("put", (KEY,), at, at + 0.5, (value,), revision=revision)


def state(value, written):
    return Found(value, 2, written, b"xyz".index(value) + 1)


def get(value, written, revision, at):
    return Call("get", (KEY,), at, at + 0.5, revision=revision, found=(value and state(value, written),))


def watch(*changes, start=2):
    responses = [each if isinstance(each, int) else [Change(each[1], KEY, state(*each))] for each in changes]
    return Watched("a watcher", KEY, KEY + b"\0", start, responses)


WRITES = [put(b"x", 2, 0), put(b"y", 5, 1)]
UNANSWERED_PUT = Call("put", (KEY,), 2, values=(b"z",))
MISNUMBERED = Call("get", (KEY,), 2, 3, revision=5, found=(Found(b"y", 2, 5, 7),))
UNANSWERED_DELETE = Call("delete", (KEY,), 2)


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"calls": [get(b"y", 5, 7, 2)], "watches": [watch((b"x", 2), 4, (b"y", 5), 7)]}, None),
        ({"calls": [get(b"x", 2, 7, 2)]}, "saw 'x' in h/0 at revision 7, where it is 'y'"),
        ({"calls": [get(b"x", 2, 4, 2)]}, "comes before a put at revision 5"),
        ({"calls": [put(b"z", 5, 1)]}, "became both"),
        ({"calls": [get(b"z", 6, 6, 2)]}, "written by nobody"),
        ({"calls": [UNANSWERED_PUT, get(b"z", 6, 6, 3)]}, None),
        ({"calls": [UNANSWERED_PUT, get(b"z", 6, 6, 3), get(b"z", 7, 7, 4)]}, "written twice"),
        ({"calls": [Call("swap", (KEY,), 2, 3, (b"z",), b"x", 6, True)]}, "saw 'x'"),
        ({"calls": [get(None, 0, 7, 3)]}, "saw nothing"),
        ({"calls": [UNANSWERED_DELETE, get(None, 0, 7, 3)]}, None),
        ({"calls": [UNANSWERED_DELETE, get(None, 0, 7, 3)], "watches": [watch(7, start=6)]}, "saw nothing"),
        ({"watches": [watch((b"x", 2), 6)]}, "missed h/0 at revision 5"),
        ({"watches": [watch((b"x", 2), (b"y", 5), (b"y", 5))]}, "received [5] after 5"),
        ({"calls": [get(b"x", 2, 103, 2)], "recoveries": [Recovery(kept=4, start=100)]}, None),
        ({"calls": [get(b"x", 2, 105, 2)], "recoveries": [Recovery(kept=5, start=100)]}, "saw 'x'"),
        ({"calls": [MISNUMBERED], "watches": [watch((b"x", 2), (b"y", 5))]}, "is numbered (2, 7), not (2, 2)"),
        ({"holds": [Hold(0, 1, "a"), Hold(1.1, 2, "b")]}, None),
        ({"holds": [Hold(0, 1, "a"), Hold(0.9, 2, "b")]}, "held the lock together"),
    ],
)
def test_safety(fields, text):
    found = [each.text for each in check_safety(Record(**fields | {"calls": WRITES + fields.get("calls", [])}))]
    assert any(text in each for each in found) if text else not found, found


def record_with(failures, *conditions, reports=()):
    """Each host's clients read and write every second. `failures` has the seconds at which a host's fail."""
    record = Record(voters=[(0, VOTERS)], conditions=list(conditions), reports=list(reports))
    for host in *VOTERS, "proxy":
        failing = failures.get(host, ())
        requests = [Request(kind, at, at + 0.1, "error" * (at in failing)) for at in range(100) for kind in ("read", "write")]
        record.experiences[host] = Experience("proxy" if host == "proxy" else "direct", requests, began=0)
    return record


def trouble(victims, **fields):
    return Condition(frozenset(victims), began=20, ended=60, onsets=[20], **fields)


@pytest.mark.parametrize(
    ("failures", "condition", "is_found"),
    [
        ({"a": [15]}, trouble("b"), True),
        ({"a": [29]}, trouble("b"), False),
        ({"a": [31]}, trouble("b"), True),
        ({"proxy": [31]}, trouble("b"), True),
        ({"b": [31]}, trouble("b"), False),
        ({"a": [31]}, trouble("bc"), False),
        ({"b": [69]}, trouble("b"), False),
        ({"b": [71]}, trouble("b"), True),
    ],
)
def test_service(failures, condition, is_found):
    assert bool(list(check_service(record_with(failures, condition)))) == is_found


@pytest.mark.parametrize(
    ("failures", "condition", "kinds"),
    [
        ({"proxy": [21], "b": [21]}, trouble("b"), {"read"}),
        ({"proxy": [26], "b": [26]}, trouble("b"), {"read", "write"}),
        ({"proxy": [26], "a": [26], "b": [26]}, trouble("b"), set()),
        ({"proxy": [26]}, trouble(["proxy"]), set()),
        ({"proxy": [26]}, trouble("abc", is_erratic=True), set()),
    ],
)
def test_proxies(failures, condition, kinds):
    assert {each.symptom for each in check_proxies(record_with(failures, condition))} == kinds


@pytest.mark.parametrize(("failure_takes", "direct_wait", "is_found"), [(5, 1, True), (5, 4, False), (1, 4, True)])
def test_a_proxy_may_time_out_only_while_all_clients_wait(failure_takes, direct_wait, is_found):
    record = record_with({})
    record.experiences["proxy"].requests.append(Request("read", 30, 30 + failure_takes, "error"))
    for host in VOTERS:
        record.experiences[host].requests.append(Request("read", 31, 31 + direct_wait))
    assert bool(list(check_proxies(record))) == is_found


@pytest.mark.parametrize(
    ("error", "direct_wait", "is_found"), [("no leader", 0.1, True), ("no leader", 2, False), ("connection reset", 2, True)]
)
def test_a_proxy_may_report_no_leader_only_while_all_clients_wait(error, direct_wait, is_found):
    record = record_with({})
    record.experiences["proxy"].requests.append(Request("stream", 30, 30, error))
    for host in VOTERS:
        record.experiences[host].requests.append(Request("read", 30.1 - direct_wait, 30.1))
    assert bool(list(check_proxies(record))) == is_found


@pytest.mark.parametrize(
    ("report", "condition", "symptoms"),
    [
        (Report(25, "b", "status", "write", True), trouble("b"), []),
        (Report(35, "b", "status", "write", True), trouble("b"), ["member claims writes"]),
        (Report(35, "b", "status", "write", True), trouble("b", hidden=frozenset("b")), []),
        (Report(35, "b", "status", "write", False), trouble("b"), []),
        (Report(35, "a", "status", "write", False), trouble("b"), ["false alarm"]),
        (Report(21, "a", "status", "stopped daemon", True), trouble("b"), ["stopped daemon"]),
        (Report(35, "a", "status", "stopped daemon", False), trouble("b"), []),
        (Report(35, "a", "metric", "tolerance", 1), trouble("b"), ["tolerance"]),
        (Report(35, "a", "metric", "tolerance", 0), trouble("b"), []),
    ],
)
def test_reports(report, condition, symptoms):
    record = record_with({"b": range(20, 60)}, condition, reports=[report, report])
    assert sorted({each.symptom for each in check_reports(record)}) == symptoms


def entry(check, is_doubtful=False):
    return Entry(Finding(check, "", "text"), 1, set(), is_doubtful)


@pytest.mark.parametrize(
    ("outcome", "verdict"),
    [
        (Outcome(), "passed"),
        (Outcome([entry("service")]), "FAILED"),
        (Outcome(longest_stall=1), "UNDECIDED"),
        (Outcome(doubts=["the test itself failed"]), "UNDECIDED"),
        (Outcome([entry("service", is_doubtful=True)]), "UNDECIDED"),
        (Outcome([entry("safety")], longest_stall=1), "FAILED"),
    ],
)
def test_a_doubtful_run_never_passes(outcome, verdict):
    assert outcome.verdict() == verdict


def test_seeds_repeat_and_reach_every_step_and_feature():
    plans = [plan_for(seed) for seed in range(300)]
    assert plans == [plan_for(seed) for seed in range(300)]
    assert {step.kind for plan in plans for step in plan.steps} == KINDS.keys()
    for field in dataclasses.fields(plans[0].shape):
        assert len({getattr(plan.shape, field.name) for plan in plans}) > 1, field.name


def test_shortening_keeps_the_steps_that_the_failure_needs():
    plan = next(each for each in map(plan_for, range(100)) if len(each.steps) > 8 and not each.shape.previous_release)
    needed = {plan.steps[1], plan.steps[6]}
    shortest = shorten(plan, plan.steps[6].round, lambda shorter: needed <= set(shorter.steps), lambda: True)
    assert set(shortest.steps) == needed
