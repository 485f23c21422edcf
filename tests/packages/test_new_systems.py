# SPDX-License-Identifier: Apache-2.0
"""The README's example on new Debian systems, which get nothing of Avocado but the files of a release."""

import re
import shutil

from cluster import ROOT
from released import ReleaseCase, must, need_namespaces, released
from system import System

PACKAGES = ["avocado", "avocado-server", "libavocado0", "libavocado-dev", "python3-avocado-kv"]
PYTHON_EXAMPLE = """python3 -c 'import sys, avocado_kv
print(avocado_kv.Client("avocado-data/client.yaml").get("greeting"), "from", avocado_kv.__file__)'"""


def readme_example():
    """Returns the commands that use the cluster, with the installed program in place of the one in build/."""
    block = re.search(r"(?s)```sh\n(.*?)```", (ROOT / "README.md").read_text())[1]
    return "\n".join(line.replace("build/avocado", "avocado") for line in block.splitlines() if not line.startswith("./scripts/"))


class NewSystems(ReleaseCase):
    def install(self, suite, packages):
        need_namespaces()
        self.system = System(self.dir / "root", suite)
        for name in packages:
            shutil.copy(released(f"{name}_*.deb"), self.system.root / "opt")
        shutil.copy(released("*.whl"), self.system.root / "opt")
        self.system.sh("""apt-get -o Acquire::Retries=3 -qq update
                          apt-get -o Acquire::Retries=3 -o Dpkg::Options::=--force-unsafe-io -qq --no-install-recommends \\
                              install gcc libc6-dev pkgconf redis-tools /opt/*.deb
                          useradd --create-home newcomer""")

    def run_as_newcomer(self, script):
        """The script has a network of its own, and its processes end with it. Bash stays to the end, to reap them."""
        enter = 'ip link set lo up; mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; exec chroot "$0" "$@"'
        return must("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "sh", "-ec", enter, self.system.root,
                    "setpriv", "--reuid=newcomer", "--regid=newcomer", "--init-groups", "--reset-env",
                    "bash", "-ec", f"cd\n{script}\nexit")

    def use(self):
        self.assertRegex(self.run_as_newcomer(f"avocado up\n{readme_example()}"), r"(?ms)^OK$.*^send mail$.*^hello$")
        printed = self.run_as_newcomer(f"""avocado up
            example=/usr/share/doc/libavocado-dev/examples/hello.c
            cc -o shared $example $(pkg-config --cflags --libs libavocado)
            cc -o static $example -l:libavocado.a $(pkg-config --libs openssl libcyaml yaml-0.1)
            for program in shared static; do echo "$program: $(./$program avocado-data/client.yaml)"; done
            avocado put greeting 'hello, world'
            {PYTHON_EXAMPLE}
            python3 -m zipfile --extract /opt/*.whl wheel
            PYTHONPATH=wheel {PYTHON_EXAMPLE}
            avocado down""")
        for wanted in "shared: hello, world", "static: hello, world", "world' from /usr/lib/", "world' from /home/newcomer/wheel/":
            self.assertIn(wanted, printed)

    def test_debian_12(self):
        self.install("bookworm", [*PACKAGES, "avocado-dpdk"])
        self.use()

    def test_debian_13(self):
        self.install("trixie", PACKAGES)  # It has another version of DPDK.
        self.use()
