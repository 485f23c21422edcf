# SPDX-License-Identifier: Apache-2.0
"""The contents of the container image. tests/e2e/kubernetes runs its programs under kubelets."""

import json

from released import ReleaseCase, must, need, need_namespaces, released


class Image(ReleaseCase):
    def test_its_programs_run_without_root_and_without_a_shell(self):
        need_namespaces()
        need("umoci", "buildah")
        oci, root = self.dir / "oci", self.dir / "b/rootfs"
        oci.mkdir()
        must("tar", "-xf", released("*-image.tar"), cwd=oci)
        must("umoci", "unpack", "--image", f"{oci}:{must('umoci', 'list', '--layout', oci).strip()}", root.parent)
        user = json.loads((root.parent / "config.json").read_text())["process"]["user"]["uid"]
        self.assertNotEqual(user, 0)
        self.assertEqual({p.name for p in root.glob("**/*bin/*") if not p.name.startswith("avocado")}, {"tar", "ls", "rm"})
        self.assertTrue(list(root.rglob("libcurl.so.4")), "the chart's controller loads it")
        self.assertTrue(list(root.rglob("gconv/UTF-16.so")), "iconv loads it for a file that Windows has saved")
        for program in "avocado", "avocadod", "avocado-cas", "avocado-las", "avocado-gateway", "avocado-backup", "tar":
            must("/usr/sbin/chroot", f"--userspec={user}:{user}", root, f"/usr/bin/{program}", "--version")
