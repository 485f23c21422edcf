# SPDX-License-Identifier: Apache-2.0
"""--dir names a cluster for every command, and never leads to another cluster."""

from cluster import OK, USAGE, Case, Cluster, Machines, run


class DirOption(Case):
    def back_up_and_restore(self, folder, file, env):
        def avocado(*words):
            return run("avocado", *words, "--dir", folder, env=env)

        self.expect(avocado("put", "key", "saved"), OK)
        self.expect(avocado("backup", file), OK)
        self.expect(avocado("del", "key"), OK)
        self.expect(avocado("backup", "--verify", file), OK)
        self.expect(avocado("restore", file), OK)
        self.expect(run("avocado", "--dir", folder, "get", "key", env=env), OK, "saved")
        self.expect(run("avocado", "--dir", folder, "status", env=env), OK)

    def test_folders_of_up_and_init(self):
        with Cluster(nodes=1) as local, Machines("--rf", 1) as m:
            self.back_up_and_restore(local.dir, m.base / "local.backup", {})
            self.expect(local.avocado("put", "key", "untouched"), OK)
            other = {"AVOCADO_CLUSTER": str(local.yaml)}

            self.expect(m.start_cas(), OK)
            self.expect(m.join(1), OK)
            for words in (["del", "key"], ["backup", m.base / "none"]):
                self.expect(run("avocado", *words, "--dir", m.cas, env=other), USAGE, f"avocado login --dir {m.cas}")
                self.expect(local.avocado(*words, "--dir", m.cas), USAGE, "not a client of the cluster")
                self.expect(run("avocado", *words, "--dir", m.base / "typo", env=other), USAGE, "no cluster in")
                self.expect(run("avocado", *words, "--dir", "", env=other), USAGE, "empty")

            # The keys are in the folder, and the client is elsewhere.
            self.expect(m.owner("login", "--out", m.yaml), OK)
            self.back_up_and_restore(m.cas, m.base / "first.backup", {"AVOCADO_CLUSTER": str(m.yaml)})
            self.expect(m.owner("login"), OK)
            self.back_up_and_restore(m.cas, m.base / "second.backup", other)
            self.expect(local.avocado("get", "key"), OK, "untouched")

    def test_it_is_refused_where_it_would_have_no_effect(self):
        self.expect(run("avocado", "measure", "file", "--dir", "."), USAGE, "omit --dir")
