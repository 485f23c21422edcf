# SPDX-License-Identifier: Apache-2.0
"""Stores on the machines of a lab: Avocado by the commands of docs/operate/deploy.md, and Redis with TLS."""

import json
import shutil
import subprocess
import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from .clients import Resp
from .hosts import PATIENCE_S, Host, Lacks, succeeded, wait_for

Done = subprocess.CompletedProcess[bytes]


def if_known(host: Host, command: str, option: str) -> tuple[str, ...]:
    """The option, unless the host runs a release that lacks it because it is the default there."""
    return (option,) if option.encode() in host.avocado(command, "--help").stdout else ()


class Commands:
    """The commands that set a cluster up, with further `words` of the caller. `cas` is the address of the CAS."""

    owner: Host
    cas: str
    invite: str
    founder: Host  # where `init` has run, in `folder`
    folder: Path

    def init(self, *words: object, folder: str = "") -> Done:
        """A new cluster is in memory unless the words say otherwise."""
        is_new = not (self.owner.dir / (folder or self.owner.data) / "ca/ca.crt").exists()
        if is_new and not {"--durable", "--flush-interval"} & set(map(str, words)):
            words += if_known(self.owner, "init", "--in-memory")
        done = succeeded(self.owner.avocado("init", "--listen", self.cas, *(("--dir", folder) if folder else ()), *words))
        self.take_invite(self.owner, self.owner.dir / (folder or self.owner.data))
        return done

    def take_invite(self, founder: Host, folder: Path) -> None:
        self.founder, self.folder, self.invite = founder, folder, (folder / "invite").read_text().strip()

    def join(self, host: Host, *words: object) -> Done:
        """The caller checks whether it succeeded. A node gets no member of the CAS beside it."""
        if "--cas" not in words:
            words += if_known(host, "join", "--no-cas")
        return host.avocado("join", self.cas, "--invite", self.invite, *words)

    def login(self, host: Host) -> None:
        """Leaves client.yaml in the host's folder, for a new client with all rights."""
        name = f"app-{uuid.uuid4().hex[:8]}"
        made = succeeded(self.founder.avocado("client", "add", name, "--all", "--json", "--dir", self.folder))
        succeeded(host.avocado("login", self.cas, "--invite", json.loads(made.stdout)["invite"]))


class Cluster(Commands):
    """Node N runs on nodes[N - 1]. The client and the CAS are on `app`."""

    def __init__(self, nodes: Sequence[Host], app: Host, init: Sequence[object] = (), join: Sequence[object] = (),
                 program: object = "avocado") -> None:
        """`init` and `join` are further words for these commands. Returns when all nodes vote."""
        self.nodes, self.app, self.owner, self.join_words = list(nodes), app, app, join
        self.cas, self.yaml = f"{app.ip}:7000", app.dir / "client.yaml"
        app.program = program
        self.init("--nodes", len(nodes), *init, folder="cas")
        with ThreadPoolExecutor(len(nodes)) as pool:
            list(pool.map(self.add, nodes))
        self.login(app)
        wait_for(self.is_whole, "all nodes to vote")

    def add(self, host: Host) -> None:
        """Adds a machine, or brings one back that has booted again."""
        if host not in self.nodes:
            self.nodes.append(host)
        host.program = self.app.program
        succeeded(self.join(host, "--node", self.nodes.index(host) + 1, "--zone", host.zone,
                            "--timeout", PATIENCE_S, *self.join_words))

    def avocado(self, *words: object, **how: Any) -> Done:
        """A command of the client."""
        return self.app.avocado("--cluster", self.yaml, *words, **how)

    def status(self) -> dict[str, Any]:
        status: dict[str, Any] = json.loads(self.avocado("status", "--json").stdout or "{}")
        return status

    def is_whole(self) -> bool:
        return self.status().get("state") == "whole"

    def gateway(self, port: int = 6379, *words: object) -> Resp:
        """Starts one beside the application, and returns a connection to it."""
        def answers() -> bool:
            with Resp(self.app, "127.0.0.1", port) as connection:
                return bool(connection.ask("PING"))

        self.app.spawn("avocado-gateway", "--cluster", self.yaml, "--listen", f"127.0.0.1:{port}", *words)
        wait_for(answers, "the gateway")
        return Resp(self.app, "127.0.0.1", port)


def certificate(hosts: Sequence[Host]) -> tuple[Path, Path]:
    """One certificate for all these servers, which is its own CA, and its key."""
    ca, key = hosts[0].dir / "tls.crt", hosts[0].dir / "tls.key"
    if not ca.exists():
        names = ",".join(f"IP:{ip}" for ip in ("127.0.0.1", *(h.ip for h in hosts)))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                        "-keyout", key, "-out", ca, "-days", "2", "-subj", "/CN=lab", "-addext", f"subjectAltName={names}"],
                       check=True, capture_output=True)
    return ca, key


class Redis:
    """A primary on the first host and replicas on the others, with TLS everywhere and by default without a disk."""

    def __init__(self, hosts: Sequence[Host], options: Sequence[object] = (), port: int = 6380,
                 program: str = "redis-server") -> None:
        if shutil.which(program) is None:
            raise Lacks(f"{program} is not installed (Debian package {program})")
        self.hosts, self.options, self.port, self.program = list(hosts), options, port, program
        self.ca, self.key = certificate(hosts)
        for host in hosts:
            self.start(host)
        wait_for(self.is_replicated, "Redis' replicas")

    def start(self, host: Host) -> Path:
        """Starts a server without data, which a replica copies from the primary. Returns its log."""
        folder = host.dir / f"redis-{self.port}-{len(host.spawned)}-{host.boots}"
        folder.mkdir()
        return host.spawn(
            self.program, "--port", 0, "--tls-port", self.port, "--bind", host.ip, "--protected-mode", "no",
            "--tls-cert-file", self.ca, "--tls-key-file", self.key, "--tls-ca-cert-file", self.ca, "--tls-auth-clients", "no",
            "--tls-replication", "yes", "--save", "", "--dir", folder, "--repl-diskless-sync", "yes",
            "--repl-diskless-sync-delay", 0, "--client-output-buffer-limit", "replica 0 0 0", *self.options,
            *(() if host is self.hosts[0] else ("--replicaof", self.hosts[0].ip, self.port)))

    def connect(self, source: Host, server: Host | None = None) -> Resp:
        return Resp(source, (server or self.hosts[0]).ip, self.port, self.ca)

    def is_replicated(self) -> bool:
        with self.connect(self.hosts[0]) as primary:
            primary.ask("SET", "lab", "up")
            return bool(primary.ask("WAIT", len(self.hosts) - 1, 200) >= len(self.hosts) - 1)

    def url(self, wait: int = 0, command: str = "wait") -> str:
        """For the load generator, which then sends WAIT or WAITAOF for so many replicas after each write."""
        return f"redis://{self.hosts[0].ip}:{self.port}?ca={self.ca}" + (f"&{command}={wait}" if wait else "")
