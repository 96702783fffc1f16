"""Random watchers behind the proxy receive the history that is read directly, through compactions, kills and pauses.

WATCH_SECONDS and WATCH_SEED choose a longer or another run, and `-m ""` adds the slow combinations.
"""

import concurrent.futures
import contextlib
import itertools
import os
import random
import signal
import threading
import time

import grpc
import pytest

from harness.client import Client, delete_request, operation, put_request
from harness.daemon import etcd, poll, quorate
from harness.streams import WatchStream
from harness.timing import QUICK
from harness.trio import QUICK_PROBES, Trio, enable_root
from harness.watch_history import Cancellation, Creation, History, ProgressRequest, Response, Transcript

SECONDS, SEED = int(os.environ.get("WATCH_SECONDS", 10)), int(os.environ.get("WATCH_SEED", 1))
PREFIXES = [b"a/", b"a/", b"a/", b"b/", b"a/1", b"quiet/"]


class Session(threading.Thread):
    """One stream on a connection of its own."""

    def __init__(self, client):
        super().__init__(daemon=True)
        self.client, self.stream = client, WatchStream(client, SECONDS + 300)
        self.entries, self.live, self.error = [], set(), None
        self.reads = threading.Event()
        self.reads.set()
        self.start()

    def run(self):
        try:
            for data in self.stream.call:
                response = Response.decoded(data)
                self.entries.append(response)
                if response.canceled:
                    self.live.discard(response.id)
                elif response.created:
                    self.live.add(response.id)
                self.reads.wait()
        except grpc.RpcError as error:
            self.error = error

    def send(self, request):
        self.entries.append(request)
        self.stream.requests.put(request.encoded())

    def close(self):
        self.stream.call.cancel()
        self.reads.set()
        self.join()
        self.client.close()


class Run:
    def __init__(self, trio, proxy, has_users):
        self.trio, self.proxy, self.has_users = trio, proxy, has_users
        self.is_over = threading.Event()
        self.sessions = []
        self.history = History(lambda: self.connect(random.choice(trio.members).endpoint))

    def connect(self, endpoint, options=()):
        client = Client(endpoint, 2, options=options)
        try:
            if self.has_users:
                client.metadata = [("token", client.log_in("root", "pw"))]
        except grpc.RpcError:
            client.close()
            time.sleep(0.1)
            raise
        return client

    def write(self, dice):
        while not self.is_over.wait(0.05):
            with contextlib.suppress(grpc.RpcError), self.connect(dice.choice(self.trio.members).endpoint) as client:
                while not self.is_over.wait(dice.uniform(0, 0.04)):
                    keys = dice.sample([b"a/1", b"a/2", b"a/3", b"b/1", b"b/2", b"c"], dice.randint(1, 3))
                    value = dice.randbytes(16) + bytes(dice.choice([0] * 30 + [100_000]))
                    puts = [operation(put=put_request(key, value)) for key in keys[1:]]
                    client.txn(success=[operation(delete=delete_request(keys[0])), *puts])
                    if dice.random() < 0.02:
                        client.compact(max(1, self.history.revision - dice.choice([0, 50])), False)

    def watch(self, dice, asks_progress):
        session, names = None, itertools.count(1000)
        while not self.is_over.wait(dice.uniform(0, 0.5)):
            if session and (not session.is_alive() or dice.random() < 0.02):
                session.close()
                session = None
            try:
                if not session:
                    session = Session(self.connect(self.proxy.endpoint, [("grpc.http2.bdp_probe", 0)]))
                    self.sessions.append(session)
            except grpc.RpcError:
                continue
            for _ in range(dice.randint(1, 4)):
                self.act(session, dice, asks_progress, names)

    def act(self, session, dice, asks_progress, names):
        choice, live, newest = dice.random(), sorted(session.live), self.history.revision
        if choice < 0.3 and len(live) < 5:
            start = dice.choice([0, 0, newest + 1, max(1, newest - dice.randrange(60)), newest + 5])
            id = dice.choice([0, 0, 0, next(names), -next(names), dice.choice(live or [0])])
            session.send(Creation(dice.choice(PREFIXES), start, id, dice.random() < 0.1))
        elif 0.3 <= choice < 0.36 and live:
            session.send(Cancellation(dice.choice(live)))
        elif 0.4 <= choice < 0.7 and asks_progress:
            session.send(ProgressRequest())
        elif choice > 0.98:
            session.reads.clear()
            self.is_over.wait(dice.uniform(0.5, 4))
            session.reads.set()

    def disturb(self, dice):
        for sent in itertools.cycle([signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM]):
            if self.is_over.wait(dice.uniform(1, 2 + SECONDS / 200)):
                return
            victim = dice.choice(self.trio.members)
            if sent == signal.SIGSTOP:
                victim.process.send_signal(sent)
                self.is_over.wait(dice.uniform(0.3, 2.5))
                victim.process.send_signal(signal.SIGCONT)
            else:
                victim.stop(sent)
                victim.spawn()
            poll(lambda victim=victim: self.revision_at(victim), "the member is back")

    def revision_at(self, member):
        with contextlib.suppress(grpc.RpcError), self.connect(member.endpoint) as client:
            return client.revision()


@pytest.mark.variation
@pytest.mark.timeout(SECONDS + 300)
@pytest.mark.parametrize(
    ("software", "has_users"),
    [
        pytest.param("quorate", False, id="quorate-open"),
        pytest.param("quorate", True, id="quorate-users", marks=pytest.mark.slow),
        pytest.param("etcd", False, id="etcd-open", marks=pytest.mark.slow),
        pytest.param("etcd", True, id="etcd-users"),
    ],
)
def test_watchers_receive_the_history(daemons, proxies, reference, software, has_users):
    print("seed", SEED)
    program = quorate() if software == "quorate" else etcd(reference)
    program.require_sound_kills()
    trio = Trio(daemons, program, flags=["--bcrypt-cost", "4", "--auth-token-ttl", "5"], timing=QUICK)
    proxy = proxies(trio.urls, "--threads", "1", "--rebalance-time", "4s", mode="http", probes=QUICK_PROBES)
    proxy.start().wait_for_all()
    if has_users:
        enable_root(trio.members[0].client)
    run = Run(trio, proxy, has_users)
    run.history.start()
    dice = (random.Random(f"{SEED} {number}") for number in itertools.count())
    try:
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            tasks = [pool.submit(run.write, next(dice)), pool.submit(run.disturb, next(dice))]
            tasks += [pool.submit(run.watch, next(dice), number % 2) for number in range(14)]
            concurrent.futures.wait(tasks, SECONDS, concurrent.futures.FIRST_EXCEPTION)
            run.is_over.set()
            for task in tasks:
                task.result()
        poll(lambda: run.revision_at(trio.members[0]) == run.history.revision, "the history is complete")
        for session in run.sessions:
            poll(lambda s=session: not s.is_alive() or Transcript(run.history, s.entries[:]).is_complete, session.entries[-5:])
    finally:
        run.history.is_stopped = True
        for session in run.sessions:
            session.close()
    events = sum(Transcript(run.history, session.entries).events for session in run.sessions)
    ends = [session.error.details() for session in run.sessions if session.error.code() != grpc.StatusCode.CANCELLED]
    print(f"{len(run.sessions)} streams, {events} events, {run.history.revision} revisions, {len(ends)} ended: {set(ends)}")
    # A watch that has outlived its token cannot fail over.
    assert events > 0 and all("requires a new auth token" in reason for reason in ends)
