// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/s3_text.h"

#include "common/decimal.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

const char *s3_encode(const char *text, bool keeps_slashes, char to[static S3_ENCODED_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < S3_KEY_MAX && text[i] != '\0'; i++) {
        const unsigned char c = (unsigned char)text[i];

        if ((c < 0x80 && isalnum(c)) || strchr("-._~", c) != NULL || (keeps_slashes && c == '/')) {
            to[n++] = (char)c;
        } else {
            n += (size_t)snprintf(to + n, 4, "%%%02X", c);
        }
    }
    to[n] = '\0';
    return to;
}

static bool is_printable(char c)
{
    return c >= ' ' && c <= '~';
}

bool s3_copy_printable(char *to, size_t size, const char *text, size_t n)
{
    bool is_good = n < size;

    for (size_t i = 0; is_good && i < n; i++) {
        is_good = is_printable(text[i]);
    }
    (void)snprintf(to, size, "%.*s", is_good ? (int)n : 0, text);
    return is_good;
}

static char take_character(const char **text)
{
    static const struct {
        const char *name;
        char is;
    } entities[] = {{"&amp;", '&'},   {"&lt;", '<'},  {"&gt;", '>'},  {"&quot;", '"'},
                    {"&apos;", '\''}, {"&#34;", '"'}, {"&#39;", '\''}};

    for (size_t i = 0; **text == '&' && i < countof(entities); i++) {
        if (strncmp(*text, entities[i].name, strlen(entities[i].name)) == 0) {
            *text += strlen(entities[i].name);
            return entities[i].is;
        }
    }
    return *(*text)++;
}

/* Copies the text before the next tag. False: it was cut off, or bytes became spaces. */
static bool decode(const char *text, char *to, size_t size)
{
    bool is_exact = true;
    size_t n = 0;

    for (; *text != '\0' && *text != '<' && n + 1 < size; n++) {
        to[n] = take_character(&text);
        if (!is_printable(to[n])) {
            to[n] = ' ';
            is_exact = false;
        }
    }
    to[n] = '\0';
    return is_exact && (*text == '\0' || *text == '<');
}

static const char *find_element(const char *xml, const char *name)
{
    char tag[64];

    (void)snprintf(tag, sizeof(tag), "<%s>", name);
    xml = strstr(xml, tag);
    return xml == NULL ? NULL : xml + strlen(tag);
}

const char *s3_xml_next(const char *xml, const char *name, char *to, size_t size)
{
    const char *text = find_element(xml, name);

    if (text == NULL || !decode(text, to, size)) {
        to[0] = '\0';
    }
    return text == NULL ? NULL : text + strcspn(text, "<");
}

/* A proxy in front of the server answers with a page or with plain text. */
void s3_error_message(const char *body, char *to, size_t size)
{
    const char *text = find_element(body, "Message");

    text = text != NULL ? text : find_element(body, "title");
    (void)decode(text != NULL ? text : body, to, size);
    for (size_t n = strlen(to); n > 0 && to[n - 1] == ' '; n--) {
        to[n - 1] = '\0';
    }
}

bool s3_read_range(const char *text, uint64_t *ret_first, uint64_t *ret_total)
{
    const char *slash = strchr(text, '/');

    return strncmp(text, "bytes ", strlen("bytes ")) == 0 && slash != NULL &&
           decimal_prefix(text + strlen("bytes "), INT64_MAX, ret_first) != NULL &&
           decimal_parse(slash + 1, INT64_MAX, ret_total);
}
