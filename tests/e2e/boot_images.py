# SPDX-License-Identifier: Apache-2.0
"""Small disk images, made byte by byte, so that a test can damage any part of them."""

import struct
import uuid
import zlib

ESP = uuid.UUID("C12A7328-F81F-11D2-BA4B-00A0C93EC93B").bytes_le
LINUX = uuid.UUID("4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709").bytes_le
SECTOR, ESP_SECTOR, HEADERS = 512, 40, 1024
COFF, OPTIONAL, SECTIONS = 64, 88, 328
LOADER = b"BOOTX64 EFI"
CLUSTERS = {12: 100, 16: 4085, 32: 65525}
STUB = b"#### LoaderInfo: systemd-stub 252.39 ####\0"
LOOP = b"\xeb\xfe"  # Firmware can start these programs, and they then do nothing.


def patched(data, at, form, *values):
    data = bytearray(data)
    struct.pack_into("<" + form, data, at, *values)
    return data


def pe(sections):
    """An EFI application of (name, content) pairs. Their data lies in reverse order, and bytes follow it."""
    table, data = b"", b""
    for i, (name, content) in reversed(list(enumerate(sections))):
        raw = content.ljust(-(-len(content) // SECTOR) * SECTOR, b"\0")
        table = struct.pack("<8sIIII12xI", name.encode(), len(content), 0x1000 * (i + 1), len(raw),
                            HEADERS + len(data), 0x60000020) + table
        data += raw
    headers = b"MZ".ljust(60, b"\0") + struct.pack("<I4sHH12xHH", COFF, b"PE", 0x8664, len(sections), 240, 0x22)
    headers += struct.pack("<H14xI4xQII16xIIIH38xI128x", 0x20b, 0x1000, 0, 0x1000, SECTOR,
                           0x1000 * (len(sections) + 1), HEADERS, 0x1234, 10, 16)
    return (headers + table).ljust(HEADERS, b"\0") + data + b"symbols\0"


KERNEL = pe([(".text", LOOP), (".data", b"kernel")])
PARTS = {"text": LOOP, "sdmagic": STUB, "osrel": b"ID=test\n", "cmdline": b"quiet\troot=x \n", "initrd": b"initrd" * 99,
         "linux": KERNEL}


def uki(**changes):
    """A unified kernel image. A section that is given as None is left out."""
    return pe([("." + name, content) for name, content in (PARTS | changes).items() if content is not None])


def entry(name, attributes, cluster=0, size=0):
    return struct.pack("<11sB8xH4xHI", name, attributes, cluster >> 16, cluster & 0xffff, size)


def fat(loader, bits=12, root=b"", before=b"", links=None, size=None, name=LOADER):
    """EFI/BOOT/BOOTX64.EFI in clusters that run backwards. `root` and `before` are further entries of the root
    and of BOOT, and `links` changes the allocation table."""
    clusters, end = CLUSTERS[bits], (1 << min(bits, 28)) - 1
    table_sectors = (clusters + 2) * bits // 8 // SECTOR + 1
    root_sectors = 0 if bits == 32 else 1
    sectors = 1 + 2 * table_sectors + root_sectors + clusters
    chain = [clusters + 1 - i for i in range(-(-len(loader) // SECTOR))]
    table = {0: end - 7, 1: end, 2: end, 3: end, 4: end} | dict(zip(chain, chain[1:] + [end])) | (links or {})
    dots = entry(b".          ", 0x10) + entry(b"..         ", 0x10)
    top = entry(b"ESP        ", 0x08) + entry(b"\xe5LD     TXT", 0) + entry(b"EFI        ", 0x10, 3) + root
    content = {3: dots + entry(b"BOOT       ", 0x10, 4),
               4: dots + before + entry(name, 0x20, chain[0], len(loader) if size is None else size)}
    content |= {cluster: loader[i * SECTOR:][:SECTOR] for i, cluster in enumerate(chain)}
    content[2 if bits == 32 else 1] = top  # The root of FAT12 and FAT16 lies just before cluster 2.
    volume = bytearray(sectors * SECTOR)
    struct.pack_into("<3s8xHBHBHHBH8xII4xI", volume, 0, b"\xeb\x3c\x90", SECTOR, 1, 1, 2, 16 * root_sectors, 0, 0xf8,
                     0 if bits == 32 else table_sectors, sectors, table_sectors if bits == 32 else 0, 2)
    volume[510:512] = b"\x55\xaa"
    packed = sum(to << (cluster * bits) for cluster, to in table.items()).to_bytes(table_sectors * SECTOR, "little")
    volume[SECTOR:SECTOR + 2 * len(packed)] = packed * 2
    for cluster, data in content.items():
        at = (sectors - clusters + cluster - 2) * SECTOR
        volume[at:at + len(data)] = data
    return volume


def disk(volume, second=LINUX, shift=0, entry_len=128):
    """A GPT with the volume as its first entry, an unused entry, and a partition of the type `second`."""
    after = ESP_SECTOR + len(volume) // SECTOR
    last = after + 8 + 32
    entries = struct.pack("<16s16sQQ80x128x", ESP, b"1" * 16, ESP_SECTOR, after - 1)
    entries += struct.pack("<16s16sQQ80x", second, b"2" * 16, after + shift, after + 7 + shift)
    entries = entries.ljust(32 * SECTOR, b"\0")

    def header(own, other, entries_at):
        h = struct.pack("<8sIII4xQQQQ16sQIII", b"EFI PART", 0x10000, 92, 0, own, other, 34, last - 33, b"d" * 16,
                        entries_at, 128, entry_len, zlib.crc32(entries))
        return patched(h, 16, "I", zlib.crc32(h)).ljust(SECTOR, b"\0")

    mbr = struct.pack("<450xB3xII48x2s", 0xee, 1, last, b"\x55\xaa")
    start = (mbr + header(1, last, 2) + entries).ljust(ESP_SECTOR * SECTOR, b"\0")
    return start + volume + bytes(8 * SECTOR) + entries + header(last, 1, last - 32)
