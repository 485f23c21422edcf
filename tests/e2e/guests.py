# SPDX-License-Identifier: Apache-2.0
"""Guests in QEMU's emulation, on a bridge in a network namespace that has no link to the outside.

A guest asks for user data at the clouds' own addresses. Here those belong to the mocks of clouds.py."""

import contextlib
import ctypes
import os
import re
import shutil
import socket
import struct
import subprocess
from pathlib import Path

from clouds import Dhcp, Instance, Metadata
from cluster import ROOT

CLONE_NEWNET = 0x40000000
ROUTER, METADATA, WIRESERVER = "10.78.0.1", "169.254.169.254", "168.63.129.16"
SMBIOS = {"aws": "type=1,manufacturer=Amazon EC2", "google": "type=1,product=Google Compute Engine",
          "azure": "type=3,asset=7783-7084-3265-9085-8269-3286-77"}
# Linux knows that model 28 does not speculate, and so omits mitigations that are very slow to emulate.
CPU = "Westmere,+rdrand,model=28"
# QEMU has no devices of Hyper-V that its firmware boots from.
CONTROLLERS = {"aws": "nvme,serial={id}", "google": "scsi-hd,bus=scsi.0"}


def tool(name, *words, **how):
    return subprocess.run([ROOT / "packaging/guest" / name, *map(str, words)], capture_output=True, **how)


def start_command(root, settings, address, evidence):
    """The command that the image's scripts would run for these settings. They print it instead, and see the new
    folder `root` as theirs."""
    shutil.copytree(ROOT / "packaging/guest/root", root / "guest")
    (root / "run").mkdir()
    subprocess.run(["busybox", "sh", root / "guest/read-settings", settings, root / "run/settings"], check=True)
    start = root / f"guest/start-{(root / 'run/settings/role').read_text()}"
    for script in (start, root / "guest/common"):
        script.write_text(re.sub(r'(?<=[ "])/(run|guest)/', r"./\1/", script.read_text()).replace("exec /bin/", "printf '%s\\n' "))
    return subprocess.run(["busybox", "sh", start], env=os.environ | {"ADDRESS": address, "EVIDENCE": evidence}, cwd=root,
                          check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()


def address_of(number):
    return f"10.78.0.{10 + number}"


@contextlib.contextmanager
def own_network():
    """This thread, and all that it starts, is in a new network namespace."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net") as outside:
        if libc.unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "a network namespace takes root")
        try:
            yield
        finally:
            if libc.setns(outside.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")


def ip(*commands):
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands).encode(), check=True)


class Site(contextlib.ExitStack):
    """The network, its services and its guests. Their files lie in `folder`."""

    def __init__(self, folder):
        super().__init__()
        self.dir, self.instances, self.leases, self.boots = folder, {}, {}, 0

    def __enter__(self):
        with contextlib.ExitStack() as undo:
            undo.push(self)
            self.enter_context(own_network())
            ip("link set lo up", "link add site address 52:54:00:00:01:00 type bridge", "link set site up",
               f"address add {ROUTER}/24 dev site", *(f"address add {a}/32 dev lo" for a in (METADATA, WIRESERVER)))
            # A guest with Google's /32 reaches its neighbours only through the router.
            for name, value in (("site/forwarding", "1"), ("site/send_redirects", "0"), ("all/send_redirects", "0")):
                Path("/proc/sys/net/ipv4/conf", name).write_text(value)
            for address in (METADATA, WIRESERVER):
                self.callback(Metadata((address, 80), self.instances).close)
            self.callback(Dhcp("site", ROUTER, self.leases).close)
            undo.pop_all()
        return self

    def consoles(self):
        """The last lines of each."""
        return "".join(f"--- {log.stem}\n" + "".join(log.read_text(errors="replace").splitlines(True)[-25:])
                       for log in sorted(self.dir.glob("guest*.log")))

    def lease(self, number, cloud):
        """Google's has a /32 and a small MTU. All have options that a guest must ignore."""
        router = socket.inet_aton(ROUTER)
        options = {1: socket.inet_aton("255.255.255.0"), 3: router, 6: router, 12: b"$(poweroff -f)",
                   15: b"x; poweroff -f", 17: b"/dev/vdb", 67: b"`poweroff -f`"}
        if cloud == "google":
            options |= {1: b"\xff" * 4, 26: struct.pack("!H", 1460)}
        return address_of(number), options

    def start(self, *words, **how):
        process = subprocess.Popen(list(map(str, words)), cwd=self.dir, **how)
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def tpm(self, name):
        """A new one. It ends with the guest."""
        (self.dir / name).mkdir()
        subprocess.run(["swtpm_setup", "--tpm2", "--tpmstate", self.dir / name, "--pcr-banks", "sha256", "--config",
                        "/dev/null"], check=True, stdout=subprocess.DEVNULL)
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(str(self.dir / name / "socket"))
            listener.listen()
            self.start("swtpm", "socket", "--tpm2", "--tpmstate", f"dir={name}", "--terminate",
                       "--ctrl", f"type=unixio,fd={listener.fileno()}", pass_fds=[listener.fileno()])
        return ["-chardev", f"socket,id=tpm,path={name}/socket", "-tpmdev", "emulator,id=tpm,chardev=tpm",
                "-device", "tpm-crb,tpmdev=tpm"]

    def uefi(self, name, secure_boot):
        (self.dir / f"{name}.vars").write_bytes(secure_boot or Path("/usr/share/OVMF/OVMF_VARS_4M.fd").read_bytes())
        code = "OVMF_CODE_4M.secboot.fd" if secure_boot else "OVMF_CODE_4M.fd"
        return ["-drive", f"if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/{code}",
                "-drive", f"if=pflash,format=raw,file={name}.vars", *self.tpm(f"{name}.tpm")]

    def boot(self, number, *disks, cloud=None, user_data=None, uefi=True, secure_boot=None, more=()):
        """The firmware boots the first disk. Only disks whose names begin with "data" can be written.
        `secure_boot` has the firmware's variables."""
        self.boots += 1
        name, mac, tap = f"guest{number}-{self.boots}", f"52:54:00:00:00:{number:02x}", f"tap{self.boots}"
        self.leases[mac] = self.lease(number, cloud)
        ip(f"tuntap add {tap} mode tap", f"link set {tap} master site up")
        words = ["qemu-system-x86_64", "-accel", "tcg", "-machine", "q35", "-cpu", CPU, "-m", "1G",
                 "-nodefaults", "-display", "none", "-no-reboot", "-serial", f"file:{name}.log", "-monitor", "stdio",
                 "-netdev", f"tap,id=net,ifname={tap},script=no,downscript=no",
                 "-device", f"virtio-net-pci,netdev=net,mac={mac},romfile=", *(self.uefi(name, secure_boot) if uefi else ()), *more]
        if cloud:
            self.instances[address_of(number)] = Instance(cloud, user_data)
            words += ["-smbios", SMBIOS[cloud], *(["-device", "virtio-scsi-pci,id=scsi"] if cloud == "google" else [])]
        for i, disk in enumerate(disks):
            access = "" if os.path.basename(disk).startswith("data") else ",readonly=on"
            device = CONTROLLERS.get(cloud, "virtio-blk-pci").format(id=i) + (",bootindex=1" if i == 0 else "")
            words += ["-drive", f"file={disk},id=d{i},if=none,format=raw{access}", "-device", f"{device},drive=d{i}"]
        (self.dir / f"{name}.log").touch()
        return Guest(self.start(*words, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0),
                     self.dir / f"{name}.log")


class Guest:
    """QEMU's monitor is on its standard input."""

    def __init__(self, qemu, log):
        self.qemu, self.log = qemu, log

    def console(self):
        return self.log.read_text(errors="replace")

    def pcrs(self):
        """As the guest read them from its TPM."""
        return {int(n): value for n, value in re.findall(r"guest: pcr(\d+) ([0-9a-f]{64})", self.console())}

    def press_power_button(self):
        self.qemu.stdin.write(b"system_powerdown\n")

    def lose_power(self):
        self.qemu.kill()
        self.qemu.wait()
