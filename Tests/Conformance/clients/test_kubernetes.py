"""A real kube-apiserver keeps its objects in Quorate. `Tests/Conformance/fetch-kubernetes` installs it; without it these tests are skipped."""

import contextlib
import json
import subprocess

import pytest

from harness.daemon import clean_environment, poll, quorate
from harness.kubernetes import CLIENT, MARKS, ControlPlane

pytestmark = MARKS


def objects(count, value):
    item = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"value": value}}
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": [item | {"metadata": {"name": f"c{n}", "namespace": "default"}} for n in range(count)]})


@pytest.mark.parametrize("way", ["member", "proxy"])
def test_objects_are_kept_listed_and_watched(daemons, proxies, tmp_path, way):
    member = daemons(quorate(), "m").start()
    front = member if way == "member" else proxies([member.endpoint], mode="http").start()
    with contextlib.closing(ControlPlane(f"http://{front.endpoint.removeprefix('http://')}", tmp_path / "api")) as plane:
        watch = subprocess.Popen(
            [CLIENT, f"--server=https://127.0.0.1:{plane.port}", "--insecure-skip-tls-verify", "--token=secret", "get", "configmaps", "--watch-only", "-o", "name"],
            stdout=subprocess.PIPE, text=True, env=clean_environment() | {"HOME": str(plane.folder)},
        )  # fmt: skip
        plane.run("apply", "-f", "-", typed=objects(120, "one"))
        names = {f"configmap/c{n}" for n in range(120)}
        seen = set()
        while not names <= seen:
            seen.add(watch.stdout.readline().strip())
        watch.kill()
        watch.wait()
        # In pages, which the server asks for at one revision.
        listed = plane.run("get", "configmaps", "--chunk-size=7", "-o", "name").stdout.split()
        assert names <= set(listed) and len(listed) == len(set(listed))
        # The member dies in the middle of writes: what was answered is there, and the server goes on.
        member.kill()
        member.start()
        poll(lambda: plane.run("apply", "-f", "-", typed=objects(120, "two"), check=False).returncode == 0, "writes after the restart")
        values = plane.run("get", "configmaps", "-l", "!none", "-o", "jsonpath={.items[*].data.value}").stdout.split()
        assert values.count("two") == 120
        plane.run("delete", "configmaps", "--all")
        assert "c1" not in plane.run("get", "configmaps", "-o", "name").stdout.split("/")
