# SPDX-License-Identifier: Apache-2.0
"""avocado measure on disk images. test_guest compares it with a whole boot of the real image."""

import hashlib
import json
import tempfile
from pathlib import Path

from boot_images import (COFF, ESP, ESP_SECTOR, KERNEL, LOADER, OPTIONAL, PARTS, SECTIONS, SECTOR, STUB, disk, entry,
                         fat, patched, uki)
from cluster import OK, USAGE, Case, run

# What Debian's OVMF 2022.11 sent to swtpm when it booted disk(fat(uki())), and disk(fat(KERNEL)).
RECORDED = {
    "sha256": {"image": "1442476a6a6f07085c17050b29a73d7bc0123dbb76552861ecb538aeea94bd94",
               "kernel": "7dea68ba1ad1caa4656f3c44478dc14ce4c07c1934782264d83c4a9ab8c32979"},
    "sha384": {"gpt": "33cbe450044e69103d8de32331d787c7b9c096cb02161f0f"
                      "ef3ec972dbcc2d86be05e6bff1e67164a9045b66ec4746b2",
               "image": "5498224a42d1105091c821321ef709c97c76cc2b0c09fe36"
                        "caa678aca0f2a6928c99847b06d9e5f257bbbbccb35a47b4",
               "kernel": "4a4f428eeaf01ce57a07eb962e4bb29a9aae19397bfe864f"
                         "0d868b2abd0dbd982b83dc4c98d58aec535ea6db54379666"},
}
BEGIN = [b"Calling EFI Application from Boot Option", bytes(4)]
EXIT = [b"Exit Boot Services Invocation", b"Exit Boot Services Returned with Success"]
LINUX_EVENTS = ["quiet root=x\0".encode("utf-16-le"), PARTS["initrd"]]
SIGNATURES = OPTIONAL + 144
VOLUME = ESP_SECTOR * SECTOR


def register(algorithm, *events):
    """An event is its bytes, or the name of a recorded digest."""
    value = bytes(hashlib.new(algorithm).digest_size)
    for e in events:
        digest = bytes.fromhex(RECORDED[algorithm][e]) if isinstance(e, str) else hashlib.new(algorithm, e).digest()
        value = hashlib.new(algorithm, value + digest).digest()
    return [value.hex()]


def section(name, field):
    """Where a field of a section's header lies in uki()."""
    return SECTIONS + 40 * list(PARTS).index(name) + {"size": 8, "address": 12, "raw_len": 16, "raw_at": 20}[field]


class MeasureImage(Case):
    def measure(self, data, *options, size=None):
        with tempfile.TemporaryDirectory() as folder:
            with (Path(folder) / "image").open("wb") as f:
                f.write(data)
                f.truncate(size)
            return run("avocado", "measure", *options, f.name)

    def values(self, data, *options, size=None):
        said = json.loads(self.expect(self.measure(data, "--json", *options, size=size), OK).stdout)["files"][0]
        del said["file"]
        return said

    def refused(self, cases):
        for i, (data, cause) in enumerate(cases):
            with self.subTest(case=i, cause=cause):
                self.expect(self.measure(data), USAGE, "cannot be measured", cause)

    def test_registers_follow_from_what_the_firmware_measured(self):
        sections = [e for name in ("linux", "osrel", "cmdline", "initrd") for e in (f".{name}\0".encode(), PARTS[name])]
        for options, loaders in (((), ["image", "kernel"]), (("--secure-boot",), ["image"])):
            said = self.values(disk(fat(uki())), *options)
            self.assertEqual((said["kind"], said["secure_boot"], said["cmdline"]),
                             ("disk", bool(options), "quiet root=x"))
            self.assertEqual(said["pcrs"], {
                "pcr2": register("sha256", bytes(4)), "pcr4": register("sha256", *BEGIN, *loaders),
                "pcr9": register("sha256", *LINUX_EVENTS), "pcr11": register("sha256", *sections),
                "pcr12": register("sha256"), "pcr13": register("sha256")})
            self.assertEqual(said["roles"], {role: {"pcr15": register("sha256", f"avocado-role={role}".encode())}
                                             for role in ("replica", "cas", "gateway", "host")})
            first = [*BEGIN, "gpt", *loaders]
            rtmrs = {"rtmr1": register("sha384", *first, *EXIT)
                     + register("sha384", *first, b"Exit Boot Services Returned with Failure", *EXIT)}
            self.assertEqual(said["rtmrs"], rtmrs if options else rtmrs | {"rtmr2": register("sha384", *LINUX_EVENTS)})

    def test_text_has_the_lines_of_a_policy(self):
        image = disk(fat(uki()))
        said = self.values(image)
        lines = [f"\n  {name}: [{', '.join(values)}]\n" for name, values in (said["pcrs"] | said["rtmrs"]).items()]
        self.expect(self.measure(image), OK, *lines, said["roles"]["cas"]["pcr15"][0], "give --secure-boot")

    def test_what_changes_nothing(self):
        image = disk(fat(uki()))
        said = self.values(image)
        self.assertEqual(self.values(image, size=30 << 30), said, "a cloud has grown the disk")
        signed = patched(patched(uki(), SIGNATURES, "II", len(uki()), 16), OPTIONAL + 64, "I", 7) + b"s" * 16
        self.assertEqual(self.values(disk(fat(signed))), said)
        for bits in (16, 32):
            self.assertEqual(self.values(disk(fat(uki(), bits)))["pcrs"], said["pcrs"])
        alone = self.values(uki())
        self.assertEqual((alone["kind"], alone["pcrs"], alone.get("rtmrs")), ("uki", said["pcrs"], None))

    def test_every_part_changes_what_the_firmware_measures(self):
        changes = [{}, {"text": b"\xc3"}, {"cmdline": b"rdinit=/bin/sh"}, {"initrd": b"other"}, {"linux": KERNEL + b"x"}]
        for options in ((), ("--secure-boot",)):
            said = [self.values(disk(fat(uki(**change))), *options) for change in changes]
            self.assertEqual(len({s["pcrs"]["pcr4"][0] for s in said}), len(changes))
            self.assertEqual(len({s["rtmrs"]["rtmr1"][0] for s in said}), len(changes))

    def test_damaged_partition_tables(self):
        volume = fat(uki())
        good = disk(volume)
        self.refused([
            (good[:-1], "describes a larger disk"),
            (good[:SECTOR], "cut off"),
            (patched(good, 450, "B", 0x83), "no protective MBR"),
            (patched(good, SECTOR, "B", 0), "holds no partition table"),
            (patched(good, SECTOR + 56, "B", 0), "header of its partition table"),
            (patched(good, 2 * SECTOR + 60, "B", 1), "entries of its partition table"),
            (disk(volume, entry_len=256), "entries of 256 bytes"),
            (disk(volume, second=ESP), "2 EFI system partitions"),
            (disk(volume, shift=-1), "partition 3 overlaps"),
            (disk(volume, shift=1), "partition 3 lies outside"),
        ])

    def test_damaged_and_ambiguous_file_systems(self):
        loader = uki()
        good = fat(loader)
        self.refused((disk(volume), cause) for volume, cause in [
            (bytes(len(good)), "holds no FAT"),
            (good[:-SECTOR], "exceeds its partition"),
            (patched(good, 17, "H", 0), "contradict"),
            (patched(good, 2 * SECTOR + 30, "B", 1), "allocation table differ"),
            (fat(loader, links={4: 4}), "loops"),
            (fat(loader, links={100: 101}), "loops"),
            (fat(loader, links={101: 102}), "leaves the file system"),
            (fat(loader, links={101: 0}), "leaves the file system"),
            (fat(loader, links={101: 0xfff}), "shorter than"),
            (fat(loader, size=0), "is empty"),
            (fat(loader, size=2**32 - 1), "more than 512 MiB"),
            (fat(loader, name=b"\xe5OOTX64 EFI"), "has no EFI/BOOT/BOOTX64.EFI"),
            (fat(loader, root=entry(b"LOADER     ", 0x10, 3)), "stray entry 'LOADER"),
            (fat(loader, root=entry(b"\x1b[2J       ", 0)), "stray entry '?[2J"),
            (fat(loader, root=bytes(32) + entry(b"HIDDEN     ", 0)), "stray entry 'HIDDEN"),
            (fat(loader, before=bytes(32)), "stray entry 'BOOTX64"),
            (fat(loader, before=entry(LOADER, 0x20, 5, 1)), "stray entry 'BOOTX64"),
            (fat(loader, before=entry(b"Ab\0o\0o\0t\0x\0", 0x0f)), "long file name"),
        ])

    def test_loaders_whose_measurements_cannot_be_predicted(self):
        good = uki()
        cases = [
            (patched(good, COFF, "B", 0), "no PE file"),
            (patched(good, COFF + 4, "H", 0xaa64), "no EFI application for x86-64"),
            (patched(good, OPTIONAL + 68, "H", 11), "no EFI application for x86-64"),
            (patched(good, COFF + 6, "H", 90), "contradict"),
            (patched(good, OPTIONAL + 108, "I", 2**29 + 16), "contradict"),
            (patched(good, SIGNATURES + 4, "I", 2**32 - 1), "signature of the boot loader is cut off"),
            (good[:-SECTOR], "section .text of the boot loader is cut off"),
            (patched(good, section("initrd", "raw_at"), "I", 1024), "overlap"),
            (patched(good, section("initrd", "address"), "I", 0x4000), ".cmdline and .initrd"),
            (patched(good, section("initrd", "address"), "I", 2**32 - 1), "out of bounds"),
            (patched(good, section("initrd", "size"), "I", 2000), "larger in memory"),
            (uki(linux2=KERNEL), "two sections .linux"),
            (uki(linux=b"ELF"), "the kernel is no PE file"),
            (uki(linux=None), "no section .linux"),
            (uki(initrd=None), "no section .initrd"),
            (uki(cmdline=None), "no section .cmdline"),
            (uki(cmdline="é".encode()), "not ASCII"),
            (uki(cmdline=b"x" * 2048), "more than 2047 bytes"),
            (uki(sdmagic=None), "not systemd's stub"),
            (uki(sdmagic=STUB.replace(b"252", b"257")), "stub 257"),
            (uki(pcrsig=b"{}"), ".pcrsig"),
        ]
        self.refused(cases)
        self.refused((disk(fat(bytes(loader))), cause) for loader, cause in cases[:2])

    def test_other_files_are_measured_as_before(self):
        self.assertEqual(self.values(KERNEL), {"kind": "program", "sha256": hashlib.sha256(KERNEL).hexdigest()})
        self.expect(self.measure(KERNEL, "--secure-boot"), USAGE, "raw disk image")
        self.expect(self.measure(uki(), "--secure-boot", "--kind", "tdx"), USAGE, "not for firmware")
