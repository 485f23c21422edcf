# SPDX-License-Identifier: Apache-2.0
"""Types the commands of docs/start/tutorial.md into one shell, and compares what the page shows.

A block `sh` is typed. Every command must succeed, unless it ends in `# exit code N`. The lines of
the block `text` after it must be among its output, in that order; `...` matches any text.
"""

import re
import subprocess
import tempfile
from pathlib import Path

from cluster import BUILD, HANG_S, ROOT, Case, run

END_OF_STEP = "-- end of a step --"


def steps(page):
    """(commands, output shown) for each block of commands."""
    return re.findall(r"(?ms)^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```\n)?", page)


def checked(commands):
    return re.sub(r"(?m)^(.*?) +# exit code (\d+)$", r"code=0; \1 || code=$?; [ $code = \2 ]", commands)


def pattern(shown):
    lines = (".*".join(map(re.escape, line.split("..."))) for line in shown.splitlines())
    return "(?m)" + r"\n(?:.*\n)*?".join(f"^{line}$" for line in lines)


class Tutorial(Case):
    def stop_clusters(self, folder):
        for cluster in folder.glob("*/avocado-data"):
            run("avocado", "down", "--dir", cluster)

    def test_every_step_does_what_the_page_says(self):
        if subprocess.run(["/usr/bin/python3", "-c", "import redis"], capture_output=True).returncode != 0:
            self.skipTest("takes python3-redis")
        checkout = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="avocado-e2e-")))
        self.addCleanup(self.stop_clusters, checkout)
        (checkout / "build").symlink_to(BUILD)
        page = steps((ROOT / "docs/start/tutorial.md").read_text())
        script = "".join(f"{checked(commands)}echo '{END_OF_STEP}'\n" for commands, _ in page)

        # The gateway takes a free port: 6379 may be somebody else's.
        env = {"PATH": "/usr/bin:/bin", "TMPDIR": str(checkout), "AVOCADO_REDIS": "any",
               "AVOCADO_CLUSTER": str(checkout / "of-the-quickstart.yaml")}
        done = subprocess.run(["bash", "-ec", script], cwd=checkout, env=env, text=True, timeout=2 * HANG_S,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

        *outputs, rest = done.stdout.split(END_OF_STEP + "\n")
        for (commands, shown), output in zip(page, outputs):
            self.assertRegex(output, pattern(shown), commands)
        if len(outputs) < len(page):
            self.fail(f"this step failed:\n{page[len(outputs)][0]}\n{rest}")
        self.assertIn("avocado restore", script, "the page's blocks were not found")
