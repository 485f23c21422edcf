# SPDX-License-Identifier: Apache-2.0
"""The loads of the measuring scripts, and how they print their results."""

import json
import os
import platform
import statistics
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# The programs as the packages have them. The quickstart's build/ lacks link-time optimization.
OPTIMIZED = ROOT / "build-lto"

# name, workload, clients, depth
CASES = [
    ("get, one at a time", "get", 1, 1),
    ("put, one at a time", "put", 1, 1),
    ("get, 8 clients x 16 in flight", "get", 8, 16),
    ("put, 8 clients x 16 in flight", "put", 8, 16),
    ("YCSB A, 8 clients x 16 in flight", "a", 8, 16),
    ("YCSB B, 8 clients x 16 in flight", "b", 8, 16),
    ("get, 8 clients x 128 in flight", "get", 8, 128),
    ("put, 8 clients x 128 in flight", "put", 8, 128),
]
ARGS = ["--records", "100000", "--key-size", "16", "--value-size", "64", "--uniform"]


def machine():
    model = next((line.split(":", 1)[1].strip() for line in open("/proc/cpuinfo")
                  if line.startswith("model name")), platform.machine())
    return f"{model}, {os.cpu_count()} cores, Linux {platform.release()}"


def build_optimized(*targets: str, folder: Path = OPTIMIZED) -> Path:
    """Brings the targets up to date and returns the folder. A new folder gets the options of a release."""
    if not (folder / "build.ninja").exists():
        print(f"building {folder}; that takes some minutes the first time", file=sys.stderr)
        subprocess.run(["meson", "setup", "--buildtype=release", str(folder)], cwd=ROOT, check=True,
                       stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", str(folder), "--quiet", *targets], check=True, stdout=sys.stderr)
    return folder


def bench(build, client_yaml, case, seconds, load):
    """One run of avocado-bench: its JSON. `load`: the records are not there yet."""
    _, workload, clients, depth = case
    words = [build / "avocado-bench", "--cluster", client_yaml, "--workload", workload, "--clients",
             clients, "--depth", depth, "--seconds", seconds, "--json", "-", "--quiet", *ARGS]
    done = subprocess.run([str(w) for w in words] + ([] if load else ["--no-load"]),
                          stdout=subprocess.PIPE, check=True, timeout=seconds + 300)
    return json.loads(done.stdout)


def spread(values, digits=0):
    low, high = min(values), max(values)
    return f"{statistics.median(values):,.{digits}f} ({low:,.{digits}f}–{high:,.{digits}f})"
