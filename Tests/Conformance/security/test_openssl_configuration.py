"""The host's openssl.cnf limits a member's TLS."""

import subprocess

import pytest

from harness.timing import DEADLINE


@pytest.mark.parametrize(
    ("policy", "accepted", "refused"),
    [
        ("Groups = P-256:P-384", "-groups P-384", "-groups X25519"),
        ("MinProtocol = TLSv1.3", "-tls1_3", "-tls1_2"),
        ("Ciphersuites = TLS_AES_256_GCM_SHA384", "-tls1_3", "-tls1_3 -ciphersuites TLS_AES_128_GCM_SHA256"),
        ("CipherString = ECDHE+AESGCM", "-tls1_2", "-tls1_2 -cipher ECDHE-ECDSA-AES128-SHA"),
    ],
)
def test_the_policy_decides(hosts, tmp_path, policy, accepted, refused):
    file = tmp_path / "openssl.cnf"
    file.write_text(f"openssl_conf = start\n[start]\nssl_conf = ssl\n[ssl]\nsystem_default = policy\n[policy]\n{policy}\n")
    hosts.environment = {"OPENSSL_CONF": str(file)}
    host = hosts.first()

    def connects(flags):
        command = [
            "openssl",
            "s_client",
            "-connect",
            host.endpoint,
            "-cert",
            host.pki / "admin.pem",
            "-key",
            host.pki / "member.key",
        ]
        return (
            subprocess.run([*command, *flags.split()], input=b"", capture_output=True, timeout=DEADLINE, check=False).returncode
            == 0
        )

    assert connects(accepted)
    assert not connects(refused)
