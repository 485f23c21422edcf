// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_ARITHMETIC_H
#define COMMON_ARITHMETIC_H

#include <stdint.h>

static inline uint64_t lesser(uint64_t x, uint64_t y)
{
    return x < y ? x : y;
}

static inline uint64_t greater(uint64_t x, uint64_t y)
{
    return x > y ? x : y;
}

#endif
