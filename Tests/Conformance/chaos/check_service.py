"""Checks 2 and 3: clients are served while a healthy quorum is in reach, and no worse through a proxy."""

import bisect
import math
from collections.abc import Iterator

from .limits import DETECTION, GRACE, LEADERLESS_WAIT, REQUEST_DEADLINE, SLOW
from .record import Experience, Finding, Record, Request

WRITES = ("write", "delete", "v2 write", "lock")


def is_owed_service(record: Record, host: str, began: float, ended: float, writes: bool) -> bool:
    """Whether the host and a quorum were healthy throughout, and no trouble had begun or ended just before."""
    if began < record.experiences[host].began + SLOW or ended > record.experiences[host].ended:
        return False
    if record.is_hidden(host, began, ended):
        return False
    unhealthy: set[str] = set()
    for condition in record.conditions_between(began - GRACE, ended):
        has_changed = condition.began > began - GRACE or condition.ended < ended
        if has_changed and (condition.victims or condition.weakened):
            return False
        if host in condition.victims | condition.restarting or (writes and condition.stops_writes):
            return False
        unhealthy |= condition.victims | condition.weakened
    voters = record.voters_at(began)
    return 2 * len(voters - unhealthy) > len(voters)


def _late_events(record: Record, experience: Experience) -> Iterator[Request]:
    """For the acknowledged writes that the watcher had not received in time."""
    times = [at for at, _ in experience.watch_progress]
    for call in record.calls:
        if call.is_answered and call.writes:
            index = bisect.bisect_right(times, call.ended + SLOW)
            if not index or experience.watch_progress[index - 1][1] < call.revision:
                yield Request("watch", call.ended, call.ended + SLOW, f"revision {call.revision} had not arrived after {SLOW} s")


def check_service(record: Record) -> Iterator[Finding]:
    for host, experience in record.experiences.items():
        if experience.role == "etcd":
            continue
        for request in [*experience.requests, *_late_events(record, experience)]:
            seconds = request.ended - request.began
            # A lock call waits for other clients, and fails if its lease has expired in an earlier trouble.
            if request.kind == "lock" or not (request.error or seconds > SLOW):
                continue
            if is_owed_service(record, host, request.began, min(request.ended, request.began + SLOW), request.kind in WRITES):
                text = f"a {request.kind} at {host}: {request.error or f'{seconds:.1f} s'}"
                yield Finding("service", experience.role, text, request.began)


def _were_direct_clients_spared(record: Record, failed: Request) -> bool:
    """At most voters. One client may be lucky, but a majority's success shows that the cluster was working."""
    began, ended = failed.began, failed.ended
    # A proxy may need SLOW to leave one member. If all clients then wait for the rest of the deadline, its call times out.
    longest_wait = REQUEST_DEADLINE - SLOW if round(ended - began) >= REQUEST_DEADLINE else math.inf
    # Only some watchers require a leader. The other clients show the lack of one by waiting.
    if failed.kind == "stream" and "no leader" in failed.error:
        longest_wait = LEADERLESS_WAIT
    voters = record.voters_at(began)
    lucky = {name for each in record.conditions_between(began, ended) if each.is_erratic for name in each.victims}
    spared = 0
    for name in (voters - lucky) & record.experiences.keys():
        requests = [each for each in record.experiences[name].between(began - 1, ended + 1) if each.kind != "lock"]
        has_waited = any(each.kind == "read" and each.ended - each.began > longest_wait for each in requests)
        spared += bool(requests) and not has_waited and not any(each.error for each in requests)
    return 2 * spared > len(voters)


def _was_at_a_failing_member(record: Record, request: Request) -> bool:
    troubles = [each for each in record.conditions if each.is_trouble and (each.victims or each.weakened)]
    return any(request.began <= onset + DETECTION and onset <= request.ended for each in troubles for onset in each.onsets)


def _is_etcds_lock_error(record: Record, request: Request) -> bool:
    """A compaction can fail a lock call that waits at an etcd member."""
    has_etcd = any(each.role == "etcd" for each in record.experiences.values())
    return has_etcd and request.kind == "lock" and "required revision has been compacted" in request.error


def check_proxies(record: Record) -> Iterator[Finding]:
    for host, experience in record.experiences.items():
        for request in experience.requests if experience.role == "proxy" else []:
            conditions = record.conditions_between(request.began - GRACE, request.ended)
            if not request.error or any(host in each.victims for each in conditions):
                continue
            # The renewals of a lease are checked by themselves.
            if "lease not found" in request.error or "session is expired" in request.error:
                continue
            if _is_etcds_lock_error(record, request):
                continue
            if request.kind in WRITES and any(each.stops_writes for each in conditions):
                continue
            # A member that fails takes along what was sent or forwarded to it. The others may compact its events meanwhile.
            if request.kind in (*WRITES, "renewal", "compacted") and _was_at_a_failing_member(record, request):
                continue
            if _were_direct_clients_spared(record, request):
                yield Finding("proxy", request.kind, f"only at {host}, a {request.kind} failed: {request.error}", request.began)
