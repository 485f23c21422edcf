// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_S3_TEXT_H
#define ADMIN_BACKUP_S3_TEXT_H

/* The texts in requests to S3 and in its responses. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { S3_KEY_MAX = 1024, S3_ENCODED_MAX = 3 * S3_KEY_MAX + 1 };

/* Percent-encodes up to S3_KEY_MAX bytes. Returns `to`. */
const char *s3_encode(const char *text, bool keeps_slashes, char to[static S3_ENCODED_MAX]);
/* False, and `to` is empty, if the text does not fit or is not printable ASCII. */
bool s3_copy_printable(char *to, size_t size, const char *text, size_t n);

/* Copies the text of the next XML element with this name, and returns what follows the text.
 * NULL: there is none. `to` is empty if the text does not fit or is not printable ASCII. */
const char *s3_xml_next(const char *xml, const char *name, char *to, size_t size);
/* What the body of an error tells a person, as printable ASCII that is cut off at `size`. */
void s3_error_message(const char *body, char *to, size_t size);

/* Reads the value of Content-Range, "bytes FIRST-LAST/TOTAL". */
bool s3_read_range(const char *text, uint64_t *ret_first, uint64_t *ret_total);

#endif
