# SPDX-License-Identifier: Apache-2.0
"""Boots the jump host's user data with the real cloud-init and systemd, in a container that has only its own loopback.

The system is Debian, where the clouds run Ubuntu. cloud-init reads the data from a file, and asks no metadata service."""

import json
import sys

from cloud_pages import make_release
from cluster import OK, ROOT, run
from released import ReleaseCase, must, need, need_namespaces
from system import System

sys.path.append(str(ROOT / "tests/e2e/cloud"))
import tofu  # noqa: E402

CLOUD_CONFIG = "datasource_list: [NoCloud]\nnetwork: {config: disabled}\nlocale: false\n"
NODE = "10.77.0.11"
SSH = "ssh -F none -i /root/key -oBatchMode=yes -oUserKnownHostsFile=/root/known_hosts"
# Sends a datagram through ssh and the relay to a socket at a node's address, and prints what arrives in each direction.
ROUND_TRIP = f"""python3 - <<'END'
import socket, struct, subprocess
node = socket.socket(type=socket.SOCK_DGRAM)
node.bind(("{NODE}", 7101))
node.settimeout(10)
ssh = subprocess.Popen("{SSH} -W 127.0.0.1:7100 nobody@127.0.0.1".split(), stdin=subprocess.PIPE, stdout=subprocess.PIPE)
ssh.stdin.write(struct.pack("!I4sHH", 1, socket.inet_aton("{NODE}"), 7101, 4) + b"ping")
ssh.stdin.flush()
request, source = node.recvfrom(100)
node.sendto(b"pong", source)
print(request.decode(), ssh.stdout.read(16)[12:].decode())
ssh.kill()
END"""


class JumpHost(ReleaseCase):
    def plan(self, key):
        """Returns the jump host's user data, and the host key that the owner's commands expect."""
        measurements = make_release(self.dir / "release")
        tofu.pack_modules(self.dir / "release/avocado-1-terraform.tar.gz")
        self.expect(run("avocado", "owner", "init", "--cloud", "google", "--region", "us-central1", "--project", "project",
                        "--accept", measurements, "--jump-host", key, "--dir", self.dir / "owner", "--tofu-dir", self.dir / "tofu"), OK)
        planned = json.loads(tofu.plan(self.dir / "tofu", "google").text)
        host, = (change for change in planned["resource_changes"] if change["address"].endswith("google_compute_instance.jump[0]"))
        return tofu.user_data_of(host["change"]["after"]), planned["output_changes"]["avocado"]["after"]["jump_host"]["host_key"]

    def carries_udp(self, system):
        system.sh(f"ip address replace {NODE}/32 dev lo")
        self.eventually("the relay listens", lambda: system.sh("ss -Hltn src 127.0.0.1:7100"))
        self.assertEqual(system.sh(ROUND_TRIP), "ping pong\n")

    def test_it_serves_after_its_first_boot_a_crash_and_a_reboot(self):
        need_namespaces()
        need("systemd-nspawn", "ssh-keygen")
        system = System(self.dir / "root")
        system.sh("""apt-get -o Acquire::Retries=3 -qq update
                     apt-get -o Acquire::Retries=3 -o Dpkg::Options::=--force-unsafe-io -qq --no-install-recommends \\
                         install systemd dbus cloud-init openssh-server iproute2""")
        must("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", system.root / "root/key")
        user_data, host_key = self.plan(system.root / "root/key.pub")
        (system.root / "root/known_hosts").write_text(f"127.0.0.1 {host_key}\n")
        (system.root / "etc/cloud/cloud.cfg.d/99-test.cfg").write_text(CLOUD_CONFIG)
        seed = system.root / "var/lib/cloud/seed/nocloud"
        seed.mkdir(parents=True)
        (seed / "meta-data").write_text("instance-id: jump\n")
        (seed / "user-data").write_bytes(user_data)

        with system.booted(self.eventually):
            self.assertIn("done", system.sh("cloud-init status --wait"))
            self.carries_udp(system)
            self.assertIn("open failed", system.sh(f"! {SSH} nobody@127.0.0.1 true 2>&1"))
            relay = system.sh("systemctl show --value --property=MainPID avocado-udp-relay").strip()
            self.assertNotEqual(system.sh(f"stat -c %u /proc/{relay}"), "0\n")
            system.sh(f"kill -KILL {relay}")
            self.eventually("the relay has ended", lambda: not system.succeeds(f"test -e /proc/{relay}"))
            self.carries_udp(system)
        with system.booted(self.eventually):
            self.carries_udp(system)
