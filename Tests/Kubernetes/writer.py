"""Writes one key after another until its input ends: writer.py PREFIX CA CERTIFICATE KEY SERVER_NAME ADDRESS...

It prints each key whose write was acknowledged. It runs on a node, so it uses only the standard library and the JSON gateway.
"""

import base64
import http.client
import itertools
import json
import select
import socket
import ssl
import sys


def main() -> None:
    prefix, ca, certificate, private_key, server_name, *addresses = sys.argv[1:]
    context = ssl.create_default_context(cafile=ca)
    context.load_cert_chain(certificate, private_key)
    candidates = itertools.cycle(addresses)
    connection = http.client.HTTPConnection(server_name)
    for number in itertools.count():
        if select.select([sys.stdin], [], [], 0.1)[0]:
            return
        key = f"{prefix}{number:06}"
        try:
            if connection.sock is None:
                plain = socket.create_connection((next(candidates), 2379), timeout=3)
                connection.sock = context.wrap_socket(plain, server_hostname=server_name)
            connection.request("POST", "/v3/kv/put", json.dumps({"key": base64.b64encode(key.encode()).decode()}))
            response = connection.getresponse()
            response.read()
            if response.status == 200:
                print(key, flush=True)
                continue
        except (OSError, http.client.HTTPException):
            pass
        connection.close()


if __name__ == "__main__":
    main()
