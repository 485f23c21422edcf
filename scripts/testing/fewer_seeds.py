# SPDX-License-Identifier: Apache-2.0
"""Runs a command of the simulator with a third of its --seeds. It is a wrapper for `meson test`."""

import math
import os
import sys

if __name__ == "__main__":
    words = sys.argv[1:]
    if "--seeds" in words:
        at = words.index("--seeds") + 1
        words[at] = str(math.ceil(int(words[at]) / 3))
    os.execvp(words[0], words)
