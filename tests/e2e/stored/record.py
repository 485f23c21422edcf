#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the programs of a release, and packs what they have stored into RELEASE.tar.xz. See README.md.

The expected content is what this script has asked the release to store, and not what the release reads back.
"""

import argparse
import contextlib
import copy
import json
import os
import shutil
import socket
import subprocess
import sys
import tarfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parent / "cloud")]

from cluster import HANG_S, kill_all, run, wait_for  # noqa: E402
from data_disks import format_as_0_5, mounted, mounted_as_0_5  # noqa: E402
from gateway import Connection, Error  # noqa: E402
from stored.content import LIFE_S, call, text  # noqa: E402

LIBRARY = "#!lua name=lib\nredis.register_function('length', function(keys) return redis.call('LLEN', keys[1]) end)"
PASSWORD, PASSPHRASE = "a-password-for-tests-only", "a passphrase for tests"
ACCOUNTS = 2


def element(i):
    return f"element-{i:05}".ljust(40, ".")


def commit(redis, commands):
    for words in ["MULTI"], *commands:
        call(redis, *words)
    replies = call(redis, "EXEC")
    assert not any(isinstance(reply, Error) for reply in replies), replies


class Recorder:
    def __init__(self, release, programs, elements):
        self.release, self.number, self.elements = release, tuple(map(int, release.split("."))), elements
        # Folders keep the paths of themselves and of their programs, so these say nothing about the machine.
        self.base, self.programs = Path(f"/tmp/avocado-{release}"), Path(f"/tmp/avocado-{release}-programs")
        self.base.mkdir()
        self.programs.mkdir(0o755)
        for program in programs.glob("avocado*"):
            if program.is_file():
                Path(shutil.copy(program, self.programs)).chmod(0o755)
        # Each release has ports of its own. Other tests and `avocado up` choose theirs from 10000 on.
        self.next_port = 8200 + 97 * (self.number[1] % 16)
        self.expected = {"release": release}

    def since(self, *number):
        return self.number >= number

    def ports(self, n):
        taken = list(range(self.next_port, self.next_port + n))
        self.next_port += n
        return taken

    def avocado(self, *words, **more):
        done = run("avocado", *words, programs=self.programs, timeout=5 * HANG_S, **more)
        assert done.returncode == 0, f"{words}: {done.stdout.decode()}{done.stderr.decode()}"
        return done.stdout

    def up(self, folder, nodes, *durable):
        """Release 0.1 has neither disks nor a gateway, and dies on kernels that cannot supply the secret memory they map."""
        self.avocado("up", "--dir", folder, "--nodes", nodes, "--base-port", self.ports(32)[0], "--memory", "huge",
                     *([*durable, "--redis", "any"] if self.since(0, 2) else []))

    def redis(self, folder):
        def serves():
            with contextlib.suppress(OSError), connect() as redis:
                return redis("GET", "k") is None

        def connect():
            return Connection(socket.create_connection(("127.0.0.1", int((folder / "gateway.port").read_text())), HANG_S))

        wait_for("the gateway serves", serves)
        return connect()

    # ---- data ----
    # Each flush adds 4 KiB that cannot be compressed to every journal, so writes are few and large.

    def write_strings(self, yaml, data):
        """With every byte in keys and values, the longest key, and a time to live."""
        records = {bytes([i]) + b"k": bytes(range(i, min(i + 16, 256))) for i in range(0, 256, 51)}
        records |= {b"\xff" * 1024: b"\r\n", b"bytes": bytes(range(256)) * 8, b"empty": b"", b"doomed": b"x", b"count": b"7"}
        lines = (json.dumps({"key_hex": k.hex(), **({"value_hex": v.hex()} if v else {"value": ""})})
                 for k, v in records.items())
        self.avocado("--cluster", yaml, "import", "-", stdin="\n".join(lines).encode())
        self.avocado("--cluster", yaml, "put", "lease", "held", "--ttl", f"{LIFE_S // 86400}d")
        records[b"lease"] = b"held"
        data["content"] |= {f"0 {text(key)}": ["string", text(value)] for key, value in records.items()}
        data["expiring"].append("0 lease")

    def change_strings(self, yaml, data):
        self.avocado("--cluster", yaml, "txn", stdin=b"del doomed\nincr count 1\nput later y\n")
        self.avocado("--cluster", yaml, "append", "later", "z")
        del data["content"]["0 doomed"]
        data["content"] |= {"0 count": ["string", "8"], "0 later": ["string", "yz"]}

    def collections(self, data, db, n, kinds=("list", "set", "hash", "zset", "stream")):
        """The commands that add n elements to one key of each kind, and remove the first tenth."""
        added, gone, kept = range(n), range(n // 10 + 1), range(n // 10 + 1, n)
        commands = {
            "list": [["RPUSH", "list", *map(element, added)], ["LTRIM", "list", len(gone), -1]],
            "set": [["SADD", "set", *map(element, added)], ["SREM", "set", *map(element, gone)]],
            "hash": [["HSET", "hash", *(w for i in added for w in (element(i), i))], ["HDEL", "hash", *map(element, gone)],
                     ["EXPIRE", "hash", LIFE_S]],
            "zset": [["ZADD", "zset", *(w for i in added for w in (i + 0.5, element(i)))],
                     ["ZREM", "zset", *map(element, gone)]],
            "stream": [["EVAL", "for i = 1, #ARGV do redis.call('XADD', KEYS[1], i, 'n', ARGV[i]) end", 1, "stream",
                        *map(element, added)],
                       ["XGROUP", "CREATE", "stream", "group", 0],
                       ["XREADGROUP", "GROUP", "group", "reader", "COUNT", len(gone) + 2, "STREAMS", "stream", ">"],
                       ["XACK", "stream", "group", *(i + 1 for i in gone)], ["XTRIM", "stream", "MINID", len(gone) + 1]]}
        values = {
            "list": list(map(element, kept)),
            "set": list(map(element, kept)),
            "hash": {element(i): str(i) for i in kept},
            "zset": [w for i in kept for w in (element(i), f"{i}.5")],
            "stream": {"entries": [[f"{i + 1}-0", ["n", element(i)]] for i in kept],
                       "groups": {"group": {"last": f"{kept[1] + 1}-0",
                                            "pending": [[f"{i + 1}-0", "reader"] for i in kept[:2]]}}}}
        data["content"] |= {f"{db} {kind}": [kind, values[kind]] for kind in kinds}
        data["expiring"].append(f"{db} hash")
        return [["SELECT", db], *(words for kind in kinds for words in commands[kind]), ["SELECT", 0]]

    def write_objects(self, redis, data):
        commands = [*self.collections(data, 0, 5), *self.collections(data, 9, self.elements),
                    ["PFADD", "sketch", *range(20)], ["SETBIT", "bits", 15, 1]]
        if self.since(0, 4):
            commands += [["SET", "", "no name"], ["SET", "k" * 2000, "a long name"], ["SETRANGE", "large", 1 << 20, "end"],
                         ["HSET", "fields", "stays", 1, "ends", 2], ["HEXPIRE", "fields", LIFE_S, "FIELDS", 1, "ends"]]
            data["content"] |= {"0 ": ["string", "no name"], "0 " + "k" * 2000: ["string", "a long name"],
                                "0 large": ["string", "\0" * (1 << 20) + "end"],
                                "0 fields": ["hash", {"stays": "1", "ends": "2"}]}
            data["expiring"].append("0 fields ends")
        commit(redis, commands)
        call(redis, "FUNCTION", "LOAD", LIBRARY)
        data["content"] |= {"0 sketch": ["string", text(call(redis, "GET", "sketch"))], "0 bits": ["string", "\0\1"]}
        data["has_function"] = True

    def compact(self, folder):
        """Overwrites a key until the journal has moved to its second file, which begins with a snapshot of the data."""
        first, second = (folder / f"disk/node-1/shard-0.{name}" for name in "ab")
        with self.redis(folder) as redis:
            while second.stat().st_size == 0:
                call(redis, "SET", "filler", bytes(8000))
            call(redis, "DEL", "filler")
        wait_for("the snapshot is complete", lambda: first.stat().st_size == 0)

    # ---- clients and the policy ----

    def admit_clients(self, folder, address, logins):
        """Returns the audit log, in which alice has logged in and mallory was revoked."""
        policy = self.avocado("policy", "--dir", folder, "show")
        version = int(policy.split(b"\npolicy: ")[1].split()[0])
        own = self.base / "own.yaml"
        own.write_bytes(policy.replace(b"\npolicy: %d" % version, b"\n# the owner's\npolicy: %d" % (version + 1)))
        self.avocado("policy", "--dir", folder, "set", own)
        own.unlink()
        for name in "alice", "mallory":
            (logins / name).mkdir(parents=True)
            out = ("--client", name, "--out", logins / name / "client.yaml")
            if self.since(0, 3):
                self.avocado("client", "--dir", folder, "add", name, "--all")
            if self.since(0, 2):
                invite = self.avocado("invite", "--dir", folder, "--client", name)
                (logins / "invite").write_bytes(invite)
                self.avocado("login", address, "--invite", logins / "invite", *out)
                (logins / "invite").unlink()
            else:
                self.avocado("verify", address, "--ca", folder / "ca/ca.crt", "--owner-key", folder / "owner.key", *out)
        if self.since(0, 3):
            self.avocado("client", "--dir", folder, "add", "web", "--prefix", "co", "--password-file", "-",
                         stdin=PASSWORD.encode())
        self.avocado("policy", "--dir", folder, "revoke", "mallory")
        return json.loads(self.avocado("policy", "--dir", folder, "audit", "--json"))["log"]

    # ---- the fixtures ----

    def stopped(self):
        """One node after `down`, its clients, its backups and its export."""
        folder, data = self.base / "stopped", {"content": {}, "expiring": []}
        yaml = folder / "client.yaml"
        self.up(folder, 1, "--durable")
        data["audit"] = self.admit_clients(folder, (folder / "cas/address").read_text().strip(), self.base / "stopped-logins")
        data["password"] = PASSWORD if self.since(0, 3) else None
        self.expected["stopped"] = data
        if self.since(0, 2):
            self.write_strings(yaml, data)
            if self.since(0, 3):
                with self.redis(folder) as redis:
                    self.write_objects(redis, data)
            self.avocado("--cluster", yaml, "backup", self.base / "full.backup")
            self.expected["full"] = copy.deepcopy(data)
            self.compact(folder)
            self.change_strings(yaml, data)
            if self.since(0, 3):
                with self.redis(folder) as redis:
                    commit(redis, [["DEL", "set"], ["SELECT", 9], ["RPUSH", "list", "last"]])
                del data["content"]["0 set"]
                data["content"]["9 list"][1].append("last")
            self.avocado("--cluster", yaml, "backup", self.base / "incremental.backup", "--since", self.base / "full.backup")
            (self.base / "export").write_bytes(self.avocado("--cluster", yaml, "export"))
        self.avocado("down", "--dir", folder)

    def transfer(self, redis, account, acknowledged):
        with redis, contextlib.suppress(OSError):
            while True:
                reply = redis.pipeline("MULTI", f"DECR from:{account}", f"INCR to:{account}", "EXEC")[-1]
                if isinstance(reply, Error):
                    return
                acknowledged[account] += 1

    def cut(self):
        """Three nodes, all of whose processes are killed at one moment, while transactions commit."""
        folder, data = self.base / "cut", {"content": {}, "expiring": []}
        yaml = folder / "client.yaml"
        self.up(folder, 3, "--flush-interval", 0)
        self.expected["cut"] = data
        if not self.since(0, 2):
            kill_all(folder)
            return
        self.write_strings(yaml, data)
        if self.since(0, 3):
            with self.redis(folder) as redis:
                commit(redis, self.collections(data, 9, self.elements, ["hash"]))
            self.avocado("grow", "--dir", folder, "--groups", 2)
        data["transfers"] = acknowledged = [0] * ACCOUNTS
        clients = [threading.Thread(target=self.transfer, args=(redis, account, acknowledged))
                   for account, redis in enumerate([self.redis(folder) for _ in range(ACCOUNTS)])]
        for client in clients:
            client.start()
        while min(acknowledged) < 1:
            assert all(client.is_alive() for client in clients), "a transfer has failed"
            time.sleep(0.001)
        kill_all(folder)
        for client in clients:
            client.join()

    def machines(self):
        """`init`, two more members of its CAS and three nodes, after a power cut."""
        base, data = self.base / "machines", {"content": {}, "expiring": []}
        base.mkdir()
        ports = self.ports(24)[::4]
        cas, address = base / "cas-1", f"127.0.0.1:{ports[0]}"
        self.avocado("init", "--listen", address, "--dir", cas, "--flush-interval", 0, "--workers", 2)
        with ThreadPoolExecutor(3) as pool:
            joins = [pool.submit(self.avocado, "join", address, "--dir", base / f"node-{i}", "--invite", cas / "invite",
                                 "--port", ports[2 + i], "--memory", "huge") for i in (1, 2, 3)]
            for join in joins:
                join.result()
        for i in 2, 3:
            (base / "invite").write_bytes(self.avocado("invite", "--dir", cas, "--for", "cas"))
            self.avocado("join", address, "--dir", base / f"cas-{i}", "--invite", base / "invite", "--cas",
                         "--listen", f"127.0.0.1:{ports[i - 1]}")
        (base / "invite").unlink()
        data["address"], data["audit"] = address, self.admit_clients(cas, address, self.base / "machines-logins")
        self.write_strings(self.base / "machines-logins/alice/client.yaml", data)
        self.expected["machines"] = data
        for folder in base.iterdir():
            kill_all(folder)

    def guest_disk(self):
        """The journal of `stopped` on a data disk, which is made and mounted as the release's guest does it."""
        disk, mount = self.base / "guest.img", self.base / "mount"
        mount.mkdir()
        with open(disk, "wb") as file:
            file.truncate((16 << 20) + 2 * sum(f.stat().st_size for f in (self.base / "stopped/disk").rglob("*")))
        if self.since(0, 6):
            subprocess.run([self.programs / "avocado-disk", "format", disk], check=True)
            mounting = mounted(self.programs / "avocado-disk", disk, mount)
        else:
            format_as_0_5(disk)
            mounting = mounted_as_0_5(disk, mount)
        with mounting:
            for file in sorted((self.base / "stopped/disk").rglob("*")):
                target = mount / file.relative_to(self.base / "stopped/disk")
                if file.is_dir():
                    target.mkdir()
                    continue
                with open(target, "wb", 0) as written:
                    written.write(file.read_bytes())
                    os.fsync(written)
        mount.rmdir()

    def owner(self):
        """The folder of `owner init`, with a key whose passphrase PowerShell has saved. The command contacts no machine."""
        phrase = self.base / "passphrase"
        phrase.write_bytes(f"\ufeff{PASSPHRASE}\r\n".encode("utf-16-le"))
        (self.base / "rules.yaml").write_text(f"version: 2\nsoftware:\n  mrenclave: [{'ab' * 32}]\n")
        self.avocado("owner", "init", "--dir", self.base / "owner", "--machines", "127.0.0.1,127.0.0.2,127.0.0.3",
                     "--accept", self.base / "rules.yaml", "--software", self.base / "stopped/sw/root/root_ca.pem",
                     "--passphrase", env={"AVOCADO_OWNER_PASSPHRASE_FILE": str(phrase)})

    def pack(self, folder):
        def neutral(member):
            if "log" in Path(member.name).parts or not (member.isfile() or member.isdir() or member.issym()):
                return None
            member.uid, member.gid, member.uname, member.gname, member.mtime = 0, 0, "", "", int(member.mtime)
            return member

        (self.base / "expected.json").write_text(json.dumps(self.expected, indent=1))
        with tarfile.open(folder / f"{self.release}.tar.xz", "w:xz", preset=9) as archive:
            for path in sorted(self.base.iterdir()):
                archive.add(path, path.name, filter=neutral)

    def record(self, out):
        self.expected["began"] = int(time.time())
        try:
            self.stopped()
            self.cut()
            if self.since(0, 2):
                self.machines()
            if self.since(0, 3):
                self.guest_disk()
            if self.since(0, 6):
                self.owner()
            self.expected["ended"] = int(time.time()) + 1
            self.pack(out)
        finally:
            for folder in self.base.rglob("run"):
                kill_all(folder.parent)
            shutil.rmtree(self.programs)
        shutil.rmtree(self.base)


def main():
    p = argparse.ArgumentParser(prog="record.py", description=__doc__.splitlines()[0])
    p.add_argument("release", help="such as 0.8")
    p.add_argument("programs", type=Path, help="the folder with its programs")
    p.add_argument("--elements", type=int, default=220, help="of each collection that takes pages (default %(default)s)")
    p.add_argument("--out", type=Path, default=HERE, help="the folder for the archive (default: that of this script)")
    args = p.parse_args()
    Recorder(args.release, args.programs, args.elements).record(args.out)


if __name__ == "__main__":
    main()
