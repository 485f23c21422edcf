// SPDX-License-Identifier: Apache-2.0
#ifndef OS_UTF_CONVERT_H
#define OS_UTF_CONVERT_H

/* The one place where bytes become text: iconv(3) makes UTF-8 of them. Only a byte-order mark or
 * the user names an encoding, and nothing guesses one. */

#include "common/bytes.h"

enum utf_mark { UTF_NO_MARK, UTF_8, UTF_16, UTF_32 };
/* What a file that begins so is in; UTF_NO_MARK: it does not say. */
enum utf_mark utf_mark_of(const uint8_t *p, size_t n);

enum utf_result {
    UTF_DONE,
    UTF_UNKNOWN_ENCODING, /* or this system lacks the module of the C library for it */
    UTF_WRONG_BYTES,      /* or `to` is too short */
};

/* `encoding` is a name that iconv knows. */
enum utf_result utf_convert(const char *encoding, struct bytes from, struct mbytes to,
                            size_t *ret_n);
/* Converts by the byte-order mark, which goes away. Other bytes are copied as they are. `to` needs
 * twice the bytes of `from`. Returns NULL, or a sentence that says what is wrong and what to do. */
const char *utf_convert_marked(struct bytes from, struct mbytes to, size_t *ret_n);

#endif
