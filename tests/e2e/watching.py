# SPDX-License-Identifier: Apache-2.0
"""What the tests of metrics, logs and the console share."""

import contextlib
import http.client
import json
import random
import socket
import subprocess

from cluster import BUILD, HANG_S

CAS, LAS, GATEWAY, NODE = range(4)  # How far a daemon's port lies above AVOCADO_METRICS.


def free_ports(n):
    """The first of n free TCP ports, below those that the kernel and `avocado up` hand out."""
    while True:
        first = random.randrange(2000, 6000)
        with contextlib.suppress(OSError), contextlib.ExitStack() as held:
            for port in range(first, first + n):
                held.enter_context(socket.create_server(("127.0.0.1", port)))
            return first


def get(port, path, tls=None, method="GET", **headers):
    """Status and text of the answer; (0, why) if there is none."""
    c = (http.client.HTTPSConnection("localhost", port, timeout=HANG_S, context=tls) if tls
         else http.client.HTTPConnection("127.0.0.1", port, timeout=HANG_S))
    with contextlib.closing(c):
        try:
            c.request(method, path, headers=headers)
            answer = c.getresponse()
            return answer.status, answer.read().decode()
        except OSError as e:
            return 0, str(e)


def metric(port, name):
    """The sum of a metric over all its labels."""
    lines = get(port, "/metrics")[1].splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith((name + "{", name + " ")))


@contextlib.contextmanager
def running(*words, **options):
    """A process that ends with the block."""
    with subprocess.Popen([str(word) for word in words], **options) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextlib.contextmanager
def console(cluster, *options):
    """The address of `avocado console`."""
    with running(BUILD / "avocado", "console", "--dir", cluster.dir, "--port", 0, "--json", *options,
                 stdout=subprocess.PIPE) as process:
        yield json.loads(process.stdout.readline())["url"]
