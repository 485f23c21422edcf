// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_UTF_H
#define ADMIN_UTF_H

/* Text as editors and spreadsheets save it: UTF-8, or UTF-16 and UTF-32 behind a byte-order
 * mark. */

#include "os/utf_convert.h"
#include "trusted/config/explain.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The first character: how many bytes it has, 0 if they are no UTF-8. n > 0. */
size_t utf8_next(const uint8_t *p, size_t n, uint32_t *ret_character);
/* The line (from 1) of the first bytes that are no UTF-8; 0: there are none. */
uint64_t utf8_bad_line(const uint8_t *p, size_t n);

/* Makes UTF-8 without a mark of text that has one; other bytes stay as they are. *p is malloc'ed,
 * may be replaced, and gets a zero byte behind it that is not counted. MALFORMED, FULL. */
enum err utf_decode(uint8_t **p, size_t *n, struct explain *why);

#endif
