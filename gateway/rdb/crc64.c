// SPDX-License-Identifier: Apache-2.0
#include "gateway/rdb/crc64.h"

/* A CRC is linear, so the remainder of a byte is the sum of the remainders of its bits. Each macro
 * doubles a table: its second half also has the bit whose remainder is the last argument. */
#define ROWS_2(sum, a) (sum), (sum) ^ (a)
#define ROWS_4(sum, a, b) ROWS_2(sum, a), ROWS_2((sum) ^ (b), a)
#define ROWS_8(sum, a, b, c) ROWS_4(sum, a, b), ROWS_4((sum) ^ (c), a, b)
#define ROWS_16(sum, a, b, c, d) ROWS_8(sum, a, b, c), ROWS_8((sum) ^ (d), a, b, c)
#define ROWS_32(sum, a, b, c, d, e) ROWS_16(sum, a, b, c, d), ROWS_16((sum) ^ (e), a, b, c, d)
#define ROWS_64(sum, a, b, c, d, e, f)                                                             \
    ROWS_32(sum, a, b, c, d, e), ROWS_32((sum) ^ (f), a, b, c, d, e)
#define ROWS_128(sum, a, b, c, d, e, f, g)                                                         \
    ROWS_64(sum, a, b, c, d, e, f), ROWS_64((sum) ^ (g), a, b, c, d, e, f)
#define TABLE(a, b, c, d, e, f, g, h)                                                              \
    {ROWS_128(0U, a, b, c, d, e, f, g), ROWS_128(h, a, b, c, d, e, f, g)}

/* Table i is for a byte that i further bytes follow. */
static const uint64_t remainders[8][256] = {
    TABLE(0x7ad870c830358979U, 0xf5b0e190606b12f2U, 0xc038e5739841b68fU, 0xab28ecb46814fe75U,
          0x7d08ff3b88be6f81U, 0xfa11fe77117cdf02U, 0xdf7adabd7a6e2d6fU, 0x95ac9329ac4bc9b5U),
    TABLE(0x89e99ffd73bddf69U, 0x388a19a9bfec2db9U, 0x711433537fd85b72U, 0xe22866a6ffb0b6e4U,
          0xef09eb1ea7f6fea3U, 0xf54af06e177a6e2dU, 0xc1ccc68f76634f31U, 0xa8c0ab4db4510d09U),
    TABLE(0xf4125129ce4038beU, 0xc37d8400c417e217U, 0xada22e52d0b85745U, 0x701d7af6f9e73de1U,
          0xe03af5edf3ce7bc2U, 0xeb2ccd88bf0b64efU, 0xfd00bd4226815ab5U, 0xd1585cd715952601U),
    TABLE(0x8ce168638c796306U, 0x329bf69440655567U, 0x6537ed2880caaaceU, 0xca6fda510195559cU,
          0xbf8692f15bbd3853U, 0x545403b1efede3cdU, 0xa8a80763dfdbc79aU, 0x7a092894e7201c5fU),
    TABLE(0x3504e58b9ba6dd1eU, 0x6a09cb17374dba3cU, 0xd413962e6e9b7478U, 0x837e0a0f85a17b9bU,
          0x2da5324c53d5645dU, 0x5b4a6498a7aac8baU, 0xb694c9314f559174U, 0x4670b431c63cb183U),
    TABLE(0xe39d1389931b9354U, 0xec6301407ea0b5c3U, 0xf39f24d3a5d6f8edU, 0xcc676ff4133a62b1U,
          0xb397f9bb7ee35609U, 0x4c76d525a5513f79U, 0x98edaa4b4aa27ef2U, 0x1a8272c5cdd36e8fU),
    TABLE(0x62a95de6e302eff2U, 0xc552bbcdc605dfe4U, 0xa1fc51c8d49c2ca3U, 0x68a185c2f1afca2dU,
          0xd1430b85e35f945aU, 0x89df31589e28bbdfU, 0x38e744e264c6e4d5U, 0x71ce89c4c98dc9aaU),
    TABLE(0x381d0015c96f4444U, 0x703a002b92de8888U, 0xe074005725bd1110U, 0xebb126fd13edb14bU,
          0xfc3b6ba97f4cf1fdU, 0xd32ff101a60e7091U, 0x8d06c450148b7249U, 0x3154aef3718177f9U),
};

uint64_t crc64(uint64_t crc, struct bytes more)
{
    size_t i = 0;

    for (; i + sizeof(crc) <= more.n; i += sizeof(crc)) {
        uint64_t word;

        memcpy(&word, more.p + i, sizeof(word));
        word ^= crc;
        crc = 0;
#pragma GCC unroll 8
        for (unsigned k = 0; k < 8; k++) {
            crc ^= remainders[7 - k][word >> (8 * k) & 0xff];
        }
    }
    for (; i < more.n; i++) {
        crc = remainders[0][(crc ^ more.p[i]) & 0xff] ^ (crc >> 8);
    }
    return crc;
}
