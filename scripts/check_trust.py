#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Each program links exactly what scripts/trust.toml names, and the documents say the same.

usage: check_trust.py ROOT BUILD [--write | --lines | --size]

  --write   first writes the tables of docs/security/trusted-code.md anew, from trust.toml and the build
  --lines   instead prints the lines of the source files that each program links
  --size    instead prints that page's table of machine code under Gramine
"""

import fnmatch
import functools
import json
import os
import re
import subprocess
import sys
import tomllib
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

import tree
from line_count import Source

TRUSTED_CODE = "docs/security/trusted-code.md"
ARCHITECTURE = "docs/internals/architecture.md"
TABLES = re.compile(r"(?<=<!-- scripts/check_trust.py --write -->\n).*?(?=<!-- end -->)", re.S)
LINES = re.compile(r"(?<=<!-- scripts/check_trust.py --write: lines -->\n).*?(?=<!-- end -->)", re.S)
SIZES = re.compile(r"(?<=<!-- scripts/check_trust.py --write: sizes -->\n).*?(?=<!-- end -->)", re.S)
COUNTED = ["avocadod", "avocadod-enclave", "avocado-cas", "avocado-gateway"]
LINES_TOLERANCE = 0.05  # so that not every edit has to change the page
SIZES_TOLERANCE = 0.1  # for builds with other optimizations
KINDS = {"libraries": "direct", "indirect": "indirect", "dlopen": "dlopen", "optional": "static"}
GRAMINE_BYTES = 990_000  # of machine code in libsysdb.so and the SGX libpal.so of release 1.9


@functools.cache
def text_of(path: Path) -> str:
    return path.read_text() if path.is_file() else ""


def stem(library: str) -> str:
    """A library's name without its versions, which differ between systems."""
    return re.sub(r"(-[\d.]+)?\.(so|a)[.\d]*$", "", os.path.basename(library))


class Build:
    def __init__(self, root: Path, folder: Path) -> None:
        self.root, self.folder = root, folder
        self.compiled = {entry["output"]: entry for entry in json.loads(text_of(folder / "compile_commands.json"))}

    def has_ipsec_mb(self) -> bool:
        return any("-DHAVE_IPSEC_MB" in entry["command"] for entry in self.compiled.values())

    def link_map(self, program: str) -> str:
        """Symbols would not do: optimization inlines them away. A map names the objects also under LTO."""
        return (self.folder / f"{program}.map").read_text()

    def objects(self, program: str) -> list[dict[str, str]]:
        return [self.compiled[word] for word in self.compiled.keys() & re.split(r"[\s()]", self.link_map(program))]

    def sources(self, program: str) -> set[str]:
        """The C files that it links, and the headers that they include."""
        paths = [(self.folder / entry["file"]).resolve() for entry in self.objects(program)]
        todo = [str(p.relative_to(self.folder if p.is_relative_to(self.folder) else self.root)) for p in paths]
        found = set(todo)
        while todo:
            more = set(re.findall(r'^#include "(.+)"', text_of(self.root / todo.pop()), re.M)) - found
            found |= more
            todo += more
        return found

    def code(self, program: str) -> set[str]:
        """Of those, the ones with functions. A header of types and constants runs nothing."""
        return {name for name in self.sources(program)
                if name.endswith(".c") or re.search(r"^\{$", text_of(self.root / name), re.M)}

    def libraries(self, program: str, file: str) -> dict[str, set[str]]:
        def found(pattern: str, *command: str) -> set[str]:
            said = subprocess.check_output([*command, self.folder / file], text=True, env={**os.environ, "LC_ALL": "C"})
            return set(map(stem, re.findall(pattern, said)))

        needed = found(r"\(NEEDED\).*\[(.*)\]", "readelf", "--dynamic")
        static = set(map(stem, re.findall(r"(?<!\S)(/\S+\.a)\(", self.link_map(program))))
        opened = set()
        for name in self.code(program):
            if re.search(r"\bdlopen\(", text := text_of(self.root / name)):
                opened |= set(map(stem, re.findall(r'"/?([\w.-]+\.so[.\d]*)"', text))) or {f"what {name} opens"}
        return {"libraries": needed | static, "indirect": found(r"(\S+) =>", "ldd") - needed, "dlopen": opened}


def machine_code_of(file: Path | str) -> int:
    """Bytes in its executable segments."""
    said = subprocess.check_output(["readelf", "--segments", "--wide", file], text=True, env={**os.environ, "LC_ALL": "C"})
    return sum(int(size, 16) for size in re.findall(r"^ +LOAD +(?:\S+ +){3}(\S+) +\S+ +R E ", said, re.M))


def machine_code(build: Build, program: str) -> Counter[str]:
    """All that runs in the program's enclave, by its part."""
    parts = {"libIPSec_MB": "shared intel-ipsec-mb", "libcrypto": "OpenSSL", "libssl": "OpenSSL",
             "libc": "the C library and its loader", "ld-linux-x86": "the C library and its loader"}
    sizes = Counter({"the program, with what it links statically": machine_code_of(build.folder / program),
                     "Gramine": GRAMINE_BYTES})
    for path in re.findall(r"(/.*) \(0x", subprocess.check_output(["ldd", build.folder / program], text=True)):
        sizes[parts.get(stem(path), "other libraries")] += machine_code_of(path)
    return sizes


@functools.cache
def code_lines(path: Path) -> int:
    return Source(text_of(path)).code_lines()


def own_lines(build: Build, program: str) -> Counter[str]:
    """Without comments, blank lines, assertions, includes, include guards and downloaded libraries."""
    lines: Counter[str] = Counter()
    for source in build.sources(program):
        if source.startswith("subprojects/"):
            continue
        part = "in `trusted/`" if source.startswith("trusted/") else "in other folders"
        lines[part] += code_lines(build.root / source)
    return lines


def all_lines(build: Build, program: str) -> int:
    return sum(text_of(build.root / source).count("\n") for source in build.sources(program))


def is_release_system() -> bool:
    """The sizes of libraries differ between systems."""
    return "VERSION_CODENAME=bookworm" in text_of(Path("/etc/os-release"))


def above_limits(build: Build, name: str, program: dict) -> Iterator[str]:
    measures: dict[str, tuple[str, Callable[[], int]]] = {
        "machine_code_max": ("bytes of machine code", lambda: machine_code(build, name).total() if is_release_system() else 0),
        "code_lines_max": ("lines of code", lambda: own_lines(build, name).total())}
    for key, (what, measure) in measures.items():
        if key in program and (n := measure()) > program[key]:
            yield f"{name} has {n:,} {what}, above its '{key}' of {program[key]:,}; --size and --lines say where they are"


def folders_above_limits(root: Path, limits: dict[str, int]) -> Iterator[str]:
    for folder, limit in limits.items():
        if (n := sum(map(code_lines, (root / folder).rglob("*.[ch]")))) > limit:
            yield f"{folder}/ has {n:,} lines of code, above its limit of {limit:,} in scripts/trust.toml"


def size_table(title: str, columns: dict[str, Counter[str]], show: Callable[[int], str]) -> str:
    rows = [["", *(f"`{name}`" for name in columns)], [f"**{title}**", *(f"**{show(c.total())}**" for c in columns.values())]]
    rows += [[part, *(show(c[part]) for c in columns.values())] for part, _ in next(iter(columns.values())).most_common()]
    lines = [f"| {' | '.join(row)} |\n" for row in rows]
    return lines[0] + f"|---|{'---:|' * len(columns)}\n" + "".join(lines[1:])


def lines_table(build: Build) -> str:
    columns = {name: own_lines(build, name) for name in COUNTED}
    commented = " | ".join(f"{round(all_lines(build, name), -2):,}" for name in COUNTED)
    table = size_table("Avocado's own lines", columns, lambda n: f"{round(n, -2):,}")
    return f"\n{table}| all lines of those files | {commented} |\n\n"


def sizes_table(build: Build) -> str:
    columns = {name: machine_code(build, name) for name in COUNTED}
    return "\n" + size_table("machine code, MB", columns, lambda n: f"{n / 1e6:.1f}") + "\n"


def stale_sizes(build: Build) -> Iterator[str]:
    if not build.has_ipsec_mb():  # The table describes a release, which has it.
        return
    table = "".join(SIZES.findall((build.root / TRUSTED_CODE).read_text()))
    stated = [float(n) for n in re.findall(r"\*\*([\d.]+)\*\*", table)]
    for name, mb in zip(COUNTED, stated + [0.0] * len(COUNTED)):
        if is_release_system() and abs((counted := machine_code(build, name).total() / 1e6) - mb) > SIZES_TOLERANCE * mb:
            yield f"{TRUSTED_CODE} gives {name} {mb} MB, but it has {counted:.1f}: run this check with --write"


def stale_lines(build: Build) -> Iterator[str]:
    table = "".join(LINES.findall((build.root / TRUSTED_CODE).read_text()))
    stated = [int(n.replace(",", "")) for n in re.findall(r"\*\*([\d,]+)\*\*", table)]
    for name, n in zip(COUNTED, stated + [0] * len(COUNTED)):
        if abs((counted := own_lines(build, name).total()) - n) > LINES_TOLERANCE * n:
            yield f"{TRUSTED_CODE} gives {name} {n:,} lines, but it has {counted:,}: run this check with --write"


def folder_of(source: str, trust: dict) -> str:
    for part, patterns in trust["parts"].items():
        if any(fnmatch.fnmatchcase(source, pattern) for pattern in patterns):
            return part
    named = {folder for program in trust["program"].values() for folder in program["folders"]}
    return tree.longest(source, named) or os.path.dirname(source)


def wrongly_named(build: Build, trust: dict, name: str) -> Iterator[str]:
    program = trust["program"][name]
    example = {folder_of(source, trust): source for source in sorted(build.code(name), reverse=True)
               if source.endswith(".c") or folder_of(source, trust) not in program.get("headers", [])}
    found = {"folders": set(example), **build.libraries(name, program.get("file", name))}
    for kind, linked in found.items():
        named = set(program.get(kind, []))
        if not build.has_ipsec_mb():
            named.discard("libIPSec_MB")
        for what in sorted(linked - named - {*trust["anywhere"].get(kind, []), *program.get("optional", [])}):
            yield f"{name} links {example.get(what, what)}, but its '{kind}' in scripts/trust.toml lack \"{what}\""
        # Optimization of the whole program may remove the last call into a library.
        if kind in ("folders", "dlopen") or ".ltrans" not in build.link_map(name):
            for what in sorted(named - linked):
                yield f"{name} does not link \"{what}\": take it out of its '{kind}' in scripts/trust.toml"
    yield from above_limits(build, name, program)
    if any("-DAVOCADO_PLANTS" in entry["command"] for entry in build.objects(name)):
        yield f"{name} links objects with injected bugs; {name}.map says what needs them"


def tables(programs: dict) -> str:
    def table(title: str, marks: dict[str, str]) -> str:
        columns = [{what: mark for kind, mark in marks.items() for what in p.get(kind, [])} for p in programs.values()]
        rows = [[title, *(p["column"] for p in programs.values())], ["---"] * (1 + len(programs))]
        rows += [[f"`{what}`", *(c.get(what, "") for c in columns)] for what in sorted(set().union(*columns))]
        return "\n" + "".join(f"|{'|'.join(row)}|\n" for row in rows)

    return table("folder", {"folders": "x"}) + table("library", KINDS) + "\n"


def wrongly_documented(root: Path, programs: dict) -> Iterator[str]:
    if TABLES.findall((root / TRUSTED_CODE).read_text()) != [tables(programs)]:
        yield f"{TRUSTED_CODE} differs from scripts/trust.toml: run this check with --write"
    marked = set(re.findall(r"^\| `(\S+?)/?` \|.*\| (?:yes|parsers) \|$", text_of(root / ARCHITECTURE), re.M))
    for folder in sorted(marked ^ {folder.split()[0] for folder in programs["avocadod"]["folders"]}):
        yield f"{ARCHITECTURE} and scripts/trust.toml disagree on whether {folder} runs in a replica"


def print_lines(build: Build, name: str) -> None:
    lines: Counter[str] = Counter()
    for source in build.sources(name):
        lines[source.split("/")[0]] += text_of(build.root / source).count("\n")
    print(f"{name:17}{lines.total():7}  " + ", ".join(f"{top} {n}" for top, n in lines.most_common()))


def main() -> int:
    if len(sys.argv) < 3 or sys.argv[3:] not in ([], ["--write"], ["--lines"], ["--size"]):
        sys.exit(__doc__)
    root = Path(sys.argv[1]).resolve()
    build = Build(root, Path(sys.argv[2]).resolve())
    trust = tomllib.loads(text_of(root / "scripts/trust.toml"))
    programs = trust["program"]
    if missing := [name for name in programs if not (build.folder / f"{name}.map").exists()]:
        sys.exit(f"there is no link map of {', '.join(missing)}; build everything first: ninja -C {sys.argv[2]}")
    if "--lines" in sys.argv:
        for name in programs:
            print_lines(build, name)
        return 0
    if "--size" in sys.argv:
        print(sizes_table(build).strip())
        return 0
    if "--write" in sys.argv:
        page = root / TRUSTED_CODE
        text = LINES.sub(lines_table(build), TABLES.sub(tables(programs), page.read_text()))
        page.write_text(SIZES.sub(sizes_table(build), text) if is_release_system() and build.has_ipsec_mb() else text)
    errors = [error for name in programs for error in wrongly_named(build, trust, name)]
    errors += [*wrongly_documented(root, programs), *stale_lines(build), *stale_sizes(build)]
    errors += folders_above_limits(root, trust["folder_lines_max"])
    return tree.finish(f"what {len(programs)} programs link", errors)


if __name__ == "__main__":
    sys.exit(main())
