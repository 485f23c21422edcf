// SPDX-License-Identifier: Apache-2.0
#include "admin/policy_edit.h"

#include "admin/cli.h"
#include "common/decimal.h"
#include "trusted/cas/policy/cas_policy.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Where the number of the policy stands; its owner may have written it in quotes, and with any ends
 * of lines. */
static const char *find_version(const char *policy)
{
    static const char key[] = "policy:";
    const char *at = policy;

    while (strncmp(at, key, strlen(key)) != 0) {
        at += strcspn(at, "\r\n");
        if (*at == '\0') {
            return NULL;
        }
        at++;
    }
    at += strlen(key);
    return at + strspn(at, " \t\"'");
}

char *policy_edit_next(const char *policy)
{
    const char *at = find_version(policy);
    uint64_t version = 0;
    const char *end = at == NULL ? NULL : decimal_prefix(at, UINT64_MAX - 1, &version);
    char *text = NULL;

    if (end == NULL ||
        asprintf(&text, "%.*s%" PRIu64 "%s", (int)(at - policy), policy, version + 1, end) < 0) {
        return NULL;
    }
    return text;
}

static const char *next_line(const char *at)
{
    at += strcspn(at, "\r\n");
    return at + strspn(at, "\r\n");
}

/* The first line with a key in the block of this `key`; NULL: there is none. */
static const char *find_block(const char *at, const char *key)
{
    while (*at != '\0' && strncmp(at, key, strlen(key)) != 0) {
        at = next_line(at);
    }
    if (*at == '\0' || at[strlen(key) + strspn(at + strlen(key), " ")] != '|') {
        return NULL;
    }
    do {
        at = next_line(at);
    } while (*at == ' ' && strchr("#\r\n", at[strspn(at, " ")]) != NULL);
    return *at == ' ' && isalpha((unsigned char)at[strspn(at, " ")]) ? at : NULL;
}

/* Of a scalar on one line, without the comment behind it. */
static size_t value_length(const char *at)
{
    const size_t line = strcspn(at, "\r\n");
    const char *quote =
        line > 0 && (*at == '"' || *at == '\'') ? memchr(at + 1, *at, line - 1) : NULL;
    size_t n = 0;

    if (quote != NULL) {
        return (size_t)(quote - at) + 1;
    }
    while (n < line && (at[n] != ' ' || strchr("#\r\n", at[n + strspn(at + n, " ")]) == NULL)) {
        n++;
    }
    return n;
}

static char *edit_block(const char *policy, const char *block, const char *key, const char *value)
{
    const char *first = find_block(policy, block), *at = first, *rest;
    const size_t depth = first == NULL ? 0 : strspn(first, " "), n = strlen(key);
    char *text = NULL;
    bool is_new;

    if (first == NULL) {
        return NULL;
    }
    while (*at == ' ' &&
           (strspn(at, " ") != depth || strncmp(at + depth, key, n) != 0 || at[depth + n] != ':')) {
        at = next_line(at);
    }
    is_new = *at != ' ';
    at = is_new ? first : at;
    rest = is_new ? first : at + depth + n + 1;
    if (!is_new) { /* A comment behind the value stays. */
        rest += strspn(rest, " ");
        rest += value_length(rest);
    }
    return asprintf(&text, "%.*s%*s%s: %s%s%s", (int)(at - policy), policy, (int)depth, "", key,
                    value,
                    !is_new                                 ? ""
                    : first[strcspn(first, "\r\n")] == '\r' ? "\r\n"
                                                            : "\n",
                    rest) < 0
               ? NULL
               : text;
}

char *policy_edit_setting(const char *policy, const char *key, const char *value)
{
    return edit_block(policy, "configuration:", key, value);
}

char *policy_edit_gateway(const char *policy, const char *key, const char *value)
{
    return edit_block(policy, "gateway:", key, value);
}

char *policy_edit_add_role(const char *policy, const char *role, const char *evidence)
{
    const char *at = policy;
    char *text = NULL;
    size_t n = 0;
    int depth;
    FILE *f;

    while (*at != '\0' && strncmp(at, "roles:", strlen("roles:")) != 0) {
        at = next_line(at);
    }
    do {
        at = next_line(at);
        depth = (int)strspn(at, " ");
    } while (*at != '\0' && strchr("#\r\n", at[depth]) != NULL);
    if (at[depth] != '-' || (f = open_memstream(&text, &n)) == NULL) {
        return NULL;
    }
    (void)fprintf(f, "%.*s- role: %s\n%*s  evidence: |\n", (int)(at - policy) + depth, policy, role,
                  depth, "");
    for (; *evidence != '\0'; evidence = next_line(evidence)) {
        (void)fprintf(f, "%*s    %.*s\n", depth, "", (int)strcspn(evidence, "\r\n"), evidence);
    }
    (void)fputs(at, f);
    if (fclose(f) != 0) {
        free(text);
        return NULL;
    }
    return text;
}

/* Whether the line is empty, or indented by more than `depth`. */
static bool is_below(const char *line, size_t depth)
{
    const size_t blanks = strspn(line, " ");

    return *line != '\0' && (blanks > depth || strchr("\r\n", line[blanks]) != NULL);
}

/* The line `evidence: |` of this role; NULL: there is none. */
static const char *find_evidence(const char *at, const char *role)
{
    static const char key[] = "evidence: |";
    char name[16];
    size_t depth;

    while (*at != '\0' && (sscanf(at + strspn(at, " "), "- role:%*[ \"']%15[a-z]", name) != 1 ||
                           strcmp(name, role) != 0)) {
        at = next_line(at);
    }
    depth = strspn(at, " ");
    for (at = next_line(at); is_below(at, depth); at = next_line(at)) {
        if (strncmp(at + strspn(at, " "), key, strlen(key)) == 0) {
            return at;
        }
    }
    return NULL;
}

char *policy_edit_evidence(const char *policy, const char *role, const char *evidence)
{
    const char *at = find_evidence(policy, role);
    char *text = NULL;
    size_t n = 0, depth;
    FILE *f = at == NULL ? NULL : open_memstream(&text, &n);

    if (f == NULL) {
        return NULL;
    }
    depth = strspn(at, " ");
    at = next_line(at);
    (void)fwrite(policy, 1, (size_t)(at - policy), f);
    for (; *evidence != '\0'; evidence = next_line(evidence)) {
        (void)fprintf(f, "%*s  %.*s\n", (int)depth, "", (int)strcspn(evidence, "\r\n"), evidence);
    }
    while (is_below(at, depth)) {
        at = next_line(at);
    }
    (void)fputs(at, f);
    if (fclose(f) != 0) {
        free(text);
        return NULL;
    }
    return text;
}

char *policy_edit_programs(const char *policy, const char *role, const char *evidence)
{
    static const char key[] = "mrenclave: [";
    const char *at = find_evidence(policy, role), *next = strstr(evidence, key), *list = NULL;
    const size_t depth = at == NULL ? 0 : strspn(at, " ");
    char *text = NULL;

    if (at == NULL || next == NULL) {
        return NULL;
    }
    for (at = next_line(at); is_below(at, depth); at = next_line(at)) {
        if (strncmp(at + strspn(at, " "), key, strlen(key)) != 0) {
            continue;
        }
        if (list != NULL) {
            return NULL;
        }
        list = at + strspn(at, " ");
    }
    if (list == NULL || asprintf(&text, "%.*s%.*s%s", (int)(list - policy), policy,
                                 (int)strcspn(next, "]"), next, list + strcspn(list, "]")) < 0) {
        return NULL;
    }
    return text;
}

char *policy_edit_size(const char *policy, const char *key, uint64_t bytes)
{
    static const char *const units[] = {"", "KiB", "MiB", "GiB"};
    size_t unit = 0;
    char value[32];

    for (; unit < 3 && bytes % 1024 == 0; unit++) {
        bytes /= 1024;
    }
    (void)snprintf(value, sizeof(value), "%" PRIu64 "%s", bytes, units[unit]);
    return policy_edit_setting(policy, key, value);
}

char *policy_edit_top(const char *policy, const char *key, const char *value)
{
    const size_t n = strlen(key);
    const char *at = policy, *rest;
    char *text = NULL;

    while (*at != '\0' && (strncmp(at, key, n) != 0 || at[n] != ':')) {
        at = next_line(at);
    }
    rest = next_line(at);
    for (const char *line = rest; *line == ' ' || *line == '#'; line = next_line(line)) {
        rest = *line == ' ' ? next_line(line) : rest;
    }
    if (value == NULL) {
        return asprintf(&text, "%.*s%s", (int)(at - policy), policy, rest) < 0 ? NULL : text;
    }
    return asprintf(&text, "%.*s%s%s: %s\n%s", (int)(at - policy), policy,
                    at == policy || at[-1] == '\n' ? "" : "\n", key, value, rest) < 0
               ? NULL
               : text;
}

/* An item of a list, as offsets into the text. */
struct item {
    size_t line;       /* where its line begins */
    size_t begin, end; /* with its quotes */
    size_t opener;     /* the '[', ',' or '-' before it */
};

static bool is_one_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

/* The first offset from `at` on that is neither white space nor a comment. */
static size_t skip_blanks(const char *text, size_t at)
{
    for (;;) {
        at += strspn(text + at, " \t\r\n");
        if (text[at] != '#') {
            return at;
        }
        at += strcspn(text + at, "\r\n");
    }
}

/* The next item from `from` on that is this measurement. */
static bool find_item(const char *text, size_t from, const char *measurement, struct item *ret)
{
    const size_t n = strlen(measurement);

    for (size_t at = skip_blanks(text, from); text[at] != '\0'; at = skip_blanks(text, at + 1)) {
        size_t begin = skip_blanks(text, at + 1), line = begin;
        size_t quote = is_one_of(text[begin], "\"'") ? 1 : 0, behind = begin + quote + n;

        if (!is_one_of(text[at], "[,-") || strncasecmp(text + begin + quote, measurement, n) != 0 ||
            (quote != 0 ? text[behind] != text[begin]
                        : strchr(" \t\r\n,]", text[behind]) == NULL)) {
            continue;
        }
        while (line > 0 && !is_one_of(text[line - 1], "\r\n")) {
            line--;
        }
        if (text[at] != '-' || line + strspn(text + line, " ") == at) {
            *ret = (struct item){.line = line, .begin = begin, .end = behind + quote, .opener = at};
            return true;
        }
    }
    return false;
}

bool policy_edit_names(const char *policy, const char *measurement)
{
    struct item unused;

    return find_item(policy, 0, measurement, &unused);
}

char *policy_edit_add(const char *policy, const char *beside, const char *added)
{
    char *text = NULL;
    size_t n = 0, done = 0;
    FILE *f = open_memstream(&text, &n);
    struct item item;

    if (f == NULL) {
        return NULL;
    }
    while (find_item(policy, done, beside, &item)) {
        bool has_line = policy[item.opener] == '-';
        size_t end = item.end + (has_line ? strcspn(policy + item.end, "\r\n") : 0);

        (void)fwrite(policy + done, 1, end - done, f);
        if (has_line) {
            (void)fprintf(f, "%s%.*s%s", policy[end] == '\r' ? "\r\n" : "\n",
                          (int)(item.begin - item.line), policy + item.line, added);
        } else {
            (void)fprintf(f, ", %s", added);
        }
        done = end;
    }
    (void)fputs(policy + done, f);
    if (fclose(f) != 0) {
        free(text);
        return NULL;
    }
    return text;
}

static void erase(char *text, size_t begin, size_t end)
{
    memmove(text + begin, text + end, strlen(text + end) + 1);
}

void policy_edit_remove(char *policy, const char *measurement)
{
    struct item item;

    while (find_item(policy, 0, measurement, &item)) {
        size_t next = skip_blanks(policy, item.end);

        if (policy[item.opener] == '-') {
            size_t end = item.end + strcspn(policy + item.end, "\r\n");

            end += policy[end] == '\r';
            erase(policy, item.line, end + (policy[end] == '\n'));
        } else if (policy[next] == ',') {
            erase(policy, item.begin, next + 1 + (policy[next + 1] == ' '));
        } else {
            erase(policy, policy[item.opener] == ',' ? item.opener : item.begin, item.end);
        }
    }
}

void policy_warn_of_firmware(const char *text)
{
    struct cas_policy *policy = NULL;
    struct explain risk;

    if (cas_policy_parse(text, strlen(text), &policy, &risk) == OK &&
        cas_policy_accepts_old_firmware(policy, &risk)) {
        cli_error("warning: %s", risk.text);
    }
    cas_policy_free(policy);
}
