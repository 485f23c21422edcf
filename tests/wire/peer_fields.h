// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_WIRE_PEER_FIELDS_H
#define TESTS_WIRE_PEER_FIELDS_H

/* ABD messages between replicas: the bytes that are a promise. */

#define TAG_BYTES "\x08\x07\x06\x05\x04\x03\x02\x01\x0c\x0b\x0a\x09\x10\x0f\x0e\x0d"
#define TAG_OF {.ts = UINT64_C(0x0102030405060708), .writer = 0x090a0b0c, .rmwc = 0x0d0e0f10}
#define NO_TAG "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
#define KEY_OF {(const uint8_t *)"k\0", 2}

#define GC_BYTES "\x54\x53\x52\x51"
#define GC_OF 0x51525354

#define BALLOT_BYTES "\x38\x37\x36\x35\x34\x33\x32\x31"
#define BALLOT_OF UINT64_C(0x3132333435363738)
#define OP_BYTES                                                                                   \
    "\x02"                                                                                         \
    "\x14\x13\x12\x11"                                                                             \
    "\x28\x27\x26\x25\x24\x23\x22\x21"
#define OP_OF {.number = UINT64_C(0x2122232425262728), .writer = 0x11121314, .owner = 2}

#endif
