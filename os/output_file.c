// SPDX-License-Identifier: Apache-2.0
#include "os/output_file.h"

#include "os/slurp_into.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { HEAD_MAX = 16 << 10 };

static bool begins_with(const char *head, const char *text)
{
    return strncmp(head, text, strlen(text)) == 0;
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
    char head[HEAD_MAX];
    struct stat st;
    ssize_t n;
    bool holds;

    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode) || st.st_size == 0) {
        return false;
    }
    if (has_name_of_key(path)) {
        return true;
    }
    n = slurp_into(AT_FDCWD, path, head, sizeof(head));
    holds = n > 0 &&
            (strstr(head, "PRIVATE KEY-----") != NULL ||
             begins_with(head, "-----BEGIN PUBLIC KEY-----") || begins_with(head, "pkcs11:") ||
             begins_with(head, "SQLite format 3") || is_der_key((const uint8_t *)head, (size_t)n));
    explicit_bzero(head, sizeof(head));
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
