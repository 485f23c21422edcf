# SPDX-License-Identifier: Apache-2.0
"""Prints the C source that defines console_files (files.h) from the given files."""

import sys
from pathlib import Path

TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}

print('#include "cli/status/console/files.h"\nconst struct console_file console_files[] = {')
for file in map(Path, sys.argv[1:]):
    data = file.read_bytes()
    print(f'{{"/{file.name.removesuffix("index.html")}", "{TYPES[file.suffix]}; charset=utf-8",')
    print(f' (const unsigned char[]){{{",".join(map(str, data))}}}, {len(data)}}},')
print("{0}};")
