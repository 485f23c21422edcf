// SPDX-License-Identifier: Apache-2.0
#include "admin/measurement_list.h"

#include "common/hex.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { DIGITS = 64 };

static const char emulated_prefix[] = "software:";
static const char byte_order_mark[] = "\xef\xbb\xbf"; /* of a later file, if several were joined */
static const char blanks[] = " \t";

static const struct {
    const char *program, *role;
} roles[] = {
    {"avocadod", "replica"},      {"avocado-cas", "cas"}, {"avocado-gateway", "gateway"},
    {"avocado-backup", "backup"}, {"avocado-las", "las"},
};

/* Returns the first line from `at` on that is neither empty nor a comment, and counts lines. */
static const char *skip_comments(const char *at, unsigned *line)
{
    for (;;) {
        if (strncmp(at, byte_order_mark, strlen(byte_order_mark)) == 0) {
            at += strlen(byte_order_mark);
        }
        at += strspn(at, " \t\r");
        if (*at == '#') {
            at += strcspn(at, "\n");
        }
        if (*at != '\n') {
            return at;
        }
        at++;
        ++*line;
    }
}

bool measurement_list_next(struct measurement_line *line)
{
    const char *at;
    size_t digits, gap, name;

    line->number += line->number == 0;
    at = skip_comments(line->rest, &line->number);
    if (*at == '\0') {
        return false;
    }
    line->is_emulated = strncmp(at, emulated_prefix, strlen(emulated_prefix)) == 0;
    at += line->is_emulated ? strlen(emulated_prefix) : 0;
    digits = hex_span(at, HEX_ANY);
    gap = strspn(at + digits, blanks);
    name = strcspn(at + digits + gap, " \t\r\n");
    (void)snprintf(line->hex, sizeof(line->hex), "%.*s", (int)digits, at);
    (void)snprintf(line->name, sizeof(line->name), "%.*s", (int)name, at + digits + gap);
    line->rest = at + digits + gap + name;
    line->is_valid = digits > 0 && gap > 0 && name > 0 &&
                     strchr("#\r\n", line->rest[strspn(line->rest, blanks)]) != NULL;
    return true;
}

static const char *role_of(const char *program)
{
    for (size_t i = 0; i < countof(roles); i++) {
        if (strcmp(roles[i].program, program) == 0) {
            return roles[i].role;
        }
    }
    return NULL;
}

bool measurement_list_detect(const char *text)
{
    struct measurement_line line = {.rest = text};

    return measurement_list_next(&line) && line.is_valid && strlen(line.hex) == DIGITS;
}

static enum err print_rules(FILE *f, const char *text, struct explain *why)
{
    struct measurement_line line = {.rest = text};
    bool is_emulated = false;

    for (bool is_first = true; measurement_list_next(&line); is_first = false) {
        if (!line.is_valid || strlen(line.hex) != DIGITS) {
            explain(why, "line %u is not 64 hex digits and the name of a program", line.number);
            return ERR_USAGE;
        }
        if (role_of(line.name) == NULL) {
            explain(why, "line %u: %s is none of Avocado's daemons", line.number, line.name);
            return ERR_USAGE;
        }
        if (is_first) {
            is_emulated = line.is_emulated;
            (void)fprintf(f, "version: 2\n%s:\n", is_emulated ? "software" : "sgx");
        }
        if (line.is_emulated != is_emulated) {
            explain(why, "line %u: a list is either of real or of emulated enclaves", line.number);
            return ERR_USAGE;
        }
        (void)fprintf(f, "  mrenclave@%s: [\"%s\"]\n", role_of(line.name), line.hex);
    }
    return OK;
}

enum err measurement_list_to_rules(const char *text, char **ret, struct explain *why)
{
    char *rules = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&rules, &n);
    enum err err;

    explain(why, "out of memory");
    if (f == NULL) {
        return ERR_USAGE;
    }
    err = print_rules(f, text, why);
    if (fclose(f) != 0 || err != OK) {
        free(rules);
        return ERR_USAGE;
    }
    *ret = rules;
    return OK;
}
