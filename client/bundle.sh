#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Makes the static libavocado, in which only avo_* can be seen from outside. avo_login is an object
# of its own, so that only programs which call it link the verifier and need jansson.
# usage: bundle.sh CC OPTIONS OUTPUT WORK LIBRARIES N PART...
# CC is a command with its arguments, such as "ccache gcc". Only avo_login needs the first N parts.
# LIBRARIES has the linker's options for other archives whose code is included, or is empty.
set -eu
cc=$1 options=$2 output=$3 work=$4 libraries=$5 login_parts=$6
shift 6
# Both objects have their own copy of some code. If its section groups stayed, which clang's address sanitizer
# makes, the final link would drop one copy although its symbols are local.
options="$options -Wl,--force-group-allocation"
# shellcheck disable=SC2086
objcopy=$($cc -print-prog-name=objcopy) # that of the target, in a cross build
mkdir -p "$work"
rm -f "$output"
if [ "$login_parts" != 0 ]; then
    # shellcheck disable=SC2086
    $cc -r -nostdlib $options -o "$work/login.o" -Wl,--undefined=avo_login,--start-group "$@" -Wl,--end-group $libraries
    "$objcopy" --keep-global-symbol=avo_login "$work/login.o"
    ar rcsD "$output" "$work/login.o"
fi
shift "$login_parts"
# shellcheck disable=SC2086
$cc -r -nostdlib $options -o "$work/libavocado.o" -Wl,--whole-archive "$@" -Wl,--no-whole-archive $libraries
# Link-time optimization names the parts of a function like avo_get.part.0.
"$objcopy" --wildcard --keep-global-symbol='avo_*' --localize-symbol='avo_*.*' "$work/libavocado.o"
ar rcsD "$output" "$work/libavocado.o"
