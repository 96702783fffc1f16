"""Deleted values in free pages."""

from harness.client import operation, put_request
from harness.daemon import quorate


def test_a_compacted_value_is_in_no_snapshot_and_a_defragmentation_erases_it(daemons, tmp_path):
    member = daemons(quorate(), "member").start()
    client, snapshot = member.client, tmp_path / "snapshot.db"
    for batch in range(40):
        client.txn(success=[operation(put=put_request(b"%d/%d" % (batch, index), b"c" * 4000)) for index in range(100)])
    # The larger one leaves pages behind the end of the data.
    for size in (1, 20_000):
        secret = b"secret of size %d." % size
        client.put(b"mistake", secret * size)
        client.commit_page_file()
        client.delete(b"mistake")
        client.put(b"last", b"x")
        client.compact(client.revision())
        (page_file,) = tmp_path.glob("member/**/snap/db")
        assert secret in page_file.read_bytes()
        client.snapshot(snapshot)
        assert secret not in snapshot.read_bytes()
        client.call("Maintenance/Defragment", b"")
        assert secret not in page_file.read_bytes()
