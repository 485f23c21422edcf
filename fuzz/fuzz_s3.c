// SPDX-License-Identifier: Apache-2.0
/* Responses of S3 and STS: nothing but printable text is taken from them (BAK-10). */
#include "admin/backup/s3_text.h"
#include "common/check.h"

#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_printable(const char *text)
{
    for (; *text != '\0'; text++) {
        CHECK(*text >= ' ' && *text <= '~');
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size == 0 ? "" : (const char *)data, size);
    char found[32], encoded[S3_ENCODED_MAX];
    uint64_t first, total;

    CHECK(text != NULL);
    CHECK(strpbrk(s3_encode(text, false, encoded), "/?&=# \r\n") == NULL);
    for (const char *xml = text; (xml = s3_xml_next(xml, "Key", found, sizeof(found))) != NULL;) {
        check_printable(found);
    }
    s3_error_message(text, found, sizeof(found));
    check_printable(found);
    CHECK(!s3_read_range(text, &first, &total) || (first <= INT64_MAX && total <= INT64_MAX));
    free(text);
    return 0;
}
