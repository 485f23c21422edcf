# SPDX-License-Identifier: Apache-2.0
"""The lab's network: hosts in zones on a switch that leads nowhere else.

The switch is a bridge of the kernel until a path is given a delay, a loss or a limit. From then on it is the program
tests/hosts/wire.c, which costs processor time and adds about 0.1 ms to a round trip.
"""

import functools
import os
import platform
import re
import shutil
import subprocess
import tempfile
import threading
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from .hosts import PATIENCE_S, Box, Host, LabError, Lacks

ZONES = ("a", "b", "c")
HOSTS_MAX = 64
IP_AND_TCP_HEADERS = 40
# Older kernels cannot hand a GSO batch of UDP to a packet socket.
CARRIES_BATCHES = tuple(map(int, re.findall(r"\d+", platform.release())[:2])) >= (6, 2)

# Whom a rule is about: a host, the hosts of a zone, or all.
Who = Host | str | None


@functools.cache
def lacks() -> str:
    """What keeps this machine from having a lab; empty if nothing does."""
    if os.geteuid() != 0:
        return "the network lab takes root"
    for program, package in (("ip", "iproute2"), ("unshare", "util-linux"), ("nsenter", "util-linux")):
        if shutil.which(program) is None:
            return f"the network lab takes the program {program} (Debian package {package})"
    done = subprocess.run(["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-ec",
                           "ip link add name br0 type bridge; ip link add name a type veth peer name b"],
                          capture_output=True, text=True)
    if done.returncode != 0:
        return f"the network lab takes namespaces (CAP_SYS_ADMIN, CAP_NET_ADMIN), veth and bridges: {done.stderr.strip()}"
    return ""


@dataclass
class Route:
    """The path from one host to another."""
    rtt_ms: float = 0
    loss_percent: float = 0
    mtu: float = 0
    clamps_tcp: float = 0
    blocks_udp: float = 0


class Counts(NamedTuple):
    packets: int
    bytes: int
    dropped: int


def names(who: Who, host: Host) -> bool:
    return who is None or who is host or who == host.zone


class Lab:
    """Rules hold in both directions between `a` and `b`, also for hosts that come later. A later rule overrides."""

    def __init__(self, build: Path, wire: Path | None = None) -> None:
        """`wire` is for a build that has no such program, such as that of an older release."""
        if lacks():
            raise Lacks(lacks())
        self.build = Path(build).resolve()
        self.wire_program = Path(wire or self.build / "tests/hosts/wire").resolve()
        self.wire: subprocess.Popen[str] | None = None
        self.hosts: list[Host] = []
        self.plugged: set[Host] = set()
        self.rules: list[tuple[str, float, Who, Who]] = []
        self.links: dict[Host, tuple[float, float]] = {}
        self.tuned: dict[Host, str] = {}
        self.lock = threading.RLock()
        self.dir = Path(tempfile.mkdtemp(prefix="avocado-lab-"))
        # This removes the folder when its input closes, which also happens if we are killed.
        self.remover = subprocess.Popen(["sh", "-c", 'cat; rm -rf "$0" || { sleep 2; rm -rf "$0"; }', self.dir],
                                        stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, start_new_session=True)
        self.names()
        self.switch = Box(self.dir, self.build)
        self.switch.open()
        self.switch.sh("ip link add name br0 up type bridge")

    def __enter__(self) -> "Lab":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        for host in self.hosts:
            host.close()
        if self.wire is not None:
            self.wire.communicate(timeout=PATIENCE_S)
            self.wire = None
        self.switch.close()
        if self.remover.returncode is None:
            self.remover.communicate(timeout=PATIENCE_S)

    def host(self, zone: str = ZONES[0]) -> Host:
        """Boots a new machine. A zone is any name; an application that is far from all servers gets its own."""
        if len(self.hosts) == HOSTS_MAX:
            raise LabError(f"a lab has at most {HOSTS_MAX} hosts")
        self.hosts.append(Host(self, len(self.hosts), zone))
        self.hosts[-1].boot()
        return self.hosts[-1]

    def servers(self, n: int) -> list[Host]:
        """New machines in the zones a, b, c, a, and so on."""
        return [self.host(ZONES[i % len(ZONES)]) for i in range(n)]

    def names(self, **addresses: str) -> None:
        """Sets what NAME.test resolves to on all hosts."""
        (self.dir / "hosts").write_text("".join(f"{ip} {name}.test\n" for name, ip in addresses.items()))

    def delay(self, rtt_ms: float, a: Who = None, b: Who = None) -> None:
        """Hosts of one zone have no delay between them, unless the rule names one of them."""
        self.add_rule("rtt_ms", rtt_ms, a, b)

    def loss(self, percent: float, a: Who = None, b: Who = None) -> None:
        self.add_rule("loss_percent", percent, a, b)

    def mtu(self, size: int, a: Who = None, b: Who = None, clamps_tcp: bool = True) -> None:
        """Longer IP packets vanish without ICMP; 0 lifts the limit. Most tunnels clamp the MSS of new TCP connections."""
        self.add_rule("clamps_tcp", clamps_tcp, a, b)
        self.add_rule("mtu", size, a, b)

    def block_udp(self, a: Who = None, b: Who = None, blocked: bool = True) -> None:
        self.add_rule("blocks_udp", blocked, a, b)

    def bottleneck(self, host: Host, mbit_per_s: float, queue_ms: float) -> None:
        """Limits the host's link in each direction, with a queue that drops at its tail."""
        self.links[host] = (mbit_per_s, queue_ms)
        self.configure()

    def clear(self) -> None:
        """Removes all rules and bottlenecks."""
        self.rules, self.links = [], {}
        self.configure()

    def lose_zone(self, zone: str) -> list[Host]:
        """Cuts the power of all its machines, and returns them."""
        lost = [h for h in self.hosts if h.zone == zone and h.holder is not None]
        for host in lost:
            host.unplug()
        for host in lost:
            host.power_off()
        return lost

    def counts(self, protocol: str, source: Who = None, target: Who = None) -> Counts:
        """What was sent by "udp" or "tcp" since the first rule, in IP packets."""
        rows = [[int(word) for word in line.split()] for line in self.tell("counts")] if self.wire else []
        return Counts(*(sum(row[column] for row in rows if row[2] == (protocol == "udp") and
                            names(source, self.hosts[row[0]]) and names(target, self.hosts[row[1]])) for column in (3, 4, 5)))

    def add_rule(self, field: str, value: float, a: Who, b: Who) -> None:
        for who in (a, b):
            if isinstance(who, str) and who not in (*ZONES, *(h.zone for h in self.hosts)):
                raise LabError(f"the lab has no zone '{who}'")
        # The same rule again replaces the earlier one, so that the list stays short.
        self.rules = [rule for rule in self.rules if (rule[0], *rule[2:]) != (field, a, b)]
        self.rules.append((field, float(value), a, b))
        self.configure()

    def route(self, one: Host, other: Host) -> Route:
        route = Route()
        for field, value, a, b in self.rules:
            spares_zone = field == "rtt_ms" and one.zone == other.zone and not isinstance(a, Host) and not isinstance(b, Host)
            if not spares_zone and ((names(a, one) and names(b, other)) or (names(a, other) and names(b, one))):
                setattr(route, field, value)
        return route

    def connect(self, host: Host, is_plugged: bool) -> None:
        with self.lock:
            (self.plugged.add if is_plugged else self.plugged.discard)(host)
            if self.wire is None:
                self.switch.sh(f"ip link set {host.port} {'master br0' if is_plugged else 'nomaster'}")
            else:
                self.configure()

    def start_wire(self) -> None:
        if not self.wire_program.exists():
            raise Lacks(f"{self.wire_program} is missing; build it with: ninja -C BUILD tests/hosts/wire")
        self.wire = subprocess.Popen(self.switch.words(self.wire_program), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                     text=True, start_new_session=True)
        self.tell()
        self.switch.sh("ip link del br0")

    def tell(self, *commands: str) -> list[str]:
        with self.lock:
            assert self.wire is not None and self.wire.stdin is not None and self.wire.stdout is not None
            self.wire.stdin.write("".join(f"{command}\n" for command in (*commands, "sync")))
            self.wire.stdin.flush()
            answer = []
            while (line := self.wire.stdout.readline()) != "done\n":
                if not line:
                    raise LabError(f"{self.wire_program} has ended; its message is above")
                answer.append(line)
            return answer

    def configure(self) -> None:
        """Brings the switch and the hosts in line with the rules."""
        with self.lock:
            if self.wire is None:
                self.start_wire()
            routes = {(a, b): self.route(a, b) for a in self.hosts for b in self.hosts if a is not b}
            commands = [f"path {a.number} {b.number} {r.rtt_ms * 5e5} {r.loss_percent / 100} {r.mtu} {1 - r.blocks_udp}"
                        for (a, b), r in routes.items()]
            for host in self.hosts:
                mbit_per_s, queue_ms = self.links.get(host, (0, 0))
                commands += [f"link {host.number} {mbit_per_s * 1e6} {queue_ms * 1e6}",
                             f"port {host.number} {host.port if host in self.plugged else '-'}"]
            self.tell(*commands)
            for host in self.plugged:
                self.tune(host, [r for (a, _), r in routes.items() if a is host])

    def tune(self, host: Host, routes: list[Route]) -> None:
        """Loss and queues apply to single packets, so senders must then cut up their GSO batches. TCP is Linux's usual
        cubic, whatever this machine prefers."""
        is_by_packet = self.links or any(0 < r.loss_percent < 100 for r in routes) or not CARRIES_BATCHES
        mtu = min((int(r.mtu) for r in routes if r.mtu and r.clamps_tcp), default=0)
        script = (f"ip link set e0 gso_max_segs {1 if is_by_packet else 65535}; "
                  f"ip route change 10.77.0.0/24 dev e0 congctl cubic advmss {mtu and mtu - IP_AND_TCP_HEADERS} # {host.port}")
        if self.tuned.get(host) != script:
            host.sh(script)
            self.tuned[host] = script
