// SPDX-License-Identifier: Apache-2.0
#include "admin/secret_line.h"

#include "common/check.h"
#include "os/utf_convert.h"

#include <openssl/crypto.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { FILE_MAX = 4 * (SECRET_LINE_MAX + 32) }; /* in UTF-32, with a mark and some line ends */

struct saved {
    uint8_t bytes[FILE_MAX + 1];
    size_t n;
    char text[2 * FILE_MAX + 1];
    size_t text_n;
};

/* Returns NULL, or what is wrong. */
static const char *decode(struct saved *s)
{
    const struct mbytes to = {(uint8_t *)s->text, sizeof(s->text) - 1};

    return utf_convert_marked((struct bytes){s->bytes, s->n}, to, &s->text_n);
}

static bool ends_line(struct saved *s)
{
    return decode(s) == nullptr && s->text_n != 0 && s->text[s->text_n - 1] == '\n';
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

static enum err take_line(struct saved *s, bool is_whole_file, size_t max, struct secret_line *ret,
                          struct explain *why)
{
    const char *flaw = decode(s);
    size_t n;

    if (flaw != nullptr) {
        explain(why, "it %s", flaw);
        return ERR_MALFORMED;
    }
    s->text[s->text_n] = '\0';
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
