# SPDX-License-Identifier: Apache-2.0
"""The Debian packages in a new system under a real systemd, as docs/start/install.md describes them."""

import re
import shutil

from released import ReleaseCase, must, need, need_namespaces, released
from system import System

PACKAGES = ["libavocado0", "libavocado-dev", "avocado", "avocado-server", "python3-avocado-kv"]
CAS = "127.0.0.1:7000"
CLIENT = "avocado --timeout 60 --cluster /srv/client.yaml"
KEYS = "sha256sum /var/lib/avocado-cas/owner.key /var/lib/avocado-cas/cas/seal.key /var/lib/avocado/machine.key"
REPLICA = "$(cut -d' ' -f1 /var/lib/avocado/run/node-*.pid)"


class Installed(ReleaseCase):
    def test_from_installation_to_removal(self):
        need_namespaces()
        need("systemd-nspawn")
        self.system = System(self.dir / "root")
        self.sh = self.system.sh
        for name in PACKAGES:
            shutil.copy(released(f"{name}_*.deb"), self.system.root / "opt")
        self.sh("""apt-get -o Acquire::Retries=3 -qq update
                   apt-get -o Acquire::Retries=3 -o Dpkg::Options::=--force-unsafe-io -qq --no-install-recommends \\
                       install systemd logrotate gcc libc6-dev pkgconf redis-tools /opt/*.deb
                   chown avocado: /srv""")
        with self.system.booted(self.eventually):
            self.use_the_unit_of_a_host()
            self.found()
            self.use_the_libraries()
            self.use_the_gateway()
            self.survive_a_kill()
            self.use_the_unit_of_the_las()
            keys = self.sh(KEYS)
            self.upgrade()
            self.sh(f"dpkg --purge {' '.join(PACKAGES)}; test -s /var/lib/avocado-cas/cas/cas.db")
            self.assertEqual(self.sh(KEYS), keys)
            self.assertNotIn("running", self.sh("systemctl list-units --no-legend 'avocado*'"))

    def unit(self, name, what):
        return self.sh(f"systemctl show --value --property={what} avocado-{name}").strip()

    def await_vote(self):
        self.eventually("the unit is active", lambda: self.unit("node", "ActiveState") == "active")
        self.eventually("the cluster is whole", lambda: "\nwhole" in self.sh(f"{CLIENT} status || true", "avocado"))
        self.assertEqual(self.sh(f"{CLIENT} get greeting", "avocado"), "hello")
        printed = self.sh("avocado gateway --dir /var/lib/avocado-cas --ca-out /root/ca.crt")
        url = re.search(r"rediss://\S+:6400", printed)[0]  # The unit is node 1.
        self.assertEqual(self.sh(f"redis-cli -u {url} --cacert /root/ca.crt get greeting"), "hello\n")

    def use_the_unit_of_a_host(self):
        """One machine of docs/operate/confidential.md by its unit, and two by hand. Debian has no Gramine."""
        printed = self.sh("""mkdir /opt/owner; cd /opt/owner; avocado attest found sw
            (cd /usr/bin; sha256sum avocadod avocado-cas avocado-gateway avocado-backup) | sed s/^/software:/ >list.txt
            cp -r sw/platform /opt/platform; chown -R avocado-host: /opt/platform
            avocado owner init --accept list.txt --software sw/root/root_ca.pem --host-memory 32M \\
                --machines 127.0.1.1,127.0.1.2,127.0.1.3""")
        words = re.search(r"avocado host (\S+ --owner \S+)", printed)[1]
        self.sh(f"""echo HOST_OPTIONS={words} --evidence software:/opt/platform --address 127.0.1.1 >>/etc/avocado/avocado.conf
                    systemctl start --no-block avocado-host""")
        self.eventually("the unit says why it waits", lambda: "owner bootstrap" in self.unit("host", "StatusText"))
        self.sh(f"""cd /opt/owner
            for n in 2 3; do avocado host {words} --evidence software:$PWD/sw/platform --address 127.0.1.$n --dir $n; done
            avocado owner bootstrap; avocado put greeting hello
            timeout 120 systemctl start avocado-host""")
        before = self.unit("host", "InvocationID")
        self.sh("cd /opt/owner; avocado restart")
        self.assertEqual(self.unit("host", "InvocationID"), before, "the owner's restart stays within the unit")
        self.sh("timeout 120 systemctl restart avocado-host")
        self.assertEqual(self.sh("cd /opt/owner; avocado get greeting"), "hello")
        self.sh("cd /opt/owner; systemctl stop avocado-host; for n in 2 3; do avocado down --accept-data-loss --dir $n; done")
        self.assertEqual(self.unit("host", "Result"), "success")

    def found(self):
        """The CAS and one node by their units, and two nodes by the commands of docs/operate/deploy.md."""
        self.assertEqual(self.unit("node", "UnitFileState"), "disabled")
        self.sh("! systemctl start avocado-cas; systemctl stop avocado-cas")
        self.eventually("a unit says what it lacks", lambda: "set it to HOST:PORT" in self.sh("journalctl"))
        self.sh(f"""systemd-analyze verify --man=no /lib/systemd/system/avocado-*.service
                    echo CAS={CAS} >>/etc/avocado/avocado.conf
                    echo CAS_OPTIONS=--gateways --gateway-port 6400 >>/etc/avocado/avocado.conf
                    timeout 120 systemctl enable --now avocado-cas
                    install -m 600 /var/lib/avocado-cas/invite /etc/avocado/invite
                    install -m 600 -o avocado /var/lib/avocado-cas/invite /srv/invite
                    systemctl enable --now --no-block avocado-node""")
        self.eventually("the node says why it waits", lambda: "have still to" in self.unit("node", "StatusText"))
        self.assertEqual(self.unit("node", "ActiveState"), "activating")
        self.sh(f"""cd /srv
                    avocado join {CAS} --invite invite --dir b
                    avocado join {CAS} --invite invite --dir c""", "avocado")
        self.sh(f"""cd /srv
                    avocado login {CAS} --invite {self.invite_for("app")} --out client.yaml
                    {CLIENT} put greeting hello
                    test ! -r /var/lib/avocado-cas/owner.key""", "avocado")
        self.await_vote()
        self.sh("rm /etc/avocado/invite; logrotate --debug /etc/logrotate.d/avocado")
        self.assertIn("avocadod: SOFTWARE, NOT PROTECTED", self.sh("journalctl --priority=4..4 --unit=avocado-node"))
        self.assertIn("--dir /var/lib/avocado-cas", self.sh("avocado status 2>&1 || true", "avocado"))
        self.assertNotIn(self.sh("cat /var/lib/avocado-cas/gateway.password"), self.sh("journalctl"))
        self.assertNotIn("avocado1-", self.sh("journalctl"), "no invite is logged")
        self.sh("""python3 -c 'from urllib.request import urlopen; urlopen("http://127.0.0.1:9473/metrics")'""")

    def invite_for(self, name):
        return self.sh(f"avocado client add {name} --all --dir /var/lib/avocado-cas | grep -o 'avocado1-[0-9a-f-]*'").strip()

    def use_the_libraries(self):
        self.sh("""cd /srv
                   cc /usr/share/doc/libavocado-dev/examples/hello.c $(pkg-config --cflags --libs libavocado)
                   ./a.out client.yaml
                   python3 -c 'import avocado_kv; avocado_kv.Client("client.yaml").put("greeting", "hello")'""",
                "avocado")

    def use_the_gateway(self):
        invite = self.invite_for("sidecar")
        self.sh(f"cd /var/lib/avocado-gateway; avocado login {CAS} --invite {invite}", "avocado-gateway")
        self.sh("timeout 120 systemctl start avocado-gateway")
        self.eventually("Redis clients are served",
                        lambda: "hello" in self.sh("redis-cli get greeting", "avocado-gateway"))

    def survive_a_kill(self):
        self.sh("systemctl kill --signal=KILL avocado-node")
        self.eventually("the unit starts again", lambda: self.unit("node", "NRestarts") != "0")
        self.await_vote()

    def use_the_unit_of_the_las(self):
        self.sh("""cd /etc/avocado
                   cp -r /var/lib/avocado-cas/ca/ca.crt /var/lib/avocado-cas/sw/platform .
                   echo LAS_OPTIONS=--evidence software:/etc/avocado/platform >>avocado.conf
                   echo NODE_OPTIONS=--las /run/avocado-las/las.sock --io ring >>avocado.conf
                   timeout 120 systemctl start avocado-las
                   timeout 120 systemctl restart avocado-node""")
        self.await_vote()
        self.assertIn("by LAS 'las.fresh'", self.sh("avocado policy audit --dir /var/lib/avocado-cas", "avocado-cas"))

    def make_newer_package(self):
        """Its replica and gateway have other hashes, which is all that a policy sees of a release."""
        tree = self.dir / "newer"
        must("dpkg-deb", "--raw-extract", released("avocado-server_*.deb"), tree)
        for name in "avocadod", "avocado-gateway":
            with open(tree / "usr/bin" / name, "ab") as program:
                program.write(b"newer")
        control = tree / "DEBIAN/control"
        control.write_text(re.sub(r"(?m)^Version: .*", r"\g<0>+1", control.read_text()))
        must("dpkg-deb", "-Znone", "--build", tree, self.system.root / "opt/newer.deb")

    def upgrade(self):
        runs_installed = f"cmp /proc/{REPLICA}/exe /usr/bin/avocadod"
        self.make_newer_package()
        before = self.unit("node", "InvocationID")
        self.assertIn("man avocado-switch", self.sh("dpkg --install /opt/newer.deb"))
        self.assertEqual(self.unit("node", "InvocationID"), before, "an upgrade restarts nothing")
        self.sh("timeout 120 systemctl restart avocado-node")
        self.await_vote()
        self.assertFalse(self.system.succeeds(runs_installed), "it keeps the programs that the policy admits")

        self.sh("avocado upgrade --dir /var/lib/avocado-cas --to /usr/bin --no-wait", "avocado-cas")
        self.sh("avocado-switch new")
        self.sh("avocado upgrade --dir /var/lib/avocado-cas --to /usr/lib/avocado/current", "avocado-cas")
        self.await_vote()
        self.sh(runs_installed)
        self.assertEqual(self.unit("cas", "ActiveState"), "active")
        self.sh("timeout 120 systemctl restart avocado-node")
        self.await_vote()
        self.sh(runs_installed)
        self.assertIn("man avocado-switch", self.sh("avocado-switch back"))
