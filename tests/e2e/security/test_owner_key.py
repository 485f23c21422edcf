# SPDX-License-Identifier: Apache-2.0
"""The owner's key with a passphrase, and in tokens of SoftHSM from which it cannot be extracted."""

import contextlib
import glob
import os
import pty
import shutil
import subprocess
import termios
import unittest
from unittest import mock

from cluster import BUILD, HANG_S, OK, REFUSED, UNAVAILABLE, USAGE, Cluster, run
from guest_roles import SiteCase, found_in, openssl

MODULE = "/usr/lib/softhsm/libsofthsm2.so"
SPY = glob.glob("/usr/lib/*/pkcs11-spy.so")  # It logs each call to a module.
PRESENT, NEXT = "AVOCADO_OWNER_PASSPHRASE_FILE", "AVOCADO_NEW_OWNER_PASSPHRASE_FILE"
PHRASE, PINS = "a secret phrase", {"a": "secret-pin-a", "b": "secret-pin-b"}


class KeyCase(SiteCase):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ))
        self.key = self.site.laptop / "owner.key"

    def secrets(self, present=None, following=None):
        for variable, secret in (PRESENT, present), (NEXT, following):
            os.environ.pop(variable, None)
            if secret is not None:
                (self.site.base / variable).write_text(secret + "\n")
                os.environ[variable] = str(self.site.base / variable)

    def owner(self, *words):
        """Runs without a terminal, even if the tests have one."""
        return subprocess.run([BUILD / "avocado", *map(str, words), "--dir", self.site.laptop], capture_output=True,
                              stdin=subprocess.DEVNULL, timeout=HANG_S, start_new_session=True)

    def typed(self, answers, *words):
        """Returns the exit code on a terminal, which must prompt once for each answer and echo none."""
        master, slave = pty.openpty()
        seen, prompts = b"", 0
        with subprocess.Popen(["setsid", "--ctty", "timeout", "--foreground", str(HANG_S), BUILD / "avocado", *words,
                               "--dir", self.site.laptop], stdin=slave, stdout=slave, stderr=slave) as process:
            os.close(slave)
            with contextlib.suppress(OSError):
                while True:
                    seen += os.read(master, 4096)
                    if seen.count(b"Enter the") > prompts:
                        self.eventually("the echo is off", lambda: not termios.tcgetattr(master)[3] & termios.ECHO)
                        os.write(master, "".join(answers[prompts:prompts + 1]).encode() + b"\n")
                        prompts += 1
        os.close(master)
        self.assertEqual((prompts, [a for a in answers if a.encode() in seen]), (len(answers), []), seen)
        return process.returncode

    def start_cas(self, *options):
        s = self.site
        self.expect(s.init("--cas", s.cas[0], *options), OK)
        s.boot_cas(0)
        self.expect(self.owner("guests", "found"), OK)

    def refuses(self, code, reason, *words):
        def files():
            return {path: path.read_bytes() for path in self.site.laptop.rglob("*") if path.is_file()}

        before = files()
        self.assertNotIn(b"secret", self.expect(self.owner(*words), code, reason).stderr)
        self.assertEqual(files(), before)


class Passphrase(KeyCase):
    def test_prompts_and_rotations(self):
        s = self.site
        self.secrets("")
        self.expect(s.init("--passphrase"), USAGE, "1 to 512")
        self.assertFalse(s.laptop.exists())
        self.secrets(PHRASE)
        self.expect(s.init("--passphrase", folder=s.base / "other"), OK, "recovery.key has no passphrase")
        self.assertIn("ENCRYPTED", (s.base / "other/owner.key").read_text())
        plain = openssl("ecparam", "-genkey", "-name", "prime256v1", stdin=b"")
        (s.base / "own.key").write_bytes(openssl("ec", "-aes256", "-passout", f"file:{s.base / PRESENT}", stdin=plain))
        self.start_cas("--owner-key", s.base / "own.key")
        self.secrets("a wrong secret")
        for words in ("rotate", "owner"), ("owner", "accept", s.rules), ("client", "add", "web", "--all"), ("renew",):
            self.refuses(REFUSED, "passphrase is wrong", *words)
        os.environ[PRESENT] = PHRASE
        self.refuses(UNAVAILABLE, "must name a file", "policy", "show")
        self.secrets()
        self.refuses(UNAVAILABLE, PRESENT, "policy", "show")

        self.assertEqual(self.typed([PHRASE], "guests", "found"), OK)
        self.assertEqual(self.typed(["mistyped"], "guests", "found"), REFUSED)
        self.typed([], "status")
        self.assertEqual(self.typed([PHRASE], "rotate", "owner"), OK)
        self.assertEqual(self.typed([PHRASE, "second one", "mistyped"], "rotate", "owner", "--passphrase"), USAGE)
        self.assertEqual(self.typed([PHRASE, "second one", "second one"], "rotate", "owner", "--passphrase"), OK)
        self.assertIn("ENCRYPTED", self.key.read_text())
        self.assertEqual(openssl("pkey", "-pubout", "-in", self.key, "-passin", "stdin", stdin=b"second one"),
                         (s.laptop / "owner.pub").read_bytes())
        self.assertEqual(self.typed(["second one"], "rotate", "owner", "--no-passphrase"), OK)
        self.expect(self.owner("policy", "show"), OK)

    def test_files_as_people_save_them(self):
        s = self.site
        file = s.base / "phrase"
        os.environ[PRESENT] = str(file)

        def with_file(saved, *words):
            file.write_bytes(saved)
            shutil.rmtree(s.base / "other", ignore_errors=True)
            return s.init(*words, folder=s.base / "other")

        powershell = f"\ufeff{PHRASE}\r\n".encode("utf-16-le")
        self.expect(with_file(powershell, "--passphrase"), OK)
        openssl("pkey", "-in", s.base / "other/owner.key", "-passin", "stdin", stdin=PHRASE.encode())
        self.expect(with_file(PHRASE.encode("utf-16-le"), "--passphrase"), USAGE, "zero byte")
        plain = openssl("ecparam", "-genkey", "-name", "prime256v1", stdin=b"")
        for name, phrase in ("whole", PHRASE.encode()), ("cut", powershell[:3]):  # Release 0.6 made the second.
            file.write_bytes(phrase + b"\n")
            (s.base / name).write_bytes(openssl("ec", "-aes256", "-passout", f"file:{file}", stdin=plain))
        for saved in (f"\ufeff{PHRASE}\r\n".encode(code) for code in ("utf-8", "utf-16-be", "utf-32-le")):
            self.assertNotIn(b"warning", self.expect(with_file(saved, "--owner-key", s.base / "whole"), OK).stderr)
        for saved in powershell, PHRASE.encode():
            self.expect(with_file(saved, "--owner-key", s.base / "cut"), OK, "avocado rotate owner --passphrase")

    def test_a_supervisor_keeps_a_key_that_it_can_read(self):
        self.secrets(None, PHRASE)
        with Cluster(nodes=1) as c:
            self.expect(run("avocado", "rotate", "owner", "--passphrase", "--dir", c.dir), USAGE, "unattended")
            self.assertFalse((c.dir / "owner.key.new").exists())

    def test_no_enclave_links_this(self):
        for program in "avocado", "avocadod-enclave", "avocado-cas", "avocado-gateway", "avocado-backup", "avocado-resolver":
            code = (BUILD / program).read_bytes()
            self.assertEqual(b"ENGINE_by_id" in code or b"OSSL_STORE_open" in code, program == "avocado", program)


@unittest.skipUnless(SPY and shutil.which("softhsm2-util") and glob.glob("/usr/lib/*/engines-3/pkcs11.so"),
                     "needs softhsm2, opensc and libengine-pkcs11-openssl")
class Token(KeyCase):
    def setUp(self):
        super().setUp()
        base = self.site.base
        (base / "tokens").mkdir()
        (base / "softhsm.conf").write_text(f"directories.tokendir = {base}/tokens\n")
        os.environ |= {"SOFTHSM2_CONF": f"{base}/softhsm.conf", "PKCS11SPY": MODULE, "PKCS11SPY_OUTPUT": f"{base}/calls",
                       "PKCS11_MODULE_PATH": MODULE, "LSAN_OPTIONS": "detect_leaks=0"}  # An engine is never freed.
        for label, pin in PINS.items():
            subprocess.run(["softhsm2-util", "--init-token", "--free", "--label", label, "--pin", pin, "--so-pin", "123456"],
                           check=True, capture_output=True)

    def tool(self, token, *words):
        return subprocess.run(["pkcs11-tool", "--module", MODULE, "--token-label", token, "--pin", PINS[token], *words],
                              check=True, capture_output=True).stdout

    def make(self, token, number, *options, kind="EC:prime256v1"):
        self.assertIn(b"never extractable", self.tool(token, "--keypairgen", "--key-type", kind, "--label", f"key{number}",
                                                      "--id", f"{number:02}", *options))
        return f"pkcs11:token={token};object=key{number}"

    def test_the_owners_commands(self):
        s, uri = self.site, self.make("a", 1)
        self.secrets(PINS["a"])
        self.serve("--owner-key", uri)
        self.edit_policy("certificate_lifetime: 30d", "certificate_lifetime: 20d")
        self.secrets()
        self.assertEqual(self.typed([PINS["a"]], "owner", "accept", s.rules), OK)
        self.expect(self.owner("status"), OK)
        self.secrets(PINS["a"])
        for words in (("client", "add", "web", "--all"), ("client", "revoke", "web"), ("status",), ("renew",), ("member", "list"),
                      ("backup", s.base / "backup"), ("del", "greeting"), ("restore", s.base / "backup"), ("upgrade", "--hold")):
            self.assertNotIn(b"cannot use", self.expect(self.owner(*words), OK).stderr)
        self.expect(s.client("policy", "audit", "--owner-key", uri), OK, "web")
        s.stop("cas0", "cas1", "cas2")
        s.boot_cas(0, 1, 2)
        self.says("cas0", "or its owner", 2)
        self.expect(self.owner("recover"), OK, "The CAS is recovered")
        self.has_the_data()
        for folder in s.laptop, s.hosts:
            self.assertEqual(found_in(folder, {"the PIN": PINS["a"].encode()}), set())

    def test_rotations_between_all_kinds(self):
        s, secret = self.site, None
        self.start_cas()
        for option, following in ((f"--new-key={self.make('a', 1)}", PINS["a"]),
                                  (f"--new-key={self.make('a', 2, kind='EC:secp384r1')}", None),  # It needs one login.
                                  (f"--new-key={self.make('b', 3, '--always-auth')}", PINS["b"]),
                                  (f"--new-key={self.make('b', 4, '--always-auth')}?module-path={SPY[0]}", PINS["b"]),
                                  ("--passphrase", PHRASE), (f"--new-key={self.make('a', 5, kind='EC:secp521r1')}", PINS["a"]),
                                  ("--no-passphrase", None), ("--passphrase", PHRASE)):
            former = shutil.copy(self.key, s.base)
            self.secrets(secret, following)
            self.expect(self.owner("rotate", "owner", option), OK, "is replaced")
            self.expect(s.client("policy", "show", "--owner-key", former), REFUSED, "owner")
            self.secrets(secret := following or secret)
            self.expect(self.owner("policy", "show"), OK)

    def test_an_interrupted_rotation_ends_with_the_key_that_is_asked_for(self):
        uri, pending = self.make("a", 1), self.site.laptop / "owner.key.new"
        self.start_cas()
        first = self.key.read_text()
        pending.write_bytes(openssl("ecparam", "-genkey", "-name", "prime256v1", stdin=b""))
        self.secrets(None, PINS["a"])
        self.expect(self.owner("rotate", "owner", "--new-key", uri), OK)
        self.key.rename(pending)  # The CAS has switched, and the folder has not.
        self.key.write_text(first)
        self.expect(self.owner("rotate", "owner", "--new-key", uri), OK)
        self.assertEqual((self.key.read_text(), pending.exists()), (uri, False))

    def test_failures_are_explained_and_change_nothing(self):
        s, uri, other = self.site, f"{self.make('a', 1)}?module-path={SPY[0]}", self.make("b", 2)
        self.secrets("wrong-secret")
        self.expect(s.init("--owner-key", uri), REFUSED, "refuses the PIN")
        self.assertFalse(s.laptop.exists())
        self.secrets(PINS["a"], PINS["b"])
        self.start_cas("--owner-key", uri)
        mismatched, without_public = self.make("b", 3), self.make("b", 6)
        for number in "03", "06":
            self.tool("b", "--delete-object", "--type", "pubkey", "--id", number)
        self.tool("b", "--keypairgen", "--key-type", "EC:prime256v1", "--label", "twin", "--id", "03")
        for new, code, reason in (
                ("pkcs11:token=c;object=key1", UNAVAILABLE, "token is missing"), (other + "0", UNAVAILABLE, "no such key"),
                (f"{other}?module-path={s.base}/none.so", UNAVAILABLE, "module cannot be loaded"), (uri, USAGE, "already"),
                (other + "?pin-value=secret", USAGE, "remove pin-value"), (other + ";pin=secret", USAGE, "may have only"),
                ("pkcs:pin-value=secret", USAGE, "name a key"), ("pkcs11:token=b", USAGE, "name a key"),
                (f"{other}?pin-source=file:{s.base / PRESENT}", REFUSED, "refuses the PIN"),
                (self.make("b", 4, kind="rsa:2048"), USAGE, "P-256"), (self.make("b", 5, kind="EC:secp256k1"), USAGE, "P-256"),
                (without_public, USAGE, "public key"),
                (mismatched, USAGE, "no valid signatures"), (s.rules, USAGE, "no private key")):
            with self.subTest(new):
                self.refuses(code, reason, "rotate", "owner", "--new-key", new)
        self.refuses(USAGE, "--new-key URI", "rotate", "all")
        with mock.patch.dict(os.environ, OPENSSL_ENGINES=str(s.base)):
            self.refuses(UNAVAILABLE, "libengine-pkcs11-openssl", "policy", "show")
        self.expect(self.owner("policy", "show"), OK)

        self.secrets("wrong-secret")
        for words in ("owner", "bootstrap"), ("status", "--metrics"), ("recover",), ("rotate", "owner"), ("member", "list"):
            (s.base / "calls").unlink()
            self.assertIn(b"refuses the PIN", self.owner(*words).stderr)
            self.assertEqual((s.base / "calls").read_text().count("C_Login"), 1, words)
        self.key.chmod(0o666)
        self.refuses(UNAVAILABLE, "writable only by you", "policy", "show")
