#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Makes the static libavocado, in which only avo_* can be seen from outside. avo_login is an object
# of its own, so that only programs which call it link the verifier and need jansson.
# usage: bundle.sh CC OPTIONS OUTPUT WORK LOGIN HTTPS EVIDENCE ATTEST ARCHIVE...
# CC is a command with its arguments, such as "ccache gcc".
set -eu
cc=$1 options=$2 output=$3 work=$4
shift 4
mkdir -p "$work"
# shellcheck disable=SC2086
$cc -r -nostdlib $options -o "$work/login.o" -Wl,--undefined=avo_login,--start-group "$@" -Wl,--end-group
objcopy --keep-global-symbol=avo_login "$work/login.o"
shift 4
# shellcheck disable=SC2086
$cc -r -nostdlib $options -o "$work/libavocado.o" -Wl,--whole-archive "$@" -Wl,--no-whole-archive
objcopy --wildcard --keep-global-symbol='avo_*' "$work/libavocado.o"
rm -f "$output"
ar rcsD "$output" "$work/libavocado.o" "$work/login.o"
