# SPDX-License-Identifier: Apache-2.0
"""The five commands of docs/operate/deploy.md, on three machines."""

import json
import re
import shlex
import shutil

from cluster import OK, ROOT, UNAVAILABLE
from hosts import HOSTS, HostsCase

RECIPE = (ROOT / "docs/operate/deploy.md").read_text().split("```")[1].replace(".example", ".test")


@HOSTS
class Gateways(HostsCase):
    def follow_recipe(self, machines=3):
        """Returns what the commands have printed."""
        _, a, b, c, *_ = self.machines(machines)
        self.names(a=a.ip, b=b.ip)
        self.typed, said = {a: [], b: [], c: []}, ""
        lines = re.findall(r"(?m)^([abc])\$  avocado ([^#\n]*)", RECIPE)
        self.assertEqual(len(lines), 5)
        for name, line in lines:
            host, words = {"a": a, "b": b, "c": c}[name], shlex.split(line)
            if "invite" in words:
                host.output("tee", "invite", stdin=a.sh("cat cas-data/invite").encode())
            said += self.expect(host.avocado(*words), OK).stdout.decode()
            self.typed[host].append(words)
        self.url, ca = re.search(r"URL: (\S+)\nCA:  (.*)", said).groups()
        shutil.copy(ca, self.owner.dir / "redis-ca.crt")
        return said

    def redis(self, host, *words, commands=""):
        url = self.url.replace(self.hosts[1].ip, host.ip)
        return self.owner.run("redis-cli", "-u", url, "--cacert", "redis-ca.crt", *words,
                              stdin=commands.encode()).stdout.decode().split()

    def test_five_commands_end_with_a_url(self):
        said = self.follow_recipe()
        _, a, b, c = self.hosts
        for n, h in enumerate((a, b, c), 1):
            self.assertEqual(self.redis(h, "incr", "n"), [str(n)])
        self.expect(b.avocado("status"), OK, "gateways: 3 of 3 serve")
        self.assertRegex(said, r"Copy \S+/cas-data/recovery.key to another place")
        self.assertEqual(said.count("also a member of the CAS"), 2)
        self.eventually("a backup", lambda: list(a.dir.glob("cas-data/backups/*.backup")))

        for words in self.typed[b]:  # `down` stops the member too, and `join` brings it back.
            self.expect(b.avocado("down"), OK)
            self.assertEqual(b.pids("avocado-cas", "avocadod"), [])
            self.expect(b.avocado(*words), OK)
        self.eventually("three members", lambda: json.loads(
            a.avocado("quorum", "--dir", "cas-data", "--json").stdout).get("cas_voters_live") == 3)

    def test_acknowledged_writes_survive_a_power_cut_and_the_loss_of_the_first_machine(self):
        self.follow_recipe()
        _, a, b, c = self.hosts
        self.assertEqual(self.redis(a, commands="".join(f"set k{i} v{i}\n" for i in range(300))), ["OK"] * 300)
        self.at_once(lambda h: h.power_off(), [a, b, c])
        shutil.rmtree(a.dir / "cas-data")
        shutil.rmtree(a.dir / "avocado-data")
        for h in b, c:
            h.boot()
        for done in self.at_once(lambda h: h.avocado(*self.typed[h][0]), [b, c]):
            self.expect(done, OK)
        self.eventually("a gateway serves", lambda: self.redis(b, "ping") == ["PONG"])
        self.assertEqual(self.redis(b, "mget", *(f"k{i}" for i in range(300))), [f"v{i}" for i in range(300)])

    def test_a_join_fails_if_its_member_of_the_cas_cannot_start(self):
        _, a, b, c = self.machines(3)
        self.init()
        with b.socket() as other_program:
            other_program.bind(("0.0.0.0", 7000))
            other_program.listen()
            self.expect(b.avocado("join", self.cas, "--invite", self.invite), UNAVAILABLE, "no member of the CAS")
        for h in a, c:
            self.expect(self.join(h), OK)
        self.login(a)
        self.eventually("its node votes all the same", lambda: a.avocado("status").returncode == OK)

    def test_the_others_take_backups_and_a_new_machine_after_the_first_is_lost(self):
        """The user has only the files that `init` has named, and follows docs/operate/operations.md."""
        said = self.follow_recipe(4)
        owner, a, b, c, d = self.hosts
        self.assertEqual(self.redis(a, "set", "k", "v"), ["OK"])
        self.eventually("a backup", lambda: list(a.dir.glob("cas-data/backups/*.backup")))
        for name in re.findall(r"\w+\.(?:key|crt)", re.search("Copy .*", said)[0]):
            shutil.copy(next(a.dir.glob(f"cas-data/**/{name}")), owner.dir)
        a.power_off()
        shutil.rmtree(a.dir)

        def backups():
            return [path for h in (b, c) for path in h.dir.glob("avocado-data/cas-member/backups/*.backup")]

        self.eventually("the others serve", lambda: self.redis(b, "get", "k") == ["v"])
        self.eventually("one of them takes a backup", backups, 150)
        shutil.copy(backups()[0], owner.dir / "b.backup")
        self.expect(owner.avocado("backup", "--verify", "b.backup", "--key", "recovery.key", "--ca", "ca.crt"), OK)

        b.output("sh", "-c", "umask 077; cat >avocado-data/cas-member/owner.key", stdin=(owner.dir / "owner.key").read_bytes())
        heading = "When the machine of `init` is lost"
        page = (ROOT / "docs/operate/operations.md").read_text().split(f"### {heading}")[1]
        for name, line in re.findall(r"(?m)^([bd])\$  ([^#\n]*)", page.split("```")[1].replace(".example", ".test")):
            if name == "d":
                for invite in "invite", "cas-invite":
                    d.output("tee", invite, stdin=b.sh(f"cat avocado-data/cas-member/{invite}").encode())
            self.expect((b if name == "b" else d).run("sh", "-c", ("cd avocado-data/cas-member; " if name == "b" else "") + line), OK)

        def is_whole():
            health = json.loads(b.avocado("quorum", "--dir", "avocado-data/cas-member", "--json").stdout)
            return (health.get("state"), health.get("cas_voters_live"), len(health.get("cas_members", ()))) == ("whole", 3, 3)

        self.eventually("three nodes and three members", is_whole)
        b.power_off()
        self.eventually("the new machine serves", lambda: self.redis(d, "get", "k") == ["v"])
