// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_RDB_CRC64_H
#define GATEWAY_RDB_CRC64_H

#include "common/bytes.h"

/* The checksum of RDB: Jones' polynomial, reflected. Begin with 0. Pure. */
uint64_t crc64(uint64_t crc, struct bytes more);

#endif
