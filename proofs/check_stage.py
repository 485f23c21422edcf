#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks the models of the staged commit (stage*.pml) with spin, in every state.

The rules must hold, each broken rule must be found, and each witness must be reached.
--more adds larger searches. Names of models restrict the run to those.
Exit: 0 all as it must be, 1 not, 77 spin is not installed.

A configuration of stage.pml lists concurrent operations. One with + begins after the one before it
has ended. @12 behind it names the home or coordinator 1 and its partner 2; without, they are any.
  t01/1@01    a commit that reads the keys 0 and 1, and writes 1. Those that write come first.
  g0 p0 s0    get, put and swap (a read-modify-write) of key 0
  v           a snapshot of both keys
Further words, of which the other models have only some:
  claims=2    so many settlements or inquiries for each commit
  end         names end
  lease       the first value of key 0 has a time to live
  crash       the home of the first commit may stop
  calm        nothing times out, and yet every stage must end
  split       the group is split
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

KINDS = "tgpsv"
ANY_REPLICA = "3"
OPERATION = re.compile(r"(\+?)([tgpsv])([01]*)/?([01]*)(?:@(\d)(\d)?)?")


@dataclass(frozen=True)
class Model:
    options: tuple[str, ...]  # in the order in which the model reads them
    finds: dict[str, str]  # Each of these configurations must hold without its plant, too.
    holds: tuple[str, ...]
    witnesses: tuple[str, ...]
    more: tuple[str, ...]


MODELS = {
    "stage.pml": Model(
        options=("claims", "end", "lease", "crash", "calm"),
        finds={
            "READS_UNCHECKED": "t0/1@01 p0 +g1",
            "IGNORES_PROPOSALS": "t0/01@01 s0 g0",
            "TAG_OF_HOME": "t/01@01 p0 +g0",
            "NO_SUCCESSOR": "t0/01@01 p0 +g0",
            "HELD_READ": "t/01@01 g0 +g1",
            "HELD_WRITTEN": "t0/1@01 p0 +g1",
            "READS_UNHELD": "t0/1@01 p0 +g1",
            "EARLY_HORIZON": "t/01@01 g0 +g1",
            "BOTH_WAIT": "t01/01@01 t01/01@10 calm",
            "IGNORES_PROMISE": "t01/01@01 +g0 claims=1 end",
            "GIVES_UP": "t01/01@01 +g0 claims=1 end",
            "LANE_AFTER_ABORT": "t01/01@01 +g0 claims=1 end",
            "ENDS_UNSPREAD": "t01/01@01 +g0 claims=1 end",
            "SPREAD_WAITS": "t/0@01 t/0@02 claims=1 crash",
            "DROPS_UNREAD": "t01/01@01 +g0 claims=1 end",
            "FETCH_WAITS": "t/0@01 t/0@02 crash end",
            "UNTIMED": "t0/1@01 lease claims=1",
            "CHECKS_ONCE": "t01@01 p1@02 p0@02 +g1@12",
            "VIEWED": "t/01@01 t0/1@12 v",
        },
        holds=("t0/1@01 t1/0@12 g0 +g1", "t0/1@01 t1/0@20 claims=1", "t/01@01 t/01@12 t01", "t/01@01 t0/0@21 g0",
               "t01/01@01 claims=3", "t0/01@01 s0 end", "t0/0@01 t0/0@12 calm"),
        witnesses=("t0/1@01 t1/0@12 g0 +g1", "t0/01@01 s0 g0", "t/01@01 t0/1@12 v", "t01@01 p1@02 p0@02 +g1@12"),
        more=("t01/01@01 +g0 claims=3 end", "t0/01@01 s0 +g1 claims=1 end", "t/01@01 t0/1@12 g1 end",
              "t/01@01 v claims=2 end", "t/01@01 t0/0@21 g0 claims=1",
              "t0/1@01 t1/0@20 p0 +g1"),
    ),
    "stage_members.pml": Model(
        options=("claims", "end", "split"),
        finds={
            "ANY_MAJORITY": "end",
            "COPIED": "end",
            "DROPPED_BY_EPOCH": "end",
            "OLD_ANSWERS": "end",
            "NOTES_UNCOPIED": "claims=1",
            "SPLITS_OPEN": "split",
            "STAGES_ANNOUNCED": "split",
            "APPLIED_COPIED": "end",
            "ALONE_AT_ONCE": "claims=1",
            "FULL_WITNESS": "end",
        },
        holds=(),
        witnesses=("claims=1",),
        more=("claims=1 end split", "claims=2"),
    ),
    "stage_disk.pml": Model(
        options=("claims",),
        finds=dict.fromkeys(["UNLOGGED", "PARTNER_UNFLUSHED", "VERDICT_UNLOGGED", "ONE_FLUSH_KEPT",
                             "ONE_FLUSH_DROPPED", "APPLIES_ALONE", "TOLD_BY_ANYBODY", "ABORT_RETURNS",
                             "ENDED_RETURNS", "NOTES_UNCOPIED", "DONE_UNMARKED", "HINT_IS_ANSWER",
                             "HINT_AFTER_PROMISE", "UNFLUSHED_COUNTS", "READY_UNFLUSHED",
                             "AHEAD_AS_RESULTS"], "claims=2"),
        holds=(),
        witnesses=("claims=2",),
        more=("claims=3",),
    ),
}


def encode_operation(word: str) -> list[int]:
    match = OPERATION.fullmatch(word)
    if match is None:
        sys.exit(f"check_stage.py: unknown word '{word}'")
    chained, kind, first, second, place, partner = match.groups()
    reads, writes = {"p": ("", first), "s": (first, first), "v": ("01", "")}.get(kind, (first, second))
    return [KINDS.index(kind) + 1, sum(1 << int(key) for key in reads), sum(1 << int(key) for key in writes),
            int(place or ANY_REPLICA), int(partner or ANY_REPLICA), len(chained)]


def encode(model: Model, words: str, plant: int) -> str:
    """Returns the numbers that the function `configure` of the model reads."""
    options = dict.fromkeys(model.options, 0)
    operations: list[int] = []
    for word in words.split():
        name, _, number = word.partition("=")
        if name in options:
            options[name] = int(number or 1)
        else:
            operations += encode_operation(word)
    return " ".join(str(n) for n in [plant, *options.values(), *operations])


def search(work: str, numbers: str, label: str, must_fail: bool, is_large: bool) -> bool:
    output = subprocess.run(["./pan", "-b", "-E", "-n", "-m1000000" if is_large else "-m100000",
                             "-w25" if is_large else "-w22"],
                            cwd=work, text=True, capture_output=True, env={**os.environ, "MODEL": numbers}).stdout
    states = re.search(r"(\S+) states, stored", output)
    if must_fail:
        is_right = "assertion violated" in output and "invalid array index" not in output
    else:
        is_right = "errors: 0" in output and "not completed" not in output
    if not is_right or states is None:
        print(f"{label}: FAILED\n{output}")
        return False
    print(f"{label}, {states[1]} states", flush=True)
    return True


def check(name: str, more: bool) -> bool:
    model = MODELS[name]
    source = Path(__file__).resolve().with_name(name)
    plants = {plant: int(number) for plant, number in re.findall(r"#define PLANT_(\w+) (\d+)", source.read_text())}
    if set(plants) != {"WITNESS", *model.finds}:
        sys.exit(f"check_stage.py: the plants of {name} differ from its table")
    rows = [(words, plants[plant], f"finds {plant}") for plant, words in model.finds.items()]
    rows += [(words, plants["WITNESS"], "witness") for words in model.witnesses]
    rows += [(words, 0, "holds")
             for words in dict.fromkeys([*model.finds.values(), *model.holds, *(model.more if more else ())])]
    with tempfile.TemporaryDirectory() as work:
        shutil.copy(source, work)
        # -o2 keeps the variables that only the C code reads.
        subprocess.run(["spin", "-o2", "-a", name], cwd=work, check=True)
        subprocess.run(["gcc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=6000", "-o", "pan", "pan.c"],
                       cwd=work, check=True)
        return all([search(work, encode(model, words, plant), f"{name} {words}: {what}", plant != 0,
                           words in model.more) for words, plant, what in rows])


def main() -> int:
    if shutil.which("spin") is None:
        print("left out: spin is not installed")
        return 77
    names = [word for word in sys.argv[1:] if word != "--more"] or list(MODELS)
    return 0 if all([check(name, "--more" in sys.argv) for name in names]) else 1


if __name__ == "__main__":
    sys.exit(main())
