"""Hosts with Debian's etcd-server: directories with its files, and the units that go on with its data."""

import shlex

from .deployment import binary_under_test
from .runbook import Host, Hosts
from .timing import as_settings, timing_for

SETTINGS = "etc/default/etcd"


class DebianHost(Host):
    """Has the units etcd and quorate-member, of which one runs."""

    def __init__(self, make, folder, name):
        super().__init__(make, folder, name)
        self.unit = None
        #: Variables of a drop-in of etcd's unit.
        self.edited = {}
        #: The unit that does not start here, if any.
        self.broken = None
        self.daemon.data_dir = self.folder / "var/lib/etcd/default"
        self.daemon.data_dir.parent.mkdir(parents=True)
        (self.folder / "data").symlink_to("var/lib/etcd")
        (self.folder / "etc/default").mkdir()
        (self.folder / "etc/hostname").write_text(f"{name}\n")

    @property
    def client_url(self):
        return self.daemon.client_url

    def run(self, unit):
        """As the unit's file has it."""
        path = {"etcd": SETTINGS, "quorate-member": "etc/default/quorate-member"}[unit]
        lines = [line for line in (self.folder / path).read_text().splitlines() if line and not line.startswith("#")]
        settings = self.edited | dict(shlex.split(line)[0].split("=", 1) for line in lines)
        settings["ETCD_DATA_DIR"] = str(self.folder) + settings["ETCD_DATA_DIR"]
        self.daemon.environment = settings
        self.spawn([str(self.etcd)] if unit == "etcd" else [binary_under_test(), "member"])
        self.unit, self.enabled = unit, True

    def shown(self):
        """What `systemctl show etcd` says: Debian's unit, and the variables and flags that a drop-in has put on top."""
        variables = {"DAEMON_ARGS": "", "ETCD_NAME": self.name, "ETCD_DATA_DIR": "/var/lib/etcd/default"} | self.edited
        return (
            f"LoadState=loaded\nEnvironment={' '.join(shlex.quote(f'{name}={value}') for name, value in variables.items())}\n"
            f"EnvironmentFiles=/{SETTINGS} (ignore_errors=yes)\nSupplementaryGroups=\n"
            "ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd $DAEMON_ARGS ; ignore_errors=no ; pid=1 }\n"
        )

    def obey(self, words):
        match words:
            case ["show", "etcd", *_]:
                return self.shown()
            case ["is-active", "--quiet", unit]:
                assert unit == self.unit
            case ["enable", "--now", self.broken]:
                raise RuntimeError(f"{self.broken} does not start")
            case ["enable", "--now", unit]:
                if unit != self.unit:
                    self.run(unit)
                    self.await_ready()
            case ["disable", "--now", unit]:
                if unit == self.unit:
                    self.daemon.stop()
                    self.unit, self.enabled = None, False
            case ["restart", self.unit as unit]:
                self.daemon.stop()
                self.run(unit)
                self.await_ready()
            case ["daemon-reload"]:
                assert (self.folder / "etc/systemd/system/quorate-member.service.d/adopted-etcd.conf").exists()
            case _:
                raise ValueError(f"systemctl {words}")
        return ""


class DebianHosts(Hosts):
    kind = DebianHost

    def here(self, text, host=None):
        # Every host's files are in its own directory.
        if host:
            text = text.replace("quorate adopt-etcd", f"quorate adopt-etcd --root {host.folder}")
            text = text.replace(f"/{SETTINGS}", f"{host.name}/{SETTINGS}").replace("/var/lib/etcd/", f"{host.name}/data/")
        return super().here(text, host)

    def found_by(self, program, count=3):
        """A cluster of members of Debian's etcd."""
        members = list(self.hosts.values())[:count]
        for host in members:
            host.install(program)
            settings = {
                "NAME": host.name,
                "DATA_DIR": "/var/lib/etcd/default",
                "LISTEN_CLIENT_URLS": host.daemon.client_url,
                "ADVERTISE_CLIENT_URLS": host.daemon.client_url,
                "LISTEN_PEER_URLS": host.daemon.peer_url,
                "INITIAL_ADVERTISE_PEER_URLS": host.daemon.peer_url,
                "INITIAL_CLUSTER": ",".join(f"{each.name}={each.daemon.peer_url}" for each in members),
                **{key.upper().replace("-", "_"): value for key, value in as_settings(timing_for(count)).items()},
            }
            for side in ("", "PEER_"):
                settings |= {
                    f"{side}CERT_FILE": self.pair.certificate,
                    f"{side}KEY_FILE": self.pair.key,
                    f"{side}TRUSTED_CA_FILE": self.authority.certificate,
                    f"{side}CLIENT_CERT_AUTH": "true",
                }
            (host.folder / SETTINGS).write_text("".join(f'ETCD_{name}="{value}"\n' for name, value in settings.items()))
            host.run("etcd")
        for host in members:
            host.await_ready()
        # A member that is ready has published its client URLs, and this check makes the others apply that.
        self.ctl("endpoint", "health", members=members)
