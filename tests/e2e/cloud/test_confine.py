# SPDX-License-Identifier: Apache-2.0
"""The guest's parsers of the host's bytes under avocado-confine, without a guest. They must work there, and reach no more."""

import contextlib
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from clouds import Dhcp, Instance, Metadata
from cluster import BUILD, HANG_S, OK, ROOT, Case
from data_disks import format_as_0_5
from guests import ip, own_network

CONFINE, SCRIPTS = BUILD / "avocado-confine", ROOT / "packaging/guest/root"
# Prints the names of the calls that a filter lets through, whatever the kernel then answers.
PROBE = """
import ctypes, errno, fcntl, os, socket
libc = ctypes.CDLL(None, use_errno=True)
def call(function, *arguments):
    if function(*arguments) < 0:
        raise OSError(ctypes.get_errno(), "")
calls = {"tcp": lambda: socket.socket(), "netlink": lambda: socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM),
         "unshare": lambda: call(libc.unshare, 0), "splice": lambda: os.splice(-1, -1, 1), "SG_IO": lambda: fcntl.ioctl(1, 0x2285),
         "packet_ring": lambda: call(libc.setsockopt, -1, 263, 5, None, 0), "mount": lambda: call(libc.umount2, b"", 0)}
for name, attempt in calls.items():
    try:
        attempt()
    except OSError as error:
        if error.errno in (errno.ENOSYS, errno.EPERM, errno.EAFNOSUPPORT):
            continue
    print(name)
"""
# The image's /bin and /guest, for the scripts of DHCP.
GUEST = r"""
mount -t tmpfs -o mode=755 none "$1" && cd "$1"
mkdir bin dev old proc run usr
mount --rbind /usr usr && ln -s usr/lib usr/lib64 . && mount -t proc none proc && mknod -m 666 dev/null c 1 3
mount --bind "$2" run
cp -r "$3" guest && cp "$4"/avocado-{confine,lease} "$(command -v busybox)" "$(command -v setpriv)" bin && chmod -R a+rX bin guest
for name in cat ip mv udhcpc; do ln -s busybox bin/$name; done
pivot_root . old && PATH=/bin exec /guest/dhcp
"""


def confined(name, *command):
    return subprocess.run([CONFINE, name, *command], capture_output=True, timeout=HANG_S)


def statuses_below(pid):
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        with contextlib.suppress(OSError):  # It has ended.
            yield Path(f"/proc/{child}/status").read_text()
            yield from statuses_below(child)


@unittest.skipUnless(os.geteuid() == 0 and shutil.which("busybox") and shutil.which("curl"), "needs root, busybox and curl")
class Confine(Case):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_each_filter_passes_only_its_calls(self):
        usual = {"tcp", "SG_IO", "packet_ring", "mount"}
        for name, calls in (("files", set()), ("dhcp", set()), ("network", {"tcp"}), ("role", usual), ("supervisor", usual | {"unshare"})):
            self.assertEqual(set(self.expect(confined(name, sys.executable, "-I", "-c", PROBE), OK).stdout.decode().split()), calls, name)

    def test_user_data_is_fetched(self):
        mock = Metadata(("127.0.0.1", 0), {"127.0.0.1": Instance("aws", b"node=1\n")})
        self.addCleanup(mock.close)
        done = confined("network", shutil.which("busybox"), "sh", SCRIPTS / "metadata", "aws", f"localhost:{mock.server_address[1]}")
        self.assertEqual(self.expect(done, OK).stdout, b"node=1\n")

    @unittest.skipUnless((BUILD / "avocado-disk").exists(), "scripts/packages guest installs what it needs")
    def test_a_disk_of_0_5_is_recognized_checked_and_converted(self):
        with open(disk := self.dir / "disk", "wb") as file:
            file.truncate(32 << 20)
        format_as_0_5(disk)
        self.assertIn(b"LABEL=avocado-data", confined("files", shutil.which("blkid"), "--probe", "--output", "export", disk).stdout)
        self.expect(confined("files", shutil.which("e2fsck"), "-f", "-y", disk), OK)
        self.expect(confined("files", BUILD / "avocado-disk", "convert", disk), OK)

    def test_a_lease_is_applied_and_its_parsers_are_confined(self):
        router, run = socket.inet_aton("10.78.0.1"), self.dir / "run"
        options = {1: b"\xff" * 4, 3: router, 6: socket.inet_aton("224.0.0.1") + router, 26: struct.pack("!H", 1460),
                   12: b"$(touch /run/x)", 15: b"x\naddress=10.0.0.9"}
        for folder in run, self.dir / "root":
            folder.mkdir()
        self.enterContext(own_network())
        ip("link add eth0 address 52:54:00:00:00:01 type veth peer name site", "link set eth0 up", "link set site up",
           "address add 10.78.0.1/24 dev site")
        self.addCleanup(Dhcp("site", "10.78.0.1", {"52:54:00:00:00:01": ("10.78.0.11", options)}).close)
        guest = subprocess.Popen(["unshare", "--mount", "bash", "-ec", GUEST, "-", self.dir / "root", run, SCRIPTS, BUILD], process_group=0)
        self.addCleanup(guest.wait)
        self.addCleanup(os.killpg, guest.pid, signal.SIGKILL)
        self.eventually("it has an address", (run / "address").exists)
        self.assertEqual({file.name: file.read_text() for file in run.iterdir() if file.suffix != ".new"},
                         {"address": "10.78.0.11\n", "resolv.conf": "nameserver 10.78.0.1\n"})
        self.assertRegex(subprocess.getoutput("ip address show eth0; ip route"), r"(?s)mtu 1460.*10.78.0.11/32.*default via 10.78.0.1")
        processes = {status.split()[1]: status for status in statuses_below(guest.pid)}
        for name in "udhcpc", "avocado-lease":
            self.assertRegex(processes[name], r"(?s)Uid:\t6553.*CapPrm:\t0+(2400)?\n.*NoNewPrivs:\t1\nSeccomp:\t2")
