# SPDX-License-Identifier: Apache-2.0
"""avocado measure for confidential guests, against digests that others computed."""

import json
import struct
import tempfile
from pathlib import Path
from uuid import UUID

from cluster import OK, USAGE, Case, run

FIRMWARE = Path(__file__).resolve().parents[2] / "attest/data/firmware"
SEV, PLAIN = FIRMWARE / "AmdSev.bin", FIRMWARE / "OvmfX64.bin"
ONE_CPU = ("--vcpus", "1", "--vcpu-type", "EPYC-v4")
EMPTY = ("--kernel", "/dev/null", "--initrd", "/dev/null")


def example_tdvf(code_at=0x20000):
    """What MRTD covers of the example firmware of google/gce-tcb-verifier (74582c0)."""
    def entry(data, guid):
        return data + struct.pack("<H", len(data) + 18) + UUID(guid).bytes_le

    size, metadata_at = 2 << 20, 0x110
    sections = [(code_at, 0x1e0000, 0xffe20000, 0x1e0000, 0, 1), (0, 0x20000, 0xffe00000, 0x20000, 1, 0),
                (0, 0, 0x810000, 0x10000, 3, 0), (0, 0, 0x80b000, 0x2000, 3, 0),
                (0, 0, 0x809000, 0x2000, 2, 0), (0, 0, 0x800000, 0x6000, 3, 0)]
    head = bytes(metadata_at) + b"TDVF" + struct.pack("<III", 208, 1, len(sections))
    head += b"".join(struct.pack("<IIQQII", *s) for s in sections)
    table = b"".join(entry(struct.pack("<I", n), guid) for n, guid in (
        (size - metadata_at, "e47a6535-984a-4798-865e-4685a7bf8ec2"),
        (size, "dc886566-984a-4798-a75e-5585a7bf67cc"),
        (0xff0000ff, "00f771de-1a7e-4fcb-890e-68c77e2fb44e")))
    tail = entry(table, "96b582de-1fb2-45f7-baea-a366c55a082d") + bytes(32)
    return head.ljust(size - len(tail), b"\0") + tail


def measure(kind, *words):
    return run("avocado", "measure", "--kind", kind, *words)


class Launch(Case):
    def file(self, data):
        f = self.enterContext(tempfile.NamedTemporaryFile(buffering=0))
        f.write(data)
        return f.name

    def test_snp_digests_that_sev_snp_measure_publishes(self):
        for words, digest in (
            ((SEV, *ONE_CPU, *EMPTY, "--append", "console=ttyS0 loglevel=7", "--guest-features", "0x21"),
             "803f691094946e42068aaa3a8f9e26a5c89f36f7b73ecfb28c653360fe4b3aba7e534442e7e1e17895dfe778d0228977"),
            ((SEV, *ONE_CPU),
             "19358ba9a7615534a9a1e2f0dfc29384dcd4dcb7062ff9c6013b26869a5fc6ecabe033c48dd6f6db5d6d76e7c5df632d"),
            ((SEV, "--vcpus", "4", "--vcpu-type", "0x800f12", *EMPTY),
             "5061fffb019493a903613d56d54b94912a1a2f9e4502385f5c194616753720a92441310ba6c4933de877c36e23046ad5"),
            ((PLAIN, *ONE_CPU),
             "da0296de8193586a5512078dcd719eccecbd87e2b825ad4148c44f665dc87df21e5b49e21523a9ad993afdb6a30b4005"),
        ):
            said = json.loads(self.expect(measure("snp", "--json", *words), OK).stdout)
            self.assertEqual(said["files"][0]["measurement"], digest)

    def test_snp_kernel_and_initrd(self):
        """The published pairs have empty ones, so sev-snp-measure computed this digest for us."""
        self.expect(measure("snp", SEV, "--vcpus", "3", "--vcpu-type", "EPYC-Genoa", "--append", "quiet",
                            "--kernel", self.file(b"kernel"), "--initrd", self.file(b"initrd")), OK,
                    "77545bc67085c18f644c0b1399f007003d40dca41e4a8bd4"
                    "fbf49b900a84dfdf6065fa60b61d08c2b7333cfc55ecc3c3")

    def test_mrtd_that_google_publishes(self):
        mrtd = "6e540be4917f24f74cc3292b59803d06dc7c38eb4a3c1fd6be9c735ba74bb7a23e25f98da94779d17508b243e4fb582b"
        image = self.file(example_tdvf())
        self.expect(measure("tdx", image), OK, mrtd, "COVERS NO KERNEL")
        self.assertNotIn(mrtd, self.expect(measure("tdx", image, "--two-pass"), OK).stdout.decode())

    def test_no_digest_that_would_mislead(self):
        self.expect(measure("snp", PLAIN, *ONE_CPU, *EMPTY), USAGE, "does not check the kernel")
        self.expect(measure("snp", SEV), USAGE, "--vcpus")
        self.expect(measure("snp", SEV, "--vcpus", "1", "--vcpu-type", "host"), USAGE, "EPYC-Milan")
        self.expect(measure("snp", SEV, *ONE_CPU, "--append", "quiet"), USAGE, "need --kernel")
        self.expect(measure("tdx", PLAIN, *EMPTY), USAGE, "firmware alone")
        self.expect(run("avocado", "measure", SEV, *ONE_CPU), USAGE, "--kind")
        self.expect(measure("tdx", self.file(example_tdvf(code_at=0x21000))), USAGE, "no whole OVMF")
        for broken in (b"", b"\xff" * 4096, SEV.read_bytes()[-200:]):
            self.expect(measure("snp", self.file(broken), *ONE_CPU), USAGE, "no OVMF image")
