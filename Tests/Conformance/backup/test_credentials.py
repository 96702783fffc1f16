"""Credentials from STS, a container's agent, the instance profile and a process.

Each test has a network namespace with only loopback, in which mocks listen on the link-local addresses of AWS.
"""

import json
import os
import re
import subprocess
import time
import urllib.parse

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from harness.backup import BINARY
from harness.namespaces import private_network
from harness.strict_bucket import Handler, StrictBucket, serving
from harness.timing import DEADLINE

AGENT, METADATA = "169.254.170.2", "169.254.169.254"
ROLES = "/latest/meta-data/iam/security-credentials/"
KEYS = "aws_access_key_id = static\naws_secret_access_key = secret-of-static\n"


def key_id(headers):
    return re.search(r"Credential=([^/]+)/", headers["Authorization"])[1]


def signer(request, body):
    """The key that signed a request to STS, checked with botocore."""
    name, (signed, signature) = (
        key_id(request.headers),
        re.search(r"SignedHeaders=(.*),Signature=(.*)", request.headers["Authorization"]).groups(),
    )
    copy = AWSRequest(
        "POST", f"http://{request.headers['Host']}/", {each: request.headers[each] for each in signed.split(";")}, body
    )
    copy.context["timestamp"] = request.headers["x-amz-date"]
    auth = SigV4Auth(Credentials(name, f"secret-of-{name}"), "sts", "us-east-1")
    assert auth.signature(auth.string_to_sign(copy, auth.canonical_request(copy)), copy) == signature
    return name


class Cloud:
    """Names each key that it issues after the way in which it was obtained."""

    def __init__(self, folder, bucket):
        self.folder, self.bucket, self.issued, self.lifetime, self.sts = folder, bucket, [], 3_600, None

    def issue(self, name):
        self.issued.append(name)
        expiration = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(time.time() + self.lifetime))
        return {"AccessKeyId": name, "SecretAccessKey": f"secret-of-{name}", "Expiration": expiration}

    def handler(self):
        cloud = self

        class Sources(Handler):
            def do_POST(self):
                body = self.read_body()
                form = dict(urllib.parse.parse_qsl(body.decode()))
                assert form["Version"] == "2011-06-15" and form["RoleSessionName"]
                if form["RoleArn"] == "forbidden":
                    return self.respond(403, b"<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>")
                caller = signer(self, body) if form["Action"] == "AssumeRole" else form["WebIdentityToken"]
                keys = cloud.issue(">".join(filter(None, [caller, form["RoleArn"], form.get("ExternalId")])))
                fields = "".join(f"<{name}>{value}</{name}>" for name, value in (keys | {"SessionToken": "token"}).items())
                self.respond(200, f"<Response><Result><Credentials>{fields}</Credentials></Result></Response>".encode())

            def do_PUT(self):
                assert self.path == "/latest/api/token" and self.headers["x-aws-ec2-metadata-token-ttl-seconds"]
                self.respond(200, b"session")

            def do_GET(self):
                if self.path == "/v2?id=1":
                    name = "agent:" + self.headers.get("Authorization", "")
                elif self.headers["x-aws-ec2-metadata-token"] != "session":
                    return self.respond(401)
                elif not (name := self.path.removeprefix(ROLES)):
                    return self.respond(200, b"instance\n")
                self.respond(200, json.dumps(cloud.issue(name) | {"Token": "token"}).encode())

        return Sources

    def list_backups(self, config, **variables):
        """Returns the error, which for an empty bucket is that there are no backups."""
        (self.folder / "config").write_text("[default]\n" + config)
        environment = {"PATH": os.environ["PATH"], "AWS_CONFIG_FILE": "config", "AWS_ENDPOINT_URL_STS": f"http://{self.sts}"}
        environment |= {"AWS_ENDPOINT_URL_S3": self.bucket.environment["AWS_ENDPOINT_URL_S3"]} | variables
        words = [BINARY, "backup", "list", "--to=s3://bucket", "--spool-dir=spool"]
        errors = subprocess.run(words, env=environment, cwd=self.folder, capture_output=True, text=True, timeout=DEADLINE).stderr
        assert "secret-of" not in errors
        return errors

    def keys_used(self):
        assert all(headers["x-amz-security-token"] == "token" for headers in self.bucket.requests)
        return [key_id(headers) for headers in self.bucket.requests]


@pytest.fixture
def cloud(tmp_path):
    with private_network(AGENT, METADATA), StrictBucket().running() as bucket:
        cloud = Cloud(tmp_path, bucket)
        sources = cloud.handler()
        with serving(sources) as cloud.sts, serving(sources, (AGENT, 80)), serving(sources, (METADATA, 80)):
            (tmp_path / "token").write_text("jwt+1\n")
            keys = {"Version": 1, "AccessKeyId": "process", "SecretAccessKey": "secret-of-process", "SessionToken": "token"}
            (tmp_path / "the keys").write_text(json.dumps(keys))
            yield cloud


@pytest.mark.parametrize(
    "key, config, variables",
    [
        ("static>a>x", KEYS + "role_arn = a\nsource_profile = default\nexternal_id = x", {}),
        ("jwt+1>a", KEYS, {"AWS_WEB_IDENTITY_TOKEN_FILE": "token", "AWS_ROLE_ARN": "a"}),
        ("jwt+1>a>b", "role_arn = b\nsource_profile = p\n[profile p]\nrole_arn = a\nweb_identity_token_file = token", {}),
        ("process", "credential_process = cat 'the keys'", {}),
        ("agent:", "", {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2?id=1"}),
        (
            "agent:jwt+1",
            "",
            {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"http://{AGENT}/v2?id=1", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "token"},
        ),
        ("instance", "credential_source = Ec2InstanceMetadata", {"http_proxy": "127.0.0.1:1", "no_proxy": "127.0.0.1"}),
        ("instance>a", "role_arn = a\ncredential_source = Ec2InstanceMetadata", {}),
    ],
)
def test_requests_are_signed_with_the_key_of_the_source(cloud, key, config, variables):
    assert "there are no backups" in cloud.list_backups(config, **variables)
    assert cloud.keys_used() == [key]


def test_a_source_that_fails_is_named_and_not_replaced(cloud):
    for config, reason in [
        ("", "credential_source = Ec2InstanceMetadata"),
        (KEYS + "role_arn = forbidden\nsource_profile = default", f"assuming role forbidden at http://{cloud.sts}: AccessDenied"),
        (KEYS + "role_arn = a\nweb_identity_token_file = gone", "web identity token gone: no such file"),
        (
            KEYS + "credential_process = sh -c 'echo log in first >&2; exit 3'",
            "log in first\nError: credential_process sh: exited with status 3",
        ),
    ]:
        assert reason in cloud.list_backups(config)
    assert not cloud.issued and not cloud.bucket.requests


@pytest.mark.parametrize("lifetime, refusal", [(2, None), (3_600, (400, "ExpiredToken"))])
def test_credentials_are_renewed(cloud, lifetime, refusal):
    """Before they expire, and when the server rejects them."""

    def first_request(_):
        cloud.bucket.refusal = lambda request: None
        (cloud.folder / "token").write_text("rotated")
        time.sleep(1.1)
        return refusal

    cloud.lifetime, cloud.bucket.refusal = lifetime, first_request
    cloud.bucket.objects["1/full-1.json"] = b""
    cloud.list_backups("role_arn = a\nweb_identity_token_file = token")
    assert cloud.keys_used()[:2] == ["jwt+1>a", "rotated>a"]
