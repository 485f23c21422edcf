// SPDX-License-Identifier: Apache-2.0
#include "admin/policy_edit.h"

#include "admin/cli.h"
#include "admin/yaml_edit.h"
#include "common/decimal.h"
#include "trusted/cas/policy/cas_amd_fixes.h"
#include "trusted/cas/policy/cas_policy.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* *at is the place of the digits. */
static bool find_number(const char *policy, struct yaml_value *at, uint64_t *ret)
{
    if (!yaml_find(policy, at, "policy")) {
        return false;
    }
    at->begin += strspn(at->begin, "\"'");
    at->end = decimal_prefix(at->begin, UINT64_MAX - 1, ret);
    return at->end != NULL;
}

uint64_t policy_edit_number(const char *policy)
{
    struct yaml_value v;
    uint64_t version = 0;

    return find_number(policy, &v, &version) ? version : 0;
}

char *policy_edit_next(const char *policy)
{
    struct yaml_value v;
    uint64_t version = 0;

    if (!find_number(policy, &v, &version)) {
        return NULL;
    }
    return yaml_splice(policy, v.begin, v.end, "%" PRIu64, version + 1);
}

/* A new key becomes the first one of its block. */
static char *edit_block(const char *policy, const char *block, const char *key, const char *value)
{
    struct yaml_value v;

    if (yaml_find(policy, &v, "%s/%s", block, key)) {
        return yaml_splice(policy, v.key, v.end, "%s: %s", key, value);
    }
    if (!yaml_find(policy, &v, "%s/0", block) || v.is_in_brackets) {
        return NULL;
    }
    return yaml_splice(policy, v.key, v.key, "%s: %s%s%*s", key, value,
                       v.key[strcspn(v.key, "\r\n")] == '\r' ? "\r\n" : "\n", v.indent, "");
}

char *policy_edit_setting(const char *policy, const char *key, const char *value)
{
    return edit_block(policy, "configuration", key, value);
}

char *policy_edit_gateway(const char *policy, const char *key, const char *value)
{
    return edit_block(policy, "gateway", key, value);
}

/* Returns the number of the role's entry, or -1. */
static int find_role(const char *policy, const char *role)
{
    struct yaml_value v;

    for (int i = 0; yaml_find(policy, &v, "roles/%d/role", i); i++) {
        if (strcmp(v.scalar, role) == 0) {
            return i;
        }
    }
    return -1;
}

char *policy_edit_evidence(const char *policy, const char *role, const char *evidence)
{
    struct yaml_value v;
    char *text = NULL;
    size_t n = 0;
    FILE *f;

    if (!yaml_find(policy, &v, "roles/%d/evidence", find_role(policy, role)) || *v.begin != '|' ||
        (f = open_memstream(&text, &n)) == NULL) {
        return NULL;
    }
    (void)fwrite(policy, 1, (size_t)(yaml_next_line(v.begin) - policy), f);
    for (; *evidence != '\0'; evidence = yaml_next_line(evidence)) {
        const int length = (int)strcspn(evidence, "\r\n");

        if (length > 0) {
            (void)fprintf(f, "%*s  %.*s\n", v.indent, "", length, evidence);
        }
    }
    (void)fputs(v.end, f);
    if (fclose(f) != 0) {
        free(text);
        return NULL;
    }
    return text;
}

char *policy_edit_add_role(const char *policy, const char *role, const char *evidence)
{
    struct yaml_value v;
    char *empty, *text;
    const char *line;

    if (!yaml_find(policy, &v, "roles") || *v.begin != '-') {
        return NULL;
    }
    for (line = v.begin; line[-1] == ' ';) {
        line--;
    }
    v.indent = (int)(v.begin - line);
    empty = yaml_splice(policy, line, line, "%*s- role: %s\n%*s  evidence: |\n", v.indent, "", role,
                        v.indent, "");
    text = empty == NULL ? NULL : policy_edit_evidence(empty, role, evidence);
    free(empty);
    return text;
}

/* Counts the sections below the path that have a list `mrenclave: [...]`; *ret is the first. */
static int find_programs(const char *text, const char *path, struct yaml_value *ret)
{
    struct yaml_value v;
    int count = 0;

    for (int i = 0; yaml_find(text, &v, "%s%d", path, i); i++) {
        if (yaml_find(text, &v, "%s%d/mrenclave", path, i) && *v.begin == '[' && count++ == 0) {
            *ret = v;
        }
    }
    return count;
}

char *policy_edit_programs(const char *policy, const char *role, const char *evidence)
{
    struct yaml_value list = {0}, next = {0};
    char path[64];

    (void)snprintf(path, sizeof(path), "roles/%d/evidence/", find_role(policy, role));
    if (find_programs(policy, path, &list) != 1 || find_programs(evidence, "", &next) == 0) {
        return NULL;
    }
    return yaml_splice(policy, list.begin, list.end, "%.*s", (int)(next.end - next.begin),
                       next.begin);
}

char *policy_edit_rule(const char *policy, const struct policy_rule *rule, const char *value)
{
    struct yaml_value v;

    if (!yaml_find(policy, &v, "roles/%d/evidence/%s/%s", find_role(policy, rule->role),
                   rule->section, rule->key)) {
        return NULL;
    }
    return yaml_splice(policy, v.key, v.end, "%s: %s", rule->key, value);
}

char *policy_edit_put_rule(const char *policy, const struct policy_rule *rule, const char *value)
{
    struct yaml_value v;
    char section[64];

    (void)snprintf(section, sizeof(section), "roles/%d/evidence/%s", find_role(policy, rule->role),
                   rule->section);
    if (!yaml_find(policy, &v, "%s/%s", section, rule->key) &&
        yaml_find(policy, &v, "%s", section) && *v.begin == '{') {
        return yaml_splice(policy, v.begin + 1, v.begin + 1, "%s: %s, ", rule->key, value);
    }
    return edit_block(policy, section, rule->key, value);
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
    const char *begin = policy + strlen(policy), *end = begin;
    struct yaml_value v;

    if (yaml_find(policy, &v, "%s", key)) {
        begin = v.key;
        end = yaml_next_line(v.end - 1);
    }
    if (value == NULL) {
        return yaml_splice(policy, begin, end, "%s", "");
    }
    return yaml_splice(policy, begin, end, "%s%s: %s\n",
                       begin == end && begin > policy && begin[-1] != '\n' ? "\n" : "", key, value);
}

/* An item of a list, as offsets into the text. These are found without libyaml, which has no
 * positions inside a quoted string, and tools may write a role's evidence as one. */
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

/* Returns the start of the comment's line, or the end of the policy. */
static const char *find_note(const char *policy, const char *label)
{
    const size_t n = strlen(label);
    const char *line = policy;

    while (*line != '\0' && (strncmp(line, "# ", 2) != 0 || strncmp(line + 2, label, n) != 0 ||
                             strncmp(line + 2 + n, ": ", 2) != 0)) {
        line = strchrnul(line, '\n');
        line += *line == '\n';
    }
    return line;
}

char *policy_edit_note(const char *policy, const char *label, const char *value)
{
    const char *line = find_note(policy, label), *rest = strchrnul(line, '\n');
    const int before = (int)(line - policy);
    char *text;
    int n;

    rest += *rest == '\n';
    if (value[0] == '\0') {
        n = asprintf(&text, "%.*s%s", before, policy, rest);
    } else {
        n = asprintf(&text, "# %s: %s\n%.*s%s", label, value, before, policy, rest);
    }
    return n < 0 ? nullptr : text;
}

void policy_edit_read_note(const char *policy, const char *label, char *to, size_t size)
{
    const char *line = find_note(policy, label);
    const char *value = *line == '\0' ? line : line + strlen("# : ") + strlen(label);

    (void)snprintf(to, size, "%.*s", (int)strcspn(value, "\r\n"), value);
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

bool policy_admits_milan(const char *text, bool only_unnamed)
{
    struct cas_policy *policy = NULL;
    bool admits = false;

    if (cas_policy_parse(text, strlen(text), &policy, &(struct explain){{0}}) != OK) {
        return false;
    }
    for (enum cas_role_kind role = 0; role < CAS_ROLES_N; role++) {
        const struct attest_policy *rules = &policy->role[role].evidence;

        admits |= cas_rules_admit_milan(rules) &&
                  !(only_unnamed && rules->section[ATTEST_SNP].names_products);
    }
    cas_policy_free(policy);
    return admits;
}

void policy_warn_of_firmware(const char *text)
{
    struct cas_policy *policy = NULL;
    struct explain risk;

    if (cas_policy_parse(text, strlen(text), &policy, &risk) != OK) {
        return;
    }
    if (cas_policy_accepts_old_firmware(policy, &risk)) {
        cli_error("warning: %s", risk.text);
    }
    if (cas_policy_admits_milan(policy, &risk)) {
        cli_error("warning: %s", risk.text);
    }
    cas_policy_free(policy);
}
