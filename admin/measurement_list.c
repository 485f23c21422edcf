// SPDX-License-Identifier: Apache-2.0
#include "admin/measurement_list.h"

#include "common/hex.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { DIGITS = 64 };

static const char emulated_prefix[] = "software:";
static const char blanks[] = " \t";

static const struct {
    const char *program, *role;
} roles[] = {
    {"avocadod", "replica"},      {"avocado-cas", "cas"}, {"avocado-gateway", "gateway"},
    {"avocado-backup", "backup"}, {"avocado-las", "las"},
};

struct entry {
    bool is_emulated;
    const char *digits, *program;
    size_t program_n;
};

/* Returns the first line from `at` on that is neither empty nor a comment, and counts lines. */
static const char *skip_comments(const char *at, unsigned *line)
{
    for (;;) {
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

static bool parse_entry(const char *at, struct entry *ret)
{
    ret->is_emulated = strncmp(at, emulated_prefix, strlen(emulated_prefix)) == 0;
    ret->digits = ret->is_emulated ? at + strlen(emulated_prefix) : at;
    if (hex_span(ret->digits, HEX_ANY) != DIGITS || strspn(ret->digits + DIGITS, blanks) == 0) {
        return false;
    }
    ret->program = ret->digits + DIGITS + strspn(ret->digits + DIGITS, blanks);
    ret->program_n = strcspn(ret->program, " \t\r\n");
    at = ret->program + ret->program_n;
    return ret->program_n > 0 && strchr("#\r\n", at[strspn(at, blanks)]) != NULL;
}

static const char *role_of(const struct entry *e)
{
    for (size_t i = 0; i < sizeof(roles) / sizeof(roles[0]); i++) {
        if (strlen(roles[i].program) == e->program_n &&
            memcmp(roles[i].program, e->program, e->program_n) == 0) {
            return roles[i].role;
        }
    }
    return NULL;
}

bool measurement_list_detect(const char *text)
{
    return parse_entry(skip_comments(text, &(unsigned){0}), &(struct entry){0});
}

static enum err print_rules(FILE *f, const char *at, struct explain *why)
{
    struct entry first = {0}, e;
    unsigned line = 1;

    for (at = skip_comments(at, &line); *at != '\0'; at = skip_comments(at, &line)) {
        if (!parse_entry(at, &e)) {
            explain(why, "line %u is not 64 hex digits and the name of a program", line);
            return ERR_USAGE;
        }
        if (role_of(&e) == NULL) {
            explain(why, "line %u: %.*s is none of Avocado's daemons", line,
                    e.program_n < 64 ? (int)e.program_n : 64, e.program);
            return ERR_USAGE;
        }
        if (first.digits == NULL) {
            first = e;
            (void)fprintf(f, "version: 2\n%s:\n", e.is_emulated ? "software" : "sgx");
        }
        if (e.is_emulated != first.is_emulated) {
            explain(why, "line %u: a list is either of real or of emulated enclaves", line);
            return ERR_USAGE;
        }
        (void)fprintf(f, "  mrenclave@%s: [\"%.*s\"]\n", role_of(&e), DIGITS, e.digits);
        at = e.program + e.program_n;
    }
    return OK;
}

RESULT measurement_list_to_rules(const char *text, char **ret, struct explain *why)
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
