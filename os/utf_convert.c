// SPDX-License-Identifier: Apache-2.0
#include "os/utf_convert.h"

#include <iconv.h>

static const char utf8_mark[] = "\xef\xbb\xbf";

enum utf_mark utf_mark_of(const uint8_t *p, size_t n)
{
    if (n >= 3 && memcmp(p, utf8_mark, 3) == 0) {
        return UTF_8;
    }
    if (n >= 4 && (memcmp(p, "\xff\xfe\0\0", 4) == 0 || memcmp(p, "\0\0\xfe\xff", 4) == 0)) {
        return UTF_32;
    }
    if (n >= 2 && (memcmp(p, "\xff\xfe", 2) == 0 || memcmp(p, "\xfe\xff", 2) == 0)) {
        return UTF_16;
    }
    return UTF_NO_MARK;
}

enum utf_result utf_convert(const char *encoding, struct bytes from, struct mbytes to,
                            size_t *ret_n)
{
    iconv_t converter = iconv_open("UTF-8", encoding);
    char *in = (char *)(uintptr_t)from.p, *out = (char *)to.p; /* iconv does not write to `in`. */
    size_t out_n = to.n;
    bool is_done;

    if ((intptr_t)converter == -1) {
        return UTF_UNKNOWN_ENCODING;
    }
    /* The second call gives out a letter that was held back for an accent to follow. */
    is_done = iconv(converter, &in, &from.n, &out, &out_n) != (size_t)-1 &&
              iconv(converter, nullptr, nullptr, &out, &out_n) != (size_t)-1;
    (void)iconv_close(converter);
    *ret_n = to.n - out_n;
    return is_done ? UTF_DONE : UTF_WRONG_BYTES;
}

const char *utf_convert_marked(struct bytes from, struct mbytes to, size_t *ret_n)
{
    const enum utf_mark mark = utf_mark_of(from.p, from.n);

    if (mark == UTF_NO_MARK || mark == UTF_8) {
        const size_t mark_n = mark == UTF_8 ? strlen(utf8_mark) : 0;

        *ret_n = from.n - mark_n;
        bytes_copy(to.p, (struct bytes){from.p + mark_n, *ret_n});
        return nullptr;
    }
    switch (utf_convert(mark == UTF_16 ? "UTF-16" : "UTF-32", from, to, ret_n)) {
    case UTF_DONE:
        return nullptr;
    case UTF_UNKNOWN_ENCODING:
        return "is UTF-16 or UTF-32, for which iconv has no module here; save it as UTF-8";
    case UTF_WRONG_BYTES:
        break;
    }
    return "begins as UTF-16 or UTF-32, but is neither; save it as UTF-8";
}
