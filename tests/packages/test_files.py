# SPDX-License-Identifier: Apache-2.0
"""The files of a release, without installing them."""

import json
import re
import tomllib
from urllib.parse import unquote

from cluster import BUILD, ROOT
from released import INSTALLED, RELEASE, ReleaseCase, must, need, released


class Files(ReleaseCase):
    def test_lintian_finds_no_error(self):
        need("lintian")
        must("lintian", "--allow-root", "--fail-on=error", *[f for f in RELEASE.glob("*.deb") if "dbgsym" not in f.name])

    def test_checksums_measurements_and_sbom_name_what_is_shipped(self):
        must("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=RELEASE)
        digest = must("sha256sum", BUILD / "avocadod").split()[0]
        self.assertIn(digest, released("*-measurements.json").read_text())
        sbom = json.loads(released("*-sbom.cdx.json").read_text())
        components = {c["bom-ref"]: c for c in sbom["components"]}
        needs = {d["ref"]: d["dependsOn"] for d in sbom["dependencies"]}
        self.assertEqual(components["avocadod"]["hashes"][0]["content"], digest)
        self.assertIn("libssl3", " ".join(needs["avocadod"]))
        self.assertLessEqual({"libipsec-mb-dev", "liblua5.1-0-dev", "libstemmer-dev", "libutf8proc-dev", "libxxhash-dev", "yyjson"},
                             set(needs["avocado-gateway"]))
        self.assertEqual({name for names in needs.values() for name in names}, set(components))

    def test_every_package_in_an_image_has_its_licence_and_names_its_source(self):
        notices = released("*-notices.txt").read_text()
        sbom = json.loads(released("*-sbom.cdx.json").read_text())
        components = {c["bom-ref"]: c for c in sbom["components"]}
        in_images = {name for d in sbom["dependencies"] for name in d["dependsOn"]
                     if components.get(d["ref"], {}).get("type") in ("container", "operating-system")}
        for name in in_images:
            self.assertIn(f"======== {name} ========", notices)
            self.assertIn(f"\n    {unquote(components[name]['purl'].split('upstream=')[1])} ", notices)
        self.assertIn("======== yyjson ========", notices)
        self.assertIn("GNU GENERAL PUBLIC LICENSE", notices)
        self.assertEqual("DOES NOT INCLUDE" in notices, not list(RELEASE.glob("*-sources.tar")))

    def test_all_have_one_version(self):
        version = must(BUILD / "avocado", "--version").split()[1]
        self.assertEqual([f.name for f in RELEASE.iterdir() if version not in f.name], ["SHA256SUMS"])
        self.assertIn(f"newTag: {version}", must("tar", "-xOf", released("*-kubernetes.tar")))
        self.assertEqual(tomllib.loads((ROOT / "bindings/python/pyproject.toml").read_text())["project"]["version"],
                         version)

    def test_every_program_has_its_manual_page(self):
        for program in INSTALLED.glob("usr/*bin/*"):
            self.assertTrue(list(INSTALLED.glob(f"usr/share/man/man?/{program.name}.?.gz")), program.name)

    def test_units_are_hardened(self):
        need("systemd-analyze")
        units = list(INSTALLED.rglob("*.service"))
        self.assertGreaterEqual(len(units), 3)
        for unit in units:
            said = must("systemd-analyze", "security", "--offline=yes", "--threshold=30", unit)
            print(re.findall(r"exposure level for (\S+ [\d.]+)", said)[0], end=", ")

    def test_shells_complete_commands_actions_and_options(self):
        need("zsh", "fish")
        share = INSTALLED / "usr/share"
        bash = 'source "$0"; COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)); _avocado $1 ${@: -1} ${@: -2:1}; echo $COMPREPLY'
        zsh = """zmodload zsh/zpty; zpty z zsh -fi
            zpty -w z "fpath+=${(q)0}; autoload compinit; compinit -uD; avocado() { echo GOT\\ \\$@ END }; echo RE\\ADY"
            zpty -r z seen '*READY*'; zpty -w z "$1"$'\\t'; zpty -r z seen '*GOT *END*'; print -r $seen"""
        for typed, word in ("cons", "console"), ("member remo", "remove"), ("--cluster put top --ke", "--keys"):
            line = f"avocado {typed}"
            self.assertIn(word, must("bash", "-c", bash, share / "bash-completion/completions/avocado", *line.split()))
            self.assertIn(word, must("fish", "--no-config", "-c", "source $argv[1]; complete -C $argv[2]",
                                     share / "fish/vendor_completions.d/avocado.fish", line))
            self.assertIn(f"{word} END", must("zsh", "-fc", zsh, share / "zsh/vendor-completions", line,
                                              env={"PATH": "/usr/bin", "TERM": "xterm"}))
