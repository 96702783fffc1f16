"""Real S3 servers as processes on loopback: rclone's and moto's."""

import json
import pathlib
import shutil
import subprocess
import sys
import urllib.request

import boto3
import botocore.config

from .daemon import free_ports, is_free, poll
from .timing import DEADLINE

KEY, SECRET = "the-key", "the-secret-of-the-key"
# What a host needs to make backups and to read them, without the right to delete.
WITHOUT_DELETION = ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload"]


def program(name):
    """Installed beside the Python that runs the tests, or anywhere."""
    beside = pathlib.Path(sys.executable).parent / name
    return str(beside) if beside.exists() else shutil.which(name)


class Storage:
    """A server with one empty bucket, `bucket`. `environment` is what a client of it needs."""

    def __init__(self, folder, scheme="http", seconds=600):
        self.seconds = seconds
        folder.mkdir(parents=True, exist_ok=True)
        (self.port,) = free_ports(1)
        self.log = folder / "log"
        self.url = f"{scheme}://127.0.0.1:{self.port}"
        self.environment = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_ENDPOINT_URL": self.url}

    def start(self, *words):
        self.words = words
        # It ends by itself should the tests be killed.
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(["timeout", str(self.seconds), *map(str, words)], stdout=log, stderr=log)
        poll(lambda: not is_free(self.port), lambda: f"{words[0]} listens: {self.log.read_text()}")
        return self

    def stop(self):
        self.process.terminate()
        self.process.wait()


class Rclone(Storage):
    """Checks signatures and digests. Keeps objects as files in `objects`."""

    def __init__(self, folder, pair=None, seconds=600):
        super().__init__(folder, "https" if pair else "http", seconds)
        self.objects = folder / "objects"
        (self.objects / "bucket").mkdir(parents=True)
        security = ["--cert", pair.certificate, "--key", pair.key] if pair else []
        self.start(program("rclone"), "serve", "s3", "--addr", f"127.0.0.1:{self.port}", "--auth-key", f"{KEY},{SECRET}", *security, self.objects)


class Moto(Storage):
    """Checks parts and rights."""

    def __init__(self, folder):
        super().__init__(folder)
        self.start(program("moto_server"), "-H", "127.0.0.1", "-p", self.port)
        self.client("s3").create_bucket(Bucket="bucket")

    def client(self, service):
        retries = botocore.config.Config(retries={"total_max_attempts": 1})
        return boto3.client(service, endpoint_url=self.url, aws_access_key_id=KEY, aws_secret_access_key=SECRET, region_name="us-east-1", config=retries)

    def names(self):
        return [found["Key"] for found in self.client("s3").list_objects_v2(Bucket="bucket").get("Contents", [])]

    def allow(self, *actions):
        """From now on only who has a key may do anything, and that no more than `actions`."""
        users = self.client("iam")
        users.create_user(UserName="host")
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": list(actions), "Resource": "*"}]}
        users.put_user_policy(UserName="host", PolicyName="backups", PolicyDocument=json.dumps(policy))
        key = users.create_access_key(UserName="host")["AccessKey"]
        self.environment |= {"AWS_ACCESS_KEY_ID": key["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"]}
        self.check_rights(True)

    def check_rights(self, does):
        request = urllib.request.Request(f"{self.url}/moto-api/reset-auth", b"0" if does else b"1000000", {"Content-Type": "text/plain"}, method="POST")
        urllib.request.urlopen(request, timeout=DEADLINE).read()
