// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_VALUE_HEAD_H
#define TRUSTED_WIRE_VALUE_HEAD_H

#include <stdint.h>

static const uint64_t TTL_MS_MAX = INT64_MAX;

#endif
