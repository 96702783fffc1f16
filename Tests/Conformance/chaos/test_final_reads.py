"""The check of cancelled watches, against a real member."""

import types

import pytest

from harness.client import Client
from harness.daemon import quorate
from harness.timing import DEADLINE

from .final_reads import check_compactions
from .record import Record


@pytest.mark.parametrize(("claimed", "is_found"), [(3, False), (4, True)])
def test_a_watch_may_be_cancelled_only_for_a_real_compaction(daemons, claimed, is_found):
    member = daemons(quorate(), "member")
    member.start()
    world = types.SimpleNamespace(record=Record(compactions=[claimed]), healing_seconds=DEADLINE)
    with Client(member.endpoint) as client:
        for value in b"a", b"b", b"c":
            client.put(b"key", value)
        client.compact(3)
        check_compactions(world, client)
    assert bool(world.record.findings) == is_found
