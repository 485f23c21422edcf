# SPDX-License-Identifier: Apache-2.0
"""What each size of scripts/test runs. The docstring of a stage is its line in --help."""

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from .builds import ASAN, DEV, FUZZ, O2, TSAN
from .runner import LOGS, ROOT, Job, Result, Size, Stage, Word

CORES = len(os.sched_getaffinity(0))
# Tests with processes mostly wait. More than this at once take more memory than small machines have.
WAITING_JOBS = min(3 * CORES, 8)
MAIN_FEATURES = "@tests/e2e/quick.txt"
LEFT_TO_FULL = "@tests/e2e/nightly.txt"
FROM_NPM = ("test_node_redis", "test_node_cluster", "test_node_sentinel")
# These choose their own threads, or test other programs than the gateway.
NOT_ABOUT_ENGINES = ("test_many_cores", "test_soak", "test_migration", "test_gateway_languages")
SANITIZERS = {"ASAN_OPTIONS": "detect_leaks=1:abort_on_error=1", "UBSAN_OPTIONS": "halt_on_error=1:print_stacktrace=1"}
THREADED_PROGRAMS = ("avocado", "avocadod", "avocado-gateway", "avocado-hostd", "avocado-cas", "avocado-las",
                     "avocado-resolver")
FUZZ_SECONDS = 60
SOAK_MINUTES = 20
# The stage sim has the seeds from 1 on.
FIRST_FIXED_SEED, FIXED_SEEDS, NEW_SEEDS, SEARCHED_SEEDS = 1_000_001, 200, 10, 5000
# meson gives each test a session of its own. Where the kernel schedules by session (autogroup in sched(7)), the
# test's nice value has no effect on other programs, so the session needs one too.
NICE_SESSION = """sh -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec "$@"' sh"""


def meson(job: Job, build: Path, *selection: str, env: dict[str, str] | None = None) -> None:
    # A timeout is only there to end a test that hangs; in the background a test may get little of a processor.
    patience = 60 if job.stage.in_background else 5
    wrapper = ["--wrapper", NICE_SESSION] if job.stage.in_background else []
    log = job.stage.name + ("-sh" if wrapper else "")  # meson adds the wrapper's name
    job.tests(build / f"meson-logs/{log}.json", "meson", "test", "-C", build, "--no-rebuild",
              "--num-processes", CORES, "--logbase", job.stage.name, "--timeout-multiplier", patience, *wrapper,
              *selection, env=SANITIZERS | (env or {}))


def processes(job: Job, build: Path, *selection: Word, jobs: int = WAITING_JOBS, python: str = sys.executable,
              env: dict[str, str] | None = None) -> None:
    results = LOGS / f"{job.stage.name}.json"
    job.tests(results, python, "tests/e2e/run.py", "--build", build, "--jobs", jobs, "--results", results, *selection,
              env=SANITIZERS | (env or {}))


def build(job: Job) -> None:
    """build-dev/: gcc -O1, without link-time optimization"""
    DEV.make(job)


def unit(job: Job) -> None:
    """unit tests, the fuzzers' corpora, and what each program links"""
    meson(job, DEV.make(job), "--suite=unit", "--suite=fuzz", "--suite=trust", "--no-suite=slow")


def sim(job: Job) -> None:
    """the simulator with fixed seeds, and its scenarios; the longest from --ci on"""
    left_to_ci = ["--no-suite=aims", "--no-suite=long"] if job.run.size == Size.QUICK else []
    meson(job, DEV.make(job), "--suite=sim", "--suite=scenario", *left_to_ci)


def e2e(job: Job) -> None:
    """real processes: the main features; with --ci all but the longest tests, with --full those too"""
    if job.run.size == Size.QUICK:
        processes(job, DEV.make(job), MAIN_FEATURES)
    else:
        is_full = job.run.size == Size.FULL
        of_other_stages = ("test_release_", "NewDebian", "test_kubelets", *FROM_NPM)
        processes(job, DEV.make(job), "--exclude", *of_other_stages, *([] if is_full else [LEFT_TO_FULL]),
                  env={"AVOCADO_GUEST_KERNEL": ""} | ({"AVOCADO_LONG": "1"} if is_full else {}))


def engines(job: Job) -> None:
    """the gateway's process tests again, while their connections move between engines at random"""
    modules = [f"{module.stem}." for module in sorted((ROOT / "tests/e2e/resp").glob("test_*.py"))
               if not module.stem.startswith(NOT_ABOUT_ENGINES)]
    processes(job, DEV.make(job), *modules, "--exclude", *FROM_NPM,
              env={"AVOCADO_TEST_GATEWAY_OPTIONS": "--threads 6 --scaling shuffle"})


def lint(job: Job) -> None:
    """layers, format, documents, flake8, mypy, shellcheck and actionlint"""
    meson(job, DEV.make(job, "build.ninja"), "--suite=tidy")  # These checks need nothing compiled.


def limits(job: Job) -> None:
    """the programs' limits on lines and machine code, and what they link and call"""
    meson(job, DEV.make(job, "checked-programs"), "--suite=trust", "--suite=linked")


def bugs(job: Job) -> None:
    """the simulators must find the injected bugs that have an aim"""
    meson(job, DEV.make(job), "--suite=plants", "--no-suite=slow")


def slow(job: Job) -> None:
    """the longest random runs of the unit tests, and the searches for injected bugs without an aim"""
    meson(job, DEV.make(job), "--suite=slow")


def seeds(job: Job) -> None:
    """the simulator with further fixed seeds, and a few that follow from the commit; with --full a wide search"""
    campaign: list[Word] = ["scripts/campaign", "--sim", DEV.make(job) / "avocado-sim", "--nice", 0, "--quiet"]
    job.test("fixed seeds", *campaign, "--first", FIRST_FIXED_SEED, "--seeds", FIXED_SEEDS)
    job.test("new seeds", *campaign, "--seeds", NEW_SEEDS)
    if job.run.size == Size.FULL:  # These seeds follow from the time, so each night tries others.
        job.test("a wide search", *campaign, "--first", time.time_ns() // 10_000, "--seeds", SEARCHED_SEEDS)


def upgrade(job: Job) -> None:
    """upgrades from release 0.8: its clients, files, ABI, documented commands and chart values"""
    results = LOGS / f"{job.stage.name}.json"
    job.tests(results, "scripts/upgrade", "--build", DEV.make(job), "--jobs", 2 * CORES, "--results", results)


def asan_sim(job: Job) -> None:
    """build-asan/ with clang, and 20 seeds of the simulator under its sanitizers; with --full all of the stage sim"""
    folder = ASAN.make(job)
    if job.run.size == Size.FULL:
        meson(job, folder, "--suite=sim")
    runs = [job.command(b / "avocado-sim", "--seeds", 20, "--twice", 1000, "--json", env=SANITIZERS)
            for b in (DEV.make(job), folder)]
    is_same = runs[0] == runs[1] and runs[0][0] == 0
    job.results.append(Result("gcc and clang give one transcript", "passed" if is_same else "failed",
                              "".join(output for _, output in runs)))


def asan(job: Job) -> None:
    """unit tests, a hostile host and the Redis protocol under address and undefined-behaviour sanitizers"""
    meson(job, ASAN.make(job), "--suite=unit", "--suite=fuzz", *([] if job.run.size == Size.FULL else ["--no-suite=slow"]))
    processes(job, ASAN.make(job), "test_tamper", "test_gateway.Protocol")


def tidy(job: Job) -> None:
    """clang-tidy on new code; with --full on all"""
    folder = ASAN.make(job, "build.ninja")
    job.test("clang-tidy", "scripts/tidy", "--build", folder, "--jobs", CORES,
             *([] if job.run.size == Size.FULL else ["--changed"]))


def instructions(job: Job) -> None:
    """no operation takes more instructions than in the last release"""
    meson(job, O2.make(job, "tests/replica/operation_cost"), "--suite=cost")


def readme(job: Job) -> None:
    """the README's commands in a new Debian 13, as an ordinary user, with and without GCC 16"""
    processes(job, DEV.make(job), "NewDebian.test_13", env={"AVOCADO_FRESH": "1"})


def readme_12(job: Job) -> None:
    """the README's commands in a new Debian 12, from a tarball, with ./scripts/test"""
    processes(job, DEV.make(job), "NewDebian.test_12", env={"AVOCADO_FRESH": "1"})


def models(job: Job) -> None:
    """exhaustive search of the formal models"""
    meson(job, DEV.make(job), "--suite=proof")


def npm(job: Job) -> None:
    """Redis clients from npm, which it downloads"""
    processes(job, DEV.make(job), *FROM_NPM)


def dpdk(job: Job) -> None:
    """packet I/O by DPDK, and the build with -O2"""
    if subprocess.run(["pkg-config", "--exists", "libdpdk"]).returncode != 0:
        job.leave_out("DPDK is not installed (scripts/packages dpdk)")
    folder = O2.make(job, "programs", "avocado-sim", "avocado-dpdk.so", "tests/host/test_dpdk")
    meson(job, folder, "dpdk")
    processes(job, folder, "test_dpdk", jobs=1)


def tsan(job: Job) -> None:
    """build-tsan/: gateways and nodes with many threads under the thread sanitizer; with --full all programs"""
    examples = [f"client/example-{name}{form}" for name in ("hello", "fill") for form in ("", "-static")]
    is_full = job.run.size == Size.FULL
    if is_full:
        folder = TSAN.make(job, "programs", "tests/client/test_client_io", "tests/client/test_client_hours", *examples)
    else:
        folder = TSAN.make(job, *THREADED_PROGRAMS)
    reports = LOGS / "tsan-reports"
    shutil.rmtree(reports, ignore_errors=True)
    reports.mkdir()
    # A daemon's report must not vanish with the folder of its cluster.
    env = {"TSAN_OPTIONS": f"log_path='{reports}/report'"}
    processes(job, folder, "test_many_cores", jobs=CORES, env=env)
    if is_full:
        meson(job, folder, "client_io", "client_hours", env=env)
        processes(job, folder, "@tests/e2e/threads.txt", jobs=CORES, env=env)
    found = "".join(report.read_text() for report in sorted(reports.iterdir()))
    job.results.append(Result("no process reports a race", "failed" if found else "passed", found))


def fuzz(job: Job) -> None:
    """build-fuzz/: a minute of libFuzzer for each parser"""
    folder = FUZZ.make(job, "fuzzers")
    results = folder / "fuzz.json"
    job.tests(results, "scripts/fuzz", "--build", folder, "--seconds", FUZZ_SECONDS, "--results", results, env=SANITIZERS)


def soak(job: Job) -> None:
    """20 minutes of bursts and faults at two gateways, which must keep their clients and their memory"""
    processes(job, DEV.make(job), "--campaign", SOAK_MINUTES, "test_soak", jobs=1)


def release(job: Job) -> None:
    """the release of HEAD, made twice: packages, units, image, library and console in use"""
    if job.command("sh", "-c", "git rev-parse HEAD && dpkg-checkbuilddeps && command -v micromamba")[0] != 0:
        job.leave_out("a release takes a git checkout, micromamba, and 'scripts/packages release'")
    folder = ROOT / "build-packages"
    shutil.rmtree(folder, ignore_errors=True)
    # dpkg pins only the times of files that are newer than this, so it must lie in the past.
    env = {"SOURCE_DATE_EPOCH": str(int(time.time()) - 60)}
    options = [] if os.geteuid() == 0 else ["--no-image"]  # buildah may lack a range of user IDs
    if kernel := os.environ.get("AVOCADO_GUEST_KERNEL"):
        job.prepare("scripts/packages", "scripts/packages", "guest")
        options += ["--kernel", kernel]
    for copy in ("first", "second"):
        job.prepare("scripts/release", "scripts/release", "--out", folder / copy, *options, env=env)
    job.test("a second release has the same bytes", "diff", folder / "first/SHA256SUMS", folder / "second/SHA256SUMS")
    for package in ("avocado_*.deb", "avocado-server_*.deb"):
        job.prepare(package, "dpkg-deb", "--extract", next((folder / "first").glob(package)), folder / "installed")
    # Debian's own Python has the modules that were installed.
    processes(job, folder / "installed/usr/bin", "--release", folder / "first", jobs=3, python="/usr/bin/python3")


def kubernetes(job: Job) -> None:
    """the Helm chart under real kubelets, while an application writes"""
    if os.geteuid() != 0 or not Path("/sys/fs/cgroup/memory").exists():
        job.leave_out("it takes root, and control groups of version 1")
    folder = DEV.make(job)
    job.prepare("scripts/packages", "scripts/packages", "kubernetes")
    processes(job, folder, "test_kubelets", "test_pods_in_enclaves", jobs=1, env={"AVOCADO_KUBERNETES": "1"})


def arm64(job: Job) -> None:
    """the packages for arm64, and their nodes under qemu-user in a cluster with those for x86-64"""
    if os.geteuid() != 0 or shutil.which("qemu-aarch64") is None:
        job.leave_out("it takes root, and the package qemu-user")
    folder = ROOT / "build-arm64"
    job.prepare("scripts/arm64", "scripts/arm64", folder)
    processes(job, DEV.make(job), "test_arm64", jobs=1, env={"AVOCADO_ARM64": str(folder)})


def guest(job: Job) -> None:
    """the guest image, built twice and booted in each role under QEMU"""
    if os.geteuid() != 0 or not os.environ.get("AVOCADO_GUEST_KERNEL"):
        job.leave_out("it takes root, and a kernel package in AVOCADO_GUEST_KERNEL (docs/operate/image.md)")
    job.prepare("scripts/packages", "scripts/packages", "guest")
    processes(job, DEV.make(job), "test_guest_cloud.Google", jobs=1)  # Its three guests need two processors.
    processes(job, DEV.make(job), "test_guest.", "test_guest_host", "test_guest_cloud.Azure", jobs=2)


# Each queue runs in this order. The background makes the sanitizers' build early, and the foreground needs it last.
STAGES = [
    Stage("lint", Size.CI, lint, is_gate=True),
    Stage("tidy", Size.CI, tidy, is_gate=True),
    Stage("limits", Size.CI, limits, is_gate=True),
    Stage("build", Size.QUICK, build),
    Stage("unit", Size.QUICK, unit),
    Stage("e2e", Size.QUICK, e2e),
    Stage("instructions", Size.CI, instructions, in_background=True),
    Stage("sim", Size.QUICK, sim, in_background=True),
    Stage("engines", Size.CI, engines),
    Stage("upgrade", Size.CI, upgrade),
    Stage("asan", Size.CI, asan),
    Stage("tsan", Size.CI, tsan),
    Stage("asan-sim", Size.CI, asan_sim, in_background=True),
    Stage("bugs", Size.CI, bugs, in_background=True),
    Stage("seeds", Size.CI, seeds, in_background=True),
    Stage("npm", Size.FULL, npm),
    Stage("dpdk", Size.FULL, dpdk),
    Stage("readme", Size.FULL, readme),
    Stage("readme-12", Size.FULL, readme_12),
    Stage("release", Size.FULL, release),
    Stage("kubernetes", Size.FULL, kubernetes),
    Stage("guest", Size.FULL, guest),
    Stage("arm64", Size.FULL, arm64),
    # A minute in the background would be a few seconds of a processor.
    Stage("fuzz", Size.FULL, fuzz),
    Stage("soak", Size.FULL, soak),
    Stage("slow", Size.FULL, slow, in_background=True),
    Stage("models", Size.FULL, models, in_background=True),
]
