# SPDX-License-Identifier: Apache-2.0
"""What scripts rely on: commands, flags, exit codes, output, and the keys and types of JSON.

A surface maps a command line to a list of facts. That of each release is recorded in
surface-RELEASE.json (scripts/upgrade --record). A later one may have more facts, never fewer.
"""

import json
import re
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import BUILD, HANG_S, ROOT, Cluster, run, wait_for
from gateway import Connection

RELEASES = ("0.8",)

# These tables say what each release has added.
PROGRAMS = {"0.8": "avocado | avocado-bench | avocadod | avocado-cas | avocado-las | avocado-hostd | avocado-gateway | avocado-backup"}

# Each runs twice, with and without --json; K stands for a prefix of keys that differs between them.
DATA_COMMANDS = {"0.8": """\
put K1 one | get K1 | get K0 | get | put K1 | get --key-hex zz | cas K1 one two | cas K1 one three
cas K0 a b | putnx K2 5 | putnx K2 6 | incr K2 | incr K2 -10 | incr K1 | append K1 fold | getset K1 new
getset K3 first | delif K3 other | delif K3 first | mput K4 a K5 b | mput K4 | mget K4 K5 | mget K4 K0
scan --prefix K | scan K2 K5 --values | scan --prefix K --reverse --limit 2 | scan --cursor nonsense
del K1 | del K0 | check - | import - | check --coordinator 1 - | nonsense | get --nonsense K1
get K9 | mget K9 | scan K9 K: --values
put Ka 1 --if-absent | put Ka 2 --if-absent | put Kb 1 --if-present | put Ka 3 --if-present --ttl 1h
put Ka 4 --keep-ttl | put Ka 5 --ttl soon | put Ka 5 --if-version 00000000000000010000000100000000 | stat Ka
stat K0 | expire Ka 2h | expire Ka never | expire K0 1h | del K0 --if-present | txn | txn /nonexistent
export --prefix Ka | export --prefix Ka --snapshot | del --prefix Ka | del --prefix Ka --yes | get Ka
watch | watch K0 --after nonsense | watch K2 --after absent --count 1 --keys-only
get K2 --db 1 | stat K2 --db 1 | get K2 --db 16 | check | check --repair"""}

# The upgrade steps of docs/operate/compatibility.md. The new line must have the facts of the old one.
UPGRADED = {"avocado --json invite --dir D": "avocado --json invite --dir D --for machines",
            "avocado --json policy revoke somebody --dir D": "avocado --json policy revoke somebody --dir D --force",
            "avocado --json client add old --all --out ADDED --old-library --dir D":
            "avocado --json client add old --all --out ADDED --dir D"}
REMOVED = {"--old-library", "avocado_host_defers gauge", "avocado_host_defers_given_up_total counter",
           "avocado_host_home gauge", "json: .forecast.old_clients number", "json: .members[].old_clients number",
           *(f"json: .nodes[].report.shards[].host.{key} number" for key in ("defers", "defers_given_up", "home"))}
# Their input has a backslash, which needs a format now. It then draws no note.
FROM_STDIN = ("check -", "import -", "check --coordinator 1 -")
UPGRADED |= {line: line.replace(" ", " --format plain ", 1) for line in FROM_STDIN}
# The supervisor of `up` had a session with each node.
REMOVED |= {"json: .nodes[].report.classical_sessions.client owner number"}
REMOVED |= {f"avocado supervise --help: {option}" for option in ("--found", "--homes")}  # No manual has named them.
REMOVED |= {f"avocado --json {line}: json: .notes[] string" for line in FROM_STDIN}

# With --json, on a cluster that serves. Words in capitals stand for its files.
OWNER_COMMANDS = {"0.8": """\
up --dir D | status --dir D | status --cluster CLIENT | member list --dir D | member remove 1 --dir D
member add --dir D | member accept-loss --dir D | policy show --dir D | policy set POLICY --dir D
policy set --dir D POLICY | policy revoke somebody --dir D | policy audit --dir D | verify CAS --ca CA
measure PROGRAM | doctor | status --dir NEW | attest found NEW | attest show QUOTE
attest verify --kind sgx --evidence QUOTE --collateral COLLATERAL --at 2040-01-01T00:00:00Z
up --dir D --redis any | quorum --dir D | invite --dir D | invite list --dir D | login CAS --invite INVITE --out LOGIN
renew --cluster LOGIN | backup FULL --cluster CLIENT | backup FULL --cluster CLIENT --prefix a
backup SINCE --since FULL --cluster CLIENT | backup --verify SINCE --key KEY --ca CA
restore SINCE --cluster CLIENT | restore POLICY --cluster CLIENT | upgrade --dir D | ready --dir NEW
client add web --prefix web: --dir D | client list --dir D | client show web --dir D | client show nobody --dir D
client grant web read:web: --dir D | client rotate web --dir D | client revoke web --dir D | eviction --dir D
eviction volatile-ttl cache: --dir D | eviction nonsense --dir D | grow --dir D --groups 0 | rotate nonsense --dir D
client add app --all --password --deny flushall --dir D | client rotate app --overlap 1h --dir D | client show app --dir D
client rotate app --end-overlap --dir D | client pause --dir D | client resume --dir D
client add old --all --out ADDED --old-library --dir D | renew --cluster ADDED --client-only
verify CAS --ca CA --ca-out REDIS_CA
client add cache --prefix cache: --password --timeout-ms 200 --dir D | client show cache --dir D
client grant cache --timeout-ms default --dir D | grow --dir D --groups 16 --hash-tags --dry-run
gateway --dir D --ca-kind redis --ca-out REDIS_CA | get K2 --dir D
client add siem audit: --dir D | audit --cluster CLIENT --since 1h | grow --dir D --host-memory 2G --dry-run
member remove 3 --dir D --dry-run | member accept-loss --dir D --dry-run | member lost 1 --dir D
grow --dir D --workers 8 --dry-run | audit --cluster CLIENT --append EVENTS
restore FULL --cluster CLIENT --prefix a --to now --dry-run"""}

# These are there or not by the machine and the moment, and not by the release.
VARYING = re.compile(r"json: .*(copy_waits_for|\.checks\[\]\.(remedy|hint))")


def up_to(release, table):
    return [line for since, text in table.items() if RELEASES.index(since) <= RELEASES.index(release)
            for line in re.split(r" \| |\n", text)]


def json_facts(value, path=""):
    if isinstance(value, dict):
        return {fact for key, inner in value.items() for fact in json_facts(inner, f"{path}.{key}")}
    if isinstance(value, list):
        return {fact for inner in value for fact in json_facts(inner, f"{path}[]")}
    if path == ".status":
        return {f"json: {path} = {value}"}
    kind = {bool: "boolean", int: "number", float: "number", str: "string"}.get(type(value), "null")
    return {f"json: {path} {kind}"}


def facts_of(done):
    facts, rest = set(), done.stdout.decode()
    while rest.startswith("{"):  # a scan prints an object for each key
        value, end = json.JSONDecoder().raw_decode(rest)
        facts, rest = facts | json_facts(value), rest[end:].lstrip()
    return [f"exit {done.returncode}", *sorted(f for f in facts if not VARYING.match(f))]


def of_help(programs, release, commands=()):
    """`commands` are asked for their help even if `avocado --help` does not list them."""
    def ask(line):
        done = run(*line.split(), programs=programs)
        return done.stdout.decode() if done.returncode == 0 else ""

    def flags(line):
        return set(re.findall(r"(?<![\w-])--[a-z][a-z-]*", ask(line)))

    def listed(program):
        return re.findall(r"^  ([a-z]+) ", ask(f"{program} --help"), re.M)

    found = {f"{program} --help": sorted(flags(f"{program} --help")) for program in up_to(release, PROGRAMS)}
    found["avocado-bench --help"] += listed("avocado-bench")
    for command in commands or listed("avocado"):
        shown = flags(f"avocado {command} --help")
        if ask(f"avocado {command} --cluster x --timeout 1 --help"):  # it takes them, though its help may not say so
            shown |= {"--cluster", "--timeout"}
        if shown:
            found[f"avocado {command} --help"] = sorted(shown)
            found["avocado --help"].append(command)
    return found


def of_data_commands(c, programs, release):
    def play(line, prefix, *options):
        stdin = "put K7 seven\nincr K8 8\nget K7\nget K0\nscan K7\n" if line == "txn" else "K9\tC:\\new\n"
        line = UPGRADED.get(line, line) if programs == BUILD else line
        return c.avocado(*options, *line.replace("K", prefix).split(), programs=programs,
                         stdin=stdin.replace("K", prefix).encode())

    found, lines = {}, up_to(release, DATA_COMMANDS)
    with ThreadPoolExecutor(2) as pool:
        runs = pool.map(lambda how: [play(line, *how) for line in lines], (["plain/"], ["json/", "--json"]))
    for line, plain, as_json in zip(lines, *runs):
        found[f"avocado --json {line}"] = facts_of(as_json)
        is_prose = line.startswith(("import", "check", "stat", "del --prefix"))
        found[f"avocado {line}"] = [f"exit {plain.returncode}"] + ([] if is_prose else [f"out: {plain.stdout.decode()}"])
    return found


def of_monitoring_and_redis(c, programs):
    metrics = c.avocado("status", "--metrics", programs=programs).stdout.decode()
    port = int((c.dir / "gateway.port").read_text())
    with Connection(socket.create_connection(("127.0.0.1", port), HANG_S)) as redis:
        wait_for("the gateway has counted the keys", lambda: b"\ndb0:" in redis("INFO"))
        return {"metrics": sorted(re.findall(r"^# TYPE (.*)", metrics, re.M)),
                "Redis commands": sorted(name.decode() for name in redis("COMMAND", "LIST")),
                "Redis INFO": sorted(re.findall(r"^(\w+):", redis("INFO").decode(), re.M))}


def of_owner_commands(c, programs, release):
    sample = ROOT / "tests/attest/data/sgx/oasis-icelake"
    policy = (c.dir / "policy.yaml").read_text().replace("\npolicy: 1", "\npolicy: 2")
    (c.base / "next.yaml").write_text(policy)
    places = {"D": c.dir, "CLIENT": c.yaml, "POLICY": c.base / "next.yaml", "PROGRAM": programs / "avocadod",
              "CAS": (c.dir / "cas/address").read_text().strip(), "CA": c.dir / "ca/ca.crt", "NEW": c.base / "new",
              "QUOTE": sample / "quote.bin", "COLLATERAL": sample, "HISTORY": c.base / "history",
              "INVITE": run("avocado", "invite", "--client=owner", "--dir", c.dir, programs=programs).stdout.decode().strip(),
              "LOGIN": c.base / "client.yaml", "FULL": c.base / "full", "SINCE": c.base / "since",
              "KEY": c.dir / "recovery.key", "ADDED": c.base / "added/client.yaml", "REDIS_CA": c.base / "redis-ca.crt",
              "EVENTS": c.base / "events.jsonl"}
    c.avocado("put", "a-key", "for the restore of the prefix a", programs=programs)
    lines = ["avocado-bench --cluster CLIENT --workload mix --seconds 1 --warmup 0 --history HISTORY --rate 1000 --json -"]
    lines += [f"avocado --json {line}"
              for line in (*up_to(release, OWNER_COMMANDS), "down --dir D", "get a --cluster CLIENT --timeout 100ms")]
    found = {line: facts_of(run(*(places.get(w, w) for w in UPGRADED.get(line, line).split()), programs=programs))
             for line in lines}
    found["a history"] = sorted(json_facts(json.loads(places["HISTORY"].read_text().splitlines()[0])))
    return found


def of_everything(programs, release, commands=()):
    with ThreadPoolExecutor(1) as beside:
        helps = beside.submit(of_help, programs, release, commands)
        with Cluster("--memory", "huge", "--redis", "any", programs=programs, restart=True) as c:
            found = {**of_data_commands(c, programs, release),
                     **of_monitoring_and_redis(c, programs),
                     **of_owner_commands(c, programs, release)}
        return {**helps.result(), **found}


def record_of(release):
    return Path(__file__).with_name(f"surface-{release}.json")


def recorded(release):
    return json.loads(record_of(release).read_text())


def broken(found, release):
    """What the record has of these command lines and `found` has not."""
    return [f"{line}: {fact}" for line, facts in recorded(release).items() if line in found
            for fact in facts if fact not in found[line] and not REMOVED & {fact, f"{line}: {fact}"}]


if __name__ == "__main__":
    record_of(sys.argv[1]).write_text(json.dumps(of_everything(Path(sys.argv[2]), sys.argv[1]), indent=1) + "\n")
