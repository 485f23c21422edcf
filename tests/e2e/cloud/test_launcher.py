# SPDX-License-Identifier: Apache-2.0
"""avocado-launcher, in a mount namespace that is laid out like a guest. A shell stands in for each role's program."""

import os
import shutil
import subprocess
import tempfile
import unittest
from unittest import mock

from cluster import BUILD, HANG_S

GUEST = r"""
mount -t tmpfs -o mode=755 none "$1" && cd "$1"
mkdir bin data dev guest old proc run sys usr
mount --rbind /usr usr && ln -s usr/lib usr/lib64 .
for folder in data dev run; do mount -t tmpfs -o mode=755 none $folder; done
mount -t proc none proc && mount -t sysfs none sys
mknod -m 666 dev/null c 1 3 && touch dev/tpmrm0
install -m 4755 "$2" guest/launcher
for program in avocadod avocado-cas avocado-gateway avocado-backup; do
    ln -s launcher guest/$program
    printf '#!/usr/bin/bash\nPATH=/usr/bin\n%s\n' "$3" >bin/$program && chmod 755 bin/$program
done
for role in replica cas gateway backup; do mkdir -p run/evidence/$role && touch run/evidence/$role/$role; done
chmod 700 run/evidence
mkdir -p data/host/{journals,backup} run/host/{ca,run,cas-member/{ca,cas}}
touch data/host/journals/log run/host/{machine.json,ca/ca.crt,cas-member/{ca/ca.crt,cas/cas.db}}
chown -R 100:100 run/host && chmod -R go= run/host
pivot_root . old && umount -l /old
exec setpriv --reuid "$4" --regid "$4" --clear-groups --inh-caps +kill --ambient-caps +kill bash -c "$5"
"""
JOINS = "--cas 192.0.2.1:7000 --cas-ca ca/ca.crt --evidence agent:/run/evidence"
COMMANDS = {"replica": f"/guest/avocadod {JOINS}/replica --node 1",
            "cas": "/guest/avocado-cas --guest --state cas/cas.db --evidence agent:/run/evidence/cas",
            "gateway": f"/guest/avocado-gateway {JOINS}/gateway --listen tls:192.0.2.1:6379",
            "backup": f"/guest/avocado-backup {JOINS}/backup --out run/backup/sealed"}


def has_mapped_tmpfs():
    return tuple(int(part) for part in os.uname().release.split("-")[0].split(".")[:2]) >= (6, 3)


@unittest.skipUnless(os.geteuid() == 0 and has_mapped_tmpfs() and shutil.which("pivot_root"), "needs root and Linux 6.3")
class Launcher(unittest.TestCase):
    def launch(self, command, program="echo started", user=100):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        return subprocess.run(["unshare", "--mount", "--net", "bash", "-ec", GUEST, "-", folder, BUILD / "avocado-launcher",
                               program, str(user), command], capture_output=True, text=True, timeout=HANG_S, umask=0o022,
                              env={"PATH": "/usr/sbin:/usr/bin"})

    def output(self, command, program):
        done = self.launch(command, program)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.split()

    def test_each_role_has_its_own_user_agent_and_files(self):
        files = {"replica": ["ca/ca.crt", "disk/log"], "cas": ["cas-member/ca/ca.crt", "cas-member/cas/cas.db"],
                 "gateway": ["ca/ca.crt"], "backup": ["cas-member/ca/ca.crt"]}
        users = set()
        for role, command in COMMANDS.items():
            user, *seen = self.output(command, "id -u; find /data /dev /run ! -type d -readable 2>/dev/null | sort")
            self.assertEqual(seen, ["/dev/null", f"/run/evidence/{role}", *(f"/run/host/{name}" for name in files[role])])
            users.add(user)
        self.assertEqual(len(users - {"0", "100"}), 4)

    def test_the_cas_reads_the_event_logs(self):
        program = "cat /run/event-logs/tpm || echo hidden; touch /run/event-logs/tpm || echo unchanged"
        self.enterContext(mock.patch(f"{__name__}.GUEST", GUEST.replace("pivot_root", "mkdir run/event-logs; echo log >run/event-logs/tpm; pivot_root")))
        self.assertEqual([self.output(COMMANDS[role], program) for role in ("cas", "gateway")], [["log", "unchanged"], ["hidden", "unchanged"]])

    def test_a_role_has_no_privilege_and_sees_no_other_process(self):
        program = r"""grep -E '^(CapPrm|CapAmb|NoNewPrivs|Seccomp):' /proc/self/status | cut -f2 | tr -s 0
            echo ${INHERITED:-none}; [ -e /proc/self/fd/7 ] || echo closed; [ -e /proc/$PPID ] || echo hidden
            unshare --user true 2>/dev/null || echo denied"""
        self.assertEqual(self.output(f"INHERITED=1 {COMMANDS['gateway']} 7</run/host; true", program),
                         ["0", "0", "1", "2", "none", "closed", "hidden", "denied"])

    def test_the_supervisor_reads_what_a_role_writes(self):
        self.assertEqual(self.output(f"{COMMANDS['cas']} && cat /run/host/cas-member/cas/pass", "echo word >cas/pass"), ["word"])

    def test_only_the_supervisor_starts_a_role(self):
        for done in (self.launch(COMMANDS["cas"], user=65534), self.launch(COMMANDS["gateway"], program=COMMANDS["cas"])):
            self.assertEqual((done.returncode, done.stdout), (2, ""))
            self.assertIn("only for the supervisor", done.stderr)

    def test_the_supervisor_chooses_no_key_path_or_plain_listener(self):
        for command, option in ((COMMANDS["cas"].replace("--guest", ""), "--guest"),
                                (COMMANDS["cas"].replace("--guest", "--name --guest"), "--name"),
                                (COMMANDS["cas"] + " --seal-key ca/ca.crt", "--seal-key"),
                                (COMMANDS["gateway"] + " --listen 0.0.0.0:6380", "--listen"),
                                (COMMANDS["gateway"] + " --evidence agent:/run/evidence/cas", "--evidence"),
                                (COMMANDS["backup"] + " --out /proc/self/mem", "--out"),
                                (COMMANDS["replica"] + " --listen", "--listen")):
            done = self.launch(command)
            self.assertEqual((done.returncode, done.stdout), (2, ""), command)
            self.assertIn(f"{option} is missing, or not permitted", done.stderr)

    def test_no_link_of_the_supervisor_is_followed(self):
        done = self.launch(f"rmdir /run/host/run; ln -s /run/evidence/cas /run/host/run; {COMMANDS['gateway']}")
        self.assertEqual((done.returncode, done.stdout), (3, ""))
        self.assertEqual(self.output(f"ln -s /proc/self/status /run/host/ca/link; {COMMANDS['gateway']}",
                                     "cat ca/link || echo refused"), ["refused"])
