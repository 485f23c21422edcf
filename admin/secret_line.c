// SPDX-License-Identifier: Apache-2.0
#include "admin/secret_line.h"

#include "admin/utf.h"
#include "common/check.h"
#include "common/unicode.h"

#include <openssl/crypto.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { FILE_MAX = 4 * (SECRET_LINE_MAX + 32) }; /* in UTF-32, with a mark and some line ends */

struct saved {
    uint8_t bytes[FILE_MAX + 1];
    size_t n;
    char text[FILE_MAX / 2 * 3 + 1];
    size_t text_n;
};

/* A width of 1 stands for UTF-8, or for bytes in an encoding that is not known. */
static struct unicode_form form_of(const struct saved *s)
{
    const enum utf_mark mark = utf_mark_of(s->bytes, s->n);

    if (mark == UTF_NO_MARK || mark == UTF_8) {
        return (struct unicode_form){1, false};
    }
    return (struct unicode_form){mark == UTF_32 ? 4 : 2, s->bytes[0] != 0xff};
}

static bool ends_line(const struct saved *s)
{
    const struct unicode_form form = form_of(s);

    return s->n != 0 && s->n % form.width == 0 &&
           unicode_unit(s->bytes + s->n - form.width, form) == '\n';
}

static bool read_bytes(int fd, bool is_whole_file, struct saved *s)
{
    ssize_t n = 1;

    while (n == 1 && s->n < FILE_MAX && (is_whole_file || !ends_line(s))) {
        n = TEMP_FAILURE_RETRY(read(fd, s->bytes + s->n, 1));
        s->n += n == 1;
    }
    return n >= 0;
}

static bool decode(struct saved *s)
{
    const struct unicode_form form = form_of(s);
    const size_t mark = utf_mark_of(s->bytes, s->n) == UTF_8 ? 3 : 0;

    if (form.width > 1) {
        return unicode_to_utf8((struct bytes){s->bytes + form.width, s->n - form.width}, form,
                               (uint8_t *)s->text, &s->text_n);
    }
    s->text_n = s->n - mark;
    memcpy(s->text, s->bytes + mark, s->text_n);
    return true;
}

static enum err take_line(struct saved *s, bool is_whole_file, size_t max, struct secret_line *ret,
                          struct explain *why)
{
    size_t n;

    if (!decode(s)) {
        explain(why, "it begins as UTF-16 or UTF-32, but is neither; save it as UTF-8");
        return ERR_MALFORMED;
    }
    n = strcspn(s->text, "\r\n");
    if (n < s->text_n && s->text[n] == '\0') {
        explain(why,
                "it has a zero byte, as UTF-16 without a byte-order mark does; save it as UTF-8");
        return ERR_MALFORMED;
    }
    if (n == 0 || n > max ||
        (is_whole_file && (s->n == FILE_MAX || n + strspn(s->text + n, "\r\n") != s->text_n))) {
        explain(why, "it is not one line of 1 to %zu bytes", max);
        return ERR_MALFORMED;
    }
    memcpy(ret->text, s->text, n);
    return OK;
}

enum err secret_line_read(int fd, bool is_whole_file, size_t max, struct secret_line *ret,
                          struct explain *why)
{
    struct saved s = {0};
    enum err err = ERR_IO;

    CHECK(max <= SECRET_LINE_MAX);
    *ret = (struct secret_line){0};
    if (read_bytes(fd, is_whole_file, &s)) {
        const size_t n = strcspn((const char *)s.bytes, "\r\n");

        memcpy(ret->undecoded, s.bytes, n <= max ? n : 0);
        err = take_line(&s, is_whole_file, max, ret, why);
    } else {
        explain(why, "%s", strerror(errno));
    }
    OPENSSL_cleanse(&s, sizeof(s));
    return err;
}
