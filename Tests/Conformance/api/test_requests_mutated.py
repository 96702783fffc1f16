"""Almost right requests of every procedure, sent to members of Quorate with a real etcd in the cluster: nobody ends, all hold the same.

Some seconds of it belong to every run. MUTATION_SECONDS=3600 MUTATION_SEED=7 Tests/Conformance/run api/test_requests_mutated.py -s runs an hour
from a seed on; the seeds are printed. The last requests before a failure are in its message.
"""

import os
import time

import grpc
import pytest

from harness.client import Outcome, decode
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate
from harness.mutations import Mutations
from harness.protobuf import fields, message

SECONDS = float(os.environ.get("MUTATION_SECONDS", 6))
FIRST_SEED = int(os.environ.get("MUTATION_SEED", 1))
TOGETHER = 24
BATCHES_PER_SEED = 40
ROOT = message((1, "root"), (2, "pw"))


class Campaign:
    def __init__(self, cluster):
        self.cluster = cluster
        self.ours = [each for each in cluster.members if not each.software.release]
        self.theirs = next(each for each in cluster.members if each.software.release)
        self.ids = {cluster.id(each) for each in cluster.members}
        self.sent = 0
        self.last = []
        self.has_users = False

    def turn_users_on(self):
        client = self.ours[0].client
        client.call("Auth/UserAdd", ROOT)
        client.call("Auth/UserGrantRole", message((1, "root"), (2, "root")))
        client.call("Auth/AuthEnable", b"")
        self.has_users = True
        self.log_in()

    def log_in(self):
        for member in self.cluster.members:
            poll(lambda: isinstance(member.client.outcome("Auth/Authenticate", ROOT), bytes), f"{member.name} knows root", 0.1)  # noqa: B023
            member.client.metadata = [("token", member.client.log_in("root", "pw"))]

    def send(self, members, operations):
        """All at once; nobody may end by it."""
        self.last = operations
        # Whoever waits for a lock may wait for ever.
        times = [0.3 if each.method.startswith("v3") else 5 for each in operations]
        futures = [members[n % len(members)].client.start(each.method, each.request, times[n]) for n, each in enumerate(operations)]
        for future in futures:
            try:
                future.result()
            except grpc.RpcError:
                pass
        self.sent += len(operations)
        self.check_alive()

    def check_alive(self):
        for each in self.cluster.members:
            assert each.process.poll() is None, (
                f"{each.name} ({each.software}) ended with {each.process.returncode} after one of\n"
                + "\n".join(f"{operation.method} {operation.request.hex()}" for operation in self.last)
                + "\n" + each.log_tail(12)
            )

    def stream(self, member, method, messages):
        channel = member.client._channel
        call = channel.stream_stream("/etcdserverpb." + method)(iter(messages), timeout=0.1, metadata=member.client.metadata)
        try:
            for _ in call:
                pass
        except grpc.RpcError:
            pass
        self.check_alive()

    def tidy(self):
        """Takes back what would stop the others: alarms, members that do not exist, a downgrade."""
        client = self.ours[0].client
        for _ in range(50):
            reply = client.outcome("Maintenance/Alarm", b"")
            alarms = [dict(fields(value)) for number, value in fields(reply) if number == 2] if isinstance(reply, bytes) else None
            if alarms == []:
                break
            for alarm in alarms or []:
                client.outcome("Maintenance/Alarm", message((1, 2), (2, alarm.get(1, 0)), (3, alarm.get(2, 0))))
        else:
            raise AssertionError("alarms stay")
        for member in client.members():
            if member["id"] not in self.ids:
                poll(lambda: isinstance(client.outcome("Cluster/MemberRemove", message((1, member["id"]))), bytes), "a member is removed", 0.2)
        client.outcome("Maintenance/Downgrade", message((1, 2)))

    def auth_revisions(self):
        """Of every member, which differ as soon as one knows another user."""
        return {decode(each.client.call("Auth/AuthStatus", b""), {3: "revision"})["revision"] for each in self.cluster.members}

    def run(self, seed):
        mutations = Mutations(seed)
        for turn in range(BATCHES_PER_SEED):
            self.send(self.ours, mutations.batch(mutations.damaged, TOGETHER))
            if turn % 4 == 0:
                self.stream(self.ours[turn // 4 % len(self.ours)], *mutations.stream())
                # etcd keeps what it does not know, and what is no text, and writes it into the log.
                self.send([self.theirs], [mutations.with_unknown_fields(mutations.of_users()) for _ in range(6)])
                self.send([self.theirs], [mutations.with_unknown_fields(mutations.operations.put()) for _ in range(6)])
            if turn % 10 == 9:
                self.tidy()
        self.cluster.settle()
        poll(lambda: len(self.auth_revisions()) == 1, lambda: f"users are the same everywhere: {self.auth_revisions()}", 0.1)

    def restart(self):
        for each in self.cluster.stop().members:
            each.spawn()
        if self.has_users:
            self.log_in()
        for each in self.cluster.members:
            each.wait_ready()
        self.cluster.settle()


@pytest.mark.variation
@pytest.mark.parametrize("has_users", [False, True])
@pytest.mark.timeout(SECONDS * 2 + 180)
def test_nobody_ends_by_a_request(daemons, reference, has_users):
    if has_users and reference.number < (3, 5, 30):
        pytest.skip(f"etcd {reference.version} lets pass in nested transactions what the others refuse")
    cluster = Cluster(daemons, [quorate(), quorate(), etcd(reference)], reference).start()
    # Before the first compaction etcd takes one at revision 0, and answers with its hash whenever it is asked for the newest from then on.
    cluster[0].client.put(b"first", b"1")
    cluster[0].client.compact(1)
    campaign = Campaign(cluster)
    if has_users:
        campaign.turn_users_on()
    end = time.monotonic() + SECONDS
    seed = FIRST_SEED
    restarted = time.monotonic()
    while seed == FIRST_SEED or time.monotonic() < end:
        print(f"seed {seed}", flush=True)
        campaign.run(seed)
        seed += 1
        if time.monotonic() - restarted > 60:
            campaign.restart()
            restarted = time.monotonic()
    campaign.restart()
    print(f"{campaign.sent} requests")


@pytest.mark.parametrize(
    "method, request_bytes",
    [
        ("Lease/LeaseRevoke", b"\xff\xff"), ("Maintenance/Alarm", b"\xff\xff"), ("KV/Compact", b"\xff\xff"),
        ("Maintenance/Alarm", message((1, 1), (2, 5), (3, 9))), ("Maintenance/Alarm", message((1, 7), (3, 1))),
        ("Maintenance/Alarm", message((3, 9))),
    ],
)  # fmt: skip
def test_what_cannot_be_applied_is_refused(daemons, reference, method, request_bytes):
    """Of each, one byte more in the log would end every member, real etcd among them."""
    member = daemons(quorate(), "m").start()
    refusal = member.client.outcome(method, request_bytes)
    assert isinstance(refusal, Outcome) and refusal.code in ("INTERNAL", "INVALID_ARGUMENT"), refusal
    member.client.put(b"a", b"1")
    member.stop()
    member.start()
    assert member.client.get(b"a") == b"1"
