# SPDX-License-Identifier: Apache-2.0
"""The stores under comparison, each on machines of a network lab of its own, with the load on a further one.

A system is a context manager: it starts its processes, waits until they answer, and ends those (and only
those) that it started. `cluster` is what --cluster of bench-peers takes. `guarantee` says what a completed
write and a read mean there, because figures without that mislead.
"""

import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import lab
from lab.stores import certificate

START_S = 30
OUTSIDE = "outside"  # The zone of an application that is as far from every server as these are from each other.


class Missing(Exception):
    """A program that the system needs is not installed."""


class System:
    """Processes on this machine itself."""
    name = ""        # in plots
    guarantee = ""
    cluster = ""     # set by start
    programs: tuple[str, ...] = ()  # that must be in $PATH
    package = ""     # where they come from
    records_max = 1 << 30  # for a store that takes too long to load
    clients, depth = 8, 16  # that make its best throughput with 128 operations in flight

    def __init__(self, build, folder):
        self.build = Path(build)
        self.load = self.build / "bench/peers/bench-peers"
        self.loaded = set()  # (records, bytes of a value) that it has
        self.folder = Path(folder) / self.name.replace(" ", "-").replace(",", "")
        self.processes = []

    def __enter__(self):
        for program in self.programs:
            if shutil.which(program) is None:
                raise Missing(f"{program} is not installed (package {self.package})")
        self.folder.mkdir(parents=True)
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self):
        raise NotImplementedError

    def stop(self):
        for p in self.processes:
            p.send_signal(signal.SIGTERM)
        for p in self.processes:
            try:
                p.wait(timeout=10)
            except subprocess.TimeoutExpired:
                p.kill()
                p.wait()
        self.processes = []

    def words(self, *words):
        """A command, for the machine of the load."""
        return [str(w) for w in words]

    def target(self, depth):
        """What --cluster takes for clients that have `depth` operations in flight."""
        return self.cluster

    def loading_target(self):
        """What --cluster takes to load the records, which is not measured."""
        return self.cluster

    def spawn(self, *words):
        log = open(self.folder / f"{len(self.processes)}.log", "wb")
        with log:
            self.processes.append(subprocess.Popen([str(w) for w in words], stdout=log,
                                                   stderr=subprocess.STDOUT, cwd=self.folder))

    def wait_for(self, ready, what, seconds=START_S):
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            for p in self.processes:
                if p.poll() is not None:
                    break
            else:
                if ready():
                    return
                time.sleep(0.05)
                continue
            break
        logs = "\n".join(f"--- {f.name}\n{f.read_text(errors='replace')[-1500:]}"
                         for f in sorted(self.folder.glob("*.log")))
        raise RuntimeError(f"{self.name}: {what} did not happen\n{logs}")


class InLab(System):
    """`servers` lie in the zones a, b, c, a, and so on. The load runs on `app`."""

    def __init__(self, build, folder, nodes=3, rf=3, app_zone=lab.ZONES[0], rtt_ms=0):
        super().__init__(build, folder)
        self.nodes, self.rf, self.app_zone, self.rtt_ms, self.lab = nodes, rf, app_zone, rtt_ms, None

    def start(self):
        self.lab = lab.Lab(self.build)
        self.app, self.servers = self.lab.host(self.app_zone), self.lab.servers(self.nodes)
        if self.rtt_ms:
            self.lab.delay(self.rtt_ms)
        self.deploy()

    def deploy(self):
        raise NotImplementedError

    def stop(self):
        if self.lab is not None:
            self.lab.close()

    def words(self, *words):
        return self.app.words(*words)

    def wait_for_answer(self):
        """Of one get through the load generator itself."""
        lab.wait_for(lambda: lab.bench(self.app, self.cluster, "get", 0.01, no_load=True, records=1, warmup=0, timeout=1),
                     f"{self.name} to answer", START_S)

    def cpu_s(self):
        """Of all processes on its servers so far."""
        return sum(host.cpu_s() for host in self.servers)


class Avocado(InLab):
    name = "Avocado"
    guarantee = ("linearizable reads and writes on every key; every datagram and stored value sealed with "
                 "AES-256-GCM; mutual authentication; survives the loss of any minority")

    def __init__(self, build, folder, init=(), join=(), programs=None, load=None, **where):
        """`init`, `join`: words for these commands. `programs`: a folder with others than those of the build;
        `load`: the generator."""
        super().__init__(build, folder, **where)
        self.init, self.join, self.programs_dir = init, join, programs or self.build
        self.load = load or self.load

    def deploy(self):
        self.deployment = lab.Cluster(self.servers, self.app, init=("--rf", self.rf, *self.init), join=self.join,
                                      program=self.programs_dir / "avocado")
        self.cluster = str(self.deployment.yaml)

    def pid(self, node):
        """Of its replica. Gramine's processes are named `exe`."""
        return self.servers[node - 1].pids("avocadod", "exe")[0]

    def sent(self):
        """Datagrams and bytes that its replicas have sent so far."""
        rpc = [shard["rpc"] for n in self.deployment.status()["nodes"] for shard in n["report"]["shards"]]
        return {k: sum(r[k] for r in rpc) for k in ("tx_packets", "tx_bytes")}


class Redis(InLab):
    """A primary and its replicas, with TLS everywhere."""
    programs = ("redis-server",)
    package = "redis-server"
    waits, wait_command = False, "wait"
    disk = ["--appendonly", "no"]

    def deploy(self):
        self.deployment = lab.Redis(self.servers, self.disk, program=self.programs[0])
        self.cluster = self.deployment.url(wait=self.nodes // 2 if self.waits else 0, command=self.wait_command)

    def loading_target(self):
        return self.deployment.url()


class RedisAlone(Redis):
    name = "Redis TLS, no WAIT"
    guarantee = ("a write is acknowledged by the primary alone and lost if that dies; reads are of the "
                 "primary; values lie open in memory")


class RedisWait1(Redis):
    name = "Redis TLS, WAIT 1 each"
    guarantee = ("WAIT 1 after every SET: one replica has received it. Not linearizable, and acknowledged "
                 "writes can be lost at failover (redis.io/commands/wait)")
    waits = True


class RedisWait16(Redis):
    name = "Redis TLS, WAIT 1 per 16"
    guarantee = "as WAIT 1 each, but 16 SETs of a connection wait together: less work for the same weak promise"
    waits = True

    def target(self, depth):
        return f"{self.cluster}&every={min(depth, 16)}"


class ValkeyAlone(RedisAlone):
    name = "Valkey TLS, no WAIT"
    programs, package = ("valkey-server",), "valkey-server of conda-forge"


class ValkeyWait16(RedisWait16):
    name = "Valkey TLS, WAIT 1 per 16"
    programs, package = ValkeyAlone.programs, ValkeyAlone.package


class RedisWaitAof(RedisWait16):
    name = "Redis TLS, AOF always, WAITAOF"
    guarantee = "the primary and one replica have flushed each write. Not linearizable, and a failover can lose it"
    wait_command = "waitaof"
    disk = ["--appendonly", "yes", "--appendfsync", "always"]


class ValkeyWaitAof(RedisWaitAof):
    name = "Valkey TLS, AOF always, WAITAOF"
    programs, package = ValkeyAlone.programs, ValkeyAlone.package


class Memcached(InLab):
    name = "memcached TLS"
    guarantee = "no replication: a dead node's keys are gone; keys are spread over three nodes by the client"
    programs = ("memcached",)
    package = "memcached"
    clients, depth = 128, 1  # with TLS its pipelining hangs (bench/peers/peer_target.c)

    def deploy(self):
        ca, key = certificate(self.servers)
        for host in self.servers:
            host.spawn("memcached", "-u", "root", "-l", host.ip, "-m", 2048, "-t", 1, "-I", "8m", "-Z", "-o",
                       f"ssl_chain_cert={ca},ssl_key={key}")
        self.cluster = f"memcached://{','.join(f'{host.ip}:11211' for host in self.servers)}?ca={ca}"
        self.wait_for_answer()


class Etcd(InLab):
    name = "etcd TLS"
    guarantee = ("linearizable reads and writes, durable (Raft; its log is on a memory file system here). "
                 "Loaded over gRPC, as its own clients do")
    programs = ("etcd",)
    package = "etcd-server"
    on_disk = False
    records_max = 10_000

    def deploy(self):
        ca, key = certificate(self.servers)
        members = ",".join(f"e{host.number}=https://{host.ip}:2380" for host in self.servers)
        for host in self.servers:
            host.sh("mkdir etcd" + ("" if self.on_disk else "; mount -t tmpfs none etcd"))
            clients, peers = f"https://{host.ip}:2379", f"https://{host.ip}:2380"
            host.spawn("etcd", "--name", f"e{host.number}", "--data-dir", "etcd/data",
                       "--listen-client-urls", clients, "--advertise-client-urls", clients,
                       "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
                       "--initial-cluster", members, "--cert-file", ca, "--key-file", key,
                       "--peer-cert-file", ca, "--peer-key-file", key, "--peer-trusted-ca-file", ca,
                       "--log-level", "error")
        self.cluster = f"etcd://{','.join(f'{host.ip}:2379' for host in self.servers)}?ca={ca}"
        self.wait_for_answer()


PEERS = [RedisAlone, RedisWait16, RedisWait1, ValkeyAlone, Etcd, Memcached]
PAGE_PROGRAMS = {"Redis": "redis-server", "Valkey": "valkey-server", "etcd": "etcd", "Gramine": "gramine-direct"}


def versions():
    """The version of each of the PAGE_PROGRAMS that is installed."""
    said = {name: subprocess.run([program, "--version"], capture_output=True, text=True).stdout
            for name, program in PAGE_PROGRAMS.items() if shutil.which(program)}
    return {name: found[0] for name, text in said.items() if (found := re.search(r"\d+(\.\d+)+", text))}
