// SPDX-License-Identifier: Apache-2.0
#include "gateway/rdb/crc64.h"

/* A CRC is linear, so the remainder of a byte is the sum of the remainders of its bits. */
#define BIT(i, bit, remainder) ((((i) >> (bit)) & 1) * (remainder))
#define ROW(i)                                                                                     \
    (BIT(i, 0, 0x7ad870c830358979U) ^ BIT(i, 1, 0xf5b0e190606b12f2U) ^                             \
     BIT(i, 2, 0xc038e5739841b68fU) ^ BIT(i, 3, 0xab28ecb46814fe75U) ^                             \
     BIT(i, 4, 0x7d08ff3b88be6f81U) ^ BIT(i, 5, 0xfa11fe77117cdf02U) ^                             \
     BIT(i, 6, 0xdf7adabd7a6e2d6fU) ^ BIT(i, 7, 0x95ac9329ac4bc9b5U))
#define ROWS_4(i) ROW(i), ROW((i) + 1), ROW((i) + 2), ROW((i) + 3)
#define ROWS_16(i) ROWS_4(i), ROWS_4((i) + 4), ROWS_4((i) + 8), ROWS_4((i) + 12)
#define ROWS_64(i) ROWS_16(i), ROWS_16((i) + 16), ROWS_16((i) + 32), ROWS_16((i) + 48)

static const uint64_t remainders[256] = {ROWS_64(0U), ROWS_64(64U), ROWS_64(128U), ROWS_64(192U)};

uint64_t crc64(uint64_t crc, struct bytes more)
{
    for (size_t i = 0; i < more.n; i++) {
        crc = remainders[(crc ^ more.p[i]) & 0xff] ^ (crc >> 8);
    }
    return crc;
}
