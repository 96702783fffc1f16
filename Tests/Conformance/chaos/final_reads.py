"""The part of check 1 that needs the running members, when the clients have left."""

from harness.client import Client, Outcome, range_request
from harness.recorded import KEYS

from .key_clients import KEYS_END, LIST_END, LIST_PREFIX, is_whole_list, reads_in
from .record import now
from .unwelcome_clients import BATCH_END, BATCH_PREFIX, Flood
from .world import World


def check_compactions(world: World, client: Client) -> None:
    if claimed := max(world.record.compactions, default=0):
        outcome = client.outcome("KV/Range", range_request(KEYS[0], revision=claimed - 1), world.healing_seconds)
        if not isinstance(outcome, Outcome) or "compacted" not in outcome.text:
            world.record.find("safety", "watch", f"a watch was cancelled as compacted to revision {claimed}, which is untrue")


def read_final_state(world: World) -> None:
    """Adds each member's state to the history, so that a lost write shows even if no client has read its key."""
    record = world.record
    refused = {key for each in world.applications.visitors if isinstance(each, Flood) for key in each.refused}
    if world.shape.limits and not refused:
        record.find("safety", "limits", "no member has refused the tenant that exceeds its limits")
    for member in world.voters:
        with world.admin(member) as client:
            check_compactions(world, client)
            began = now()
            response = world.insist(lambda: client.range(KEYS[0], KEYS_END))
            record.calls.append(reads_in(response, "get", began, response["header"]["revision"]))
            if not is_whole_list(world.insist(lambda: client.range(LIST_PREFIX, LIST_END))):
                record.find("safety", "wrong list", f"the long list at {member.name} differs from what was written")
            batch = world.insist(lambda: client.range(BATCH_PREFIX, BATCH_END, keys_only=True))
            if stored := refused & {kv["key"] for kv in batch.get("kvs", [])}:
                record.find("safety", "refused write", f"{member.name} has {min(stored)}, which a limit had refused")
