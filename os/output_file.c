// SPDX-License-Identifier: Apache-2.0
#include "os/output_file.h"

#include "os/slurp_into.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

/* No command reads a key from a larger file. */
enum { HEAD_MAX = 1 << 20 };

static bool begins_with(const char *head, const char *text)
{
    return strncasecmp(head, text, strlen(text)) == 0;
}

/* Keys are ASCII. Dropping all other bytes, and zeros, yields the same text from UTF-8, UTF-16 and
 * UTF-32, with or without a byte-order mark, so this need not know which of them a reader takes. */
static void keep_ascii(char *text, size_t n)
{
    size_t kept = 0;

    for (size_t i = 0; i < n; i++) {
        if (text[i] != '\0' && (uint8_t)text[i] < 0x80) {
            text[kept++] = text[i];
        }
    }
    text[kept] = '\0';
}

/* A public key counts only at the start of a line, because a policy has indented ones. */
static bool is_text_key(const char *text)
{
    return strstr(text, "PRIVATE KEY-----") != nullptr ||
           begins_with(text, "-----BEGIN PUBLIC KEY-----") ||
           strstr(text, "\n-----BEGIN PUBLIC KEY-----") != nullptr || begins_with(text, "pkcs11:");
}

/* Every form of a private key is a sequence that begins with the version 0 or 1. */
static bool is_der_key(const uint8_t *p, size_t n)
{
    enum { SEQUENCE = 0x30, INTEGER = 2, LONG_FORM = 0x80, LENGTH_BYTES_MAX = 2 };
    size_t at = 2;

    if (n < 8 || p[0] != SEQUENCE || p[1] > LONG_FORM + LENGTH_BYTES_MAX) {
        return false;
    }
    if (p[1] > LONG_FORM) {
        at += (size_t)p[1] - LONG_FORM;
    }
    return p[at] == INTEGER && p[at + 1] == 1 && p[at + 2] <= 1;
}

/* A seal key is nothing but random bytes, so only its name tells what it is. */
static bool has_name_of_key(const char *path)
{
    char target[PATH_MAX];
    const char *dot = strrchr(realpath(path, target) != NULL ? target : path, '.');

    return dot != NULL && strcmp(dot, ".key") == 0;
}

bool output_file_holds_key(const char *path)
{
    struct stat st;
    size_t size;
    char *head;
    ssize_t n;
    bool holds;

    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode) || st.st_size == 0) {
        return false;
    }
    if (has_name_of_key(path)) {
        return true;
    }
    size = (st.st_size < HEAD_MAX ? (size_t)st.st_size : HEAD_MAX) + 1;
    head = malloc(size);
    if (head == nullptr) {
        return true;
    }
    n = slurp_into(AT_FDCWD, path, head, size);
    holds = n < 0 || begins_with(head, "SQLite format 3") ||
            is_der_key((const uint8_t *)head, (size_t)n);
    if (!holds) {
        keep_ascii(head, (size_t)n);
        holds = is_text_key(head);
    }
    explicit_bzero(head, size);
    free(head);
    return holds;
}

const char *output_file_take(void *to, const char *path)
{
    if (output_file_holds_key(path)) {
        return OUTPUT_FILE_REFUSAL;
    }
    *(const char **)to = path;
    return NULL;
}
