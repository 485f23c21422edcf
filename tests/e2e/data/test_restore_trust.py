# SPDX-License-Identifier: Apache-2.0
"""Whose backups a restore believes (BAK-21)."""

import shutil
import tempfile
from pathlib import Path

from cluster import OK, REFUSED, USAGE, Cluster, ClusterCase, run
from test_backup import content


class Signers(ClusterCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(dir=self.cluster.base))
        self.keys = ("--key", self.cluster.dir / "recovery.key")
        self.ca = ("--ca", self.cluster.dir / "ca/ca.crt")
        self.expect(self.cluster.avocado("del", "--prefix", "", "--yes"), OK)

    def owner(self, *words):
        self.expect(run("avocado", "client", *words, "--dir", self.cluster.dir), OK)

    def add(self, name, *rights):
        yaml = Path(tempfile.mkdtemp(dir=self.cluster.base)) / "client.yaml"
        self.owner("add", name, *rights, "--out", yaml)
        return yaml

    def back_up(self, client, name, *options):
        self.expect(run("avocado", "--cluster", client, "backup", self.folder / name, "--to", self.cluster.dir / "recovery.pub", *options), OK)
        return self.folder / name

    def test_a_revoked_key_stays_refused_when_its_name_returns(self):
        c, web, restorer = self.cluster, self.add("web", "--prefix", "web:"), self.add("restorer", "--all")
        self.expect(c.avocado("put", "web:a", "1"), OK)
        file = self.back_up(web, "web.backup", "--prefix", "web:")
        restore = ("avocado", "--cluster", restorer, "restore", file, *self.keys)
        self.expect(run(*restore), OK)
        self.expect(c.avocado("del", "web:a"), OK)
        self.owner("revoke", "web")
        for words in (["restore", file], ["restore", file, *self.ca], ["backup", "--verify", file],
                      ["backup", self.folder / "next", "--since", file]):
            self.expect(c.avocado(*words), REFUSED, "has been revoked")
        web = self.add("web", "--prefix", "web:")
        self.expect(run(*restore), REFUSED, "has been revoked", "--any-signer")
        self.expect(c.avocado("restore", self.folder, "--any-signer"), USAGE, "name one backup")
        self.assertEqual(content(c), {})
        self.expect(run(*restore, *self.ca, "--any-signer"), OK, "1 records written")
        self.expect(c.avocado("restore", self.back_up(web, "new.backup", "--prefix", "web:")), OK)

    def test_rights_that_were_granted_after_the_login_count(self):
        shop = self.add("shop", "--prefix", "shop:")
        self.owner("grant", "shop", "--all")
        self.expect(self.cluster.avocado("put", "other", "1"), OK)
        self.expect(self.cluster.avocado("restore", self.back_up(shop, "all.backup")), OK, "client shop")

    def test_a_shared_folder_gives_the_backup_of_this_cluster(self):
        c = self.cluster
        self.expect(c.avocado("put", "cart:1", "ours"), OK)
        self.back_up(c.yaml, "production.backup")
        with Cluster(nodes=1) as staging:
            self.expect(staging.avocado("put", "cart:2", "theirs"), OK)
            for number in range(4):
                self.back_up(staging.yaml, f"staging{number}.backup")
            rewind = ("restore", self.folder, "--prefix", "cart:", "--to", "now", "--yes")
            self.expect(c.avocado(*rewind), OK, "passed over staging3.backup")
            self.assertEqual(content(c), {b"cart:1": b"ours"})
            self.expect(c.avocado(*rewind, "--ca", staging.dir / "ca/ca.crt"), OK)
            self.assertEqual(content(c), {b"cart:2": b"theirs"})

    def test_an_outdated_key_does_not_select_an_older_backup(self):
        with Cluster(nodes=1) as c:
            older, newer = (self.folder / f"avocado-11111111-0-2099010{day}T000000Z.backup" for day in (1, 2))
            saved = shutil.copy(c.dir / "recovery.key", c.base / "saved.key")
            self.expect(c.avocado("put", "k", "older"), OK)
            self.expect(c.avocado("backup", older), OK)
            self.expect(run("avocado", "rotate", "recovery", "--dir", c.dir), OK)
            self.expect(c.avocado("put", "k", "newer"), OK)
            self.expect(c.avocado("backup", newer), OK)
            self.expect(c.avocado("put", "k", "present"), OK)
            restore = ("restore", "--existing", "replace")
            for words in [], ["--prefix", "k", "--to", "now", "--yes"]:
                self.expect(c.avocado(*restore, self.folder, "--key", saved, *words), REFUSED, newer.name, "--key", older.name)
            self.assertEqual(content(c), {b"k": b"present"})
            for words, value in ((older, "--key", saved), b"older"), ((self.folder,), b"newer"):
                self.expect(c.avocado(*restore, *words), OK)
                self.assertEqual(content(c), {b"k": value})
