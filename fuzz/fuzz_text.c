// SPDX-License-Identifier: Apache-2.0
/* Numbers, hex and addresses in text: the parsers agree with libc, and read what is written. */
#include "common/check.h"
#include "common/decimal.h"
#include "common/hex.h"
#include "os/address.h"

#include <errno.h>
#include <stdlib.h>
#include <strings.h>

enum { TEXT_MAX = 128 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void numbers(const char *text)
{
    const struct bytes all = {(const uint8_t *)text, strlen(text)};
    uint64_t ours = 0, theirs;
    int64_t ours_signed = 0, theirs_signed;
    bool is_number;
    char *end;

    errno = 0;
    theirs = strtoull(text, &end, 10);
    is_number = errno == 0 && decimal_is_digit(text[0]);
    CHECK(decimal_prefix(text, UINT64_MAX, &ours) == (is_number ? end : NULL));
    CHECK(!is_number || ours == theirs);
    CHECK(!decimal_is_digit(text[0]) || decimal_after(text, "") == theirs);
    CHECK(decimal_parse(text, UINT16_MAX, &ours) ==
          (is_number && *end == '\0' && theirs <= UINT16_MAX));
    is_number = errno == 0 && end != text && *end == '\0' && strchr(text, '-') == NULL;
    CHECK(decimal_parse_padded(text, UINT64_MAX, &ours) == is_number);
    CHECK(!is_number || ours == theirs);

    errno = 0;
    theirs_signed = strtoll(text, &end, 10);
    is_number = errno == 0 && *end == '\0' && decimal_is_digit(text[text[0] == '-']);
    CHECK(decimal_parse_signed(all, &ours_signed) == is_number);
    CHECK(!is_number || ours_signed == theirs_signed);
}

static void hex(const char *text)
{
    size_t n = strlen(text), digits = strspn(text, "0123456789abcdefABCDEF");
    uint8_t bytes[TEXT_MAX / 2];
    char back[TEXT_MAX + 1];
    uint64_t v = 0;

    CHECK(hex_span(text, HEX_ANY) == digits);
    CHECK(hex_number(text, n, &v) == (digits == n && n >= 1 && n <= 16));
    CHECK(v == 0 || v == strtoull(text, NULL, 16));
    CHECK(hex_decode(text, TEXT_MAX, HEX_ANY, bytes, sizeof(bytes)) == (digits == TEXT_MAX));
    if (hex_decode(text, n, HEX_ANY, bytes, n / 2)) {
        CHECK(strcasecmp(hex_encode(bytes, n / 2, back), text) == 0);
        CHECK(hex_decode(text, n, HEX_LOWER, bytes, n / 2) == (strcmp(back, text) == 0));
    } else {
        CHECK(digits != n || n % 2 != 0);
    }
}

static void addresses(const char *text)
{
    char host[ADDRESS_IP_TEXT], back[ADDRESS_TEXT];
    struct address a, again;
    uint16_t port = 0;

    if (address_split(text, host, sizeof(host), &port) && address_parse(host, port, &a)) {
        CHECK(address_split(address_format(&a, back), host, sizeof(host), &port));
        CHECK(address_parse(host, port, &again) && a.len == again.len);
        CHECK(memcmp((const void *)&a, (const void *)&again, a.len) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    /* On the heap and no longer than the string, so that a sanitizer sees a read beyond it. */
    char *text = strndup(size == 0 ? "" : (const char *)data, size < TEXT_MAX ? size : TEXT_MAX);

    CHECK(text != NULL);
    numbers(text);
    hex(text);
    addresses(text);
    free(text);
    return 0;
}
