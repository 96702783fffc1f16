"""Idle CPU and memory of the cluster that the README sets up, beside etcd with the same kind of certificates.

Tests/Conformance/run idle [SECONDS]

Three members from `init` and `join`, their backup services, and a joined proxy run at the same time as three members of etcd and
an `etcd grpc-proxy`. Not a test: it takes a quiet machine.
"""

import contextlib
import subprocess
import sys
import time

from bench_workers import spawn_etcd

from harness import releases
from harness.daemon import clean_environment, poll
from harness.hosts import Host, Hosts, run
from harness.measuring import own_mib, processor_seconds, resident_mib
from harness.timing import AS_SHIPPED, ATTEMPT_FLAGS
from harness.workspace import scratch

#: The first backup, and the checks after a start, are over by then.
SETTLING_SECONDS: int = 70


def start_etcd(hosts: Hosts) -> tuple[list[Host], Host]:
    members, proxy = hosts.three(), hosts.new()
    for host in members:
        host.kill()
    for host in members:
        host.process = spawn_etcd(host, members)
    pki = members[0].pki
    # grpc-proxy refuses a certificate with a common name.
    request = ["openssl", "req", "-x509", "-subj", "/O=proxy", "-key", "member.key", "-out", "proxy.pem"]
    subprocess.run([*request, "-CA", "client-ca.pem", "-CAkey", "client-ca.key"], cwd=pki, check=True)
    command = [
        releases.newest("3.5").etcd,
        "grpc-proxy",
        "start",
        f"--listen-addr={proxy.endpoint}",
        f"--data-dir={proxy.folder}",
    ]
    command += [f"--advertise-client-url={proxy.endpoint}", "--endpoints=" + ",".join(host.endpoint for host in members)]
    command += [f"--cacert={pki}/client-ca.pem", f"--cert={pki}/proxy.pem", f"--key={pki}/member.key"]
    with proxy.log.open("ab") as log:
        proxy.process = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())
    return members, proxy


def await_write(proxy: Host) -> None:
    words = ["ctl", "--endpoints", proxy.endpoint, *ATTEMPT_FLAGS, "put", "key", "value"]
    poll(lambda: run(*words, code=None).returncode == 0, proxy.log_text)


def main(seconds: int = 120) -> None:
    with scratch(2048) as folder, Hosts(folder) as hosts, contextlib.ExitStack() as stack:
        hosts.timing = AS_SHIPPED
        members = hosts.three()
        proxy = hosts.proxy(members[0])
        etcd_members, etcd_proxy = start_etcd(hosts)
        groups = {
            "Quorate member": [host.process.pid for host in members],
            "Quorate backup service": [stack.enter_context(host.backing_up()).pid for host in members],
            "Quorate proxy": [proxy.process.pid],
            "etcd member": [host.process.pid for host in etcd_members],
            "etcd grpc-proxy": [etcd_proxy.process.pid],
        }
        await_write(proxy)
        await_write(etcd_proxy)
        time.sleep(SETTLING_SECONDS)
        before = {name: processor_seconds(*pids) for name, pids in groups.items()}
        time.sleep(seconds)
        print("| average process | CPU in ms a second | anonymous MiB | resident MiB |")
        for name, pids in groups.items():
            cpu = (processor_seconds(*pids) - before[name]) * 1000 / seconds
            totals = cpu, own_mib(*pids), resident_mib(*pids)
            print(f"| {name} | {' | '.join(f'{total / len(pids):.2f}' for total in totals)} |")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
