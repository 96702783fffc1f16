"""Starts the first election at once, so that STABLE timing does not delay a test."""

import contextlib
import functools
import http.client
import json
import pathlib
import re
import ssl
from collections.abc import Callable
from urllib.parse import urlsplit

import yaml

from . import web
from .daemon import Daemon, poll
from .protobuf import message

#: The type of Raft's MsgTimeoutNow.
TIMEOUT_NOW = 14
#: Sends an HTTP request to one member's peer port.
Peer = Callable[..., web.Reply]


def member_list(peer: Peer) -> web.Reply | None:
    """None until the member has opened its data."""
    with contextlib.suppress(OSError):
        if (reply := peer("/members")).status == 200:
            return reply
    return None


def campaign(peer: Peer, listed: web.Reply, name: str, term: int, sender: int | None = None) -> None:
    """Sends the message of a leadership transfer. The member ignores it once its campaign has raised the term."""
    ids = {each.get("name"): each["id"] for each in json.loads(listed.body)}
    if (target := ids.pop(name, None)) is None:
        return
    headers = {
        "X-Etcd-Cluster-ID": listed.headers["x-etcd-cluster-id"],
        "X-Server-Version": json.loads(peer("/version").body)["etcdserver"],
        "X-Min-Cluster-Version": "3.0.0",
    }
    body = message((1, TIMEOUT_NOW), (2, target), (3, sender or min(ids.values(), default=1)), (4, term))
    response = peer("/raft", "POST", body, headers)
    assert response.status == 204, response


def spawn_as_follower(member: Daemon) -> None:
    member.spawn([*member.arguments(), "--initial-election-tick-advance=false"])


def bootstrap(
    members: list[Daemon],
    leader: Daemon,
    context: ssl.SSLContext | None = None,
    spawn: Callable[[Daemon], object] = spawn_as_follower,
) -> None:
    """Starts the members of a new cluster, and makes `leader` campaign."""

    def peer(member: Daemon) -> Peer:
        assert member.process.poll() is None, f"{member.software} exited with {member.process.returncode}:\n{member.log_tail()}"
        return functools.partial(web.request, member.peer_port, context=context)

    def is_elected() -> bool:
        if listed := member_list(peer(leader)):
            # Members publish their client URLs through the log.
            if any(each.get("clientURLs") for each in json.loads(listed.body)):
                return True
            campaign(peer(leader), listed, leader.name, term=1)
        return False

    # One after the other, because members that start together wait most of a second for each other's member lists.
    for member in members:
        spawn(member)
        poll(lambda member=member: member_list(peer(member)), member.log_tail)
    poll(is_elected, leader.log_tail)


def campaign_if_alone(configuration: pathlib.Path, earlier_log: str) -> None:
    """For a starting member with peer TLS that has never had a peer. `earlier_log` is what its previous starts logged."""
    settings = yaml.safe_load(configuration.read_text())
    if not (files := settings.get("peer-transport-security")) or "added remote peer" in earlier_log:
        return
    term = max(map(int, re.findall(r" at term (\d+)", earlier_log)), default=1)
    url = urlsplit(settings["initial-advertise-peer-urls"])
    # Some tests have unusable certificates on purpose. Their members wait for the election timeout.
    with contextlib.suppress(OSError, http.client.HTTPException):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(files["cert-file"], files["key-file"])
        # A peer must connect from an address in its certificate.
        peer = functools.partial(web.request, url.port, context=context, host=url.hostname, source=(url.hostname, 0))
        if (listed := member_list(peer)) and len(json.loads(listed.body)) == 1:
            campaign(peer, listed, settings["name"], term)
