// SPDX-License-Identifier: Apache-2.0
#include "admin/role_rules.h"

#include "admin/yaml_edit.h"
#include "trusted/config/explain.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

/* A line of the form "  KEY[@ROLE]: [VALUES]". */
struct list_line {
    char key[32], role[32];
    const char *values; /* ends at ']' */
};

static bool is_blank_or_comment(const char *at)
{
    return strchr("#\r\n", at[strspn(at, " \t")]) != NULL;
}

/* `depth` is the indentation of the section's keys. */
static bool is_in_section(const char *line, size_t depth)
{
    return *line != '\0' && (strspn(line, " ") >= depth || is_blank_or_comment(line));
}

static bool parse_list_line(const char *at, struct list_line *ret)
{
    int n = 0;

    *ret = (struct list_line){0};
    if (sscanf(at, "%*[ ]%31[a-z0-9_]@%31[a-z]:%*[ ][%n", ret->key, ret->role, &n) != 2) {
        (void)sscanf(at, "%*[ ]%31[a-z0-9_]:%*[ ][%n", ret->key, &n);
    }
    ret->values = at + n;
    at = ret->values + strcspn(ret->values, "]#\r\n");
    /* The parser of the result reports a misspelled role as an unknown key. */
    return n > 0 && *at == ']' && is_blank_or_comment(at + 1) &&
           (ret->role[0] == '\0' || strcmp(ret->role, "replica") == 0 ||
            strcmp(ret->role, "cas") == 0 || strcmp(ret->role, "gateway") == 0 ||
            strcmp(ret->role, "las") == 0 || strcmp(ret->role, "backup") == 0);
}

/* Prints each value that the rest of this section gives to `key` for the role, once. Returns how
 * many there are. */
static size_t print_values(FILE *f, const char *line, const char *key, const char *role)
{
    json_t *seen = json_object();
    size_t count = 0;

    for (const size_t depth = strspn(line, " "); is_in_section(line, depth);
         line = yaml_next_line(line)) {
        struct list_line l;

        if (!parse_list_line(line, &l) || strcmp(l.key, key) != 0 ||
            (l.role[0] != '\0' && strcmp(l.role, role) != 0)) {
            continue;
        }
        for (const char *at = l.values + strspn(l.values, " "); *at != ']';) {
            const size_t n = strcspn(at, ",]");

            if (json_object_getn(seen, at, n) == NULL) {
                (void)json_object_setn_new_nocheck(seen, at, n, json_true());
                (void)fprintf(f, "%s%.*s", count++ == 0 ? "" : ", ", (int)n, at);
            }
            at += n + strspn(at + n, ", ");
        }
    }
    json_decref(seen);
    return count;
}

/* Lines that are joined to an earlier one become empty, so that errors name the right line. */
static enum err print_selection(FILE *f, const char *line, const char *role, json_t *printed,
                                struct explain *why)
{
    for (size_t depth = 0; *line != '\0'; line = yaml_next_line(line)) {
        struct list_line l;

        if (!is_in_section(line, depth)) {
            (void)json_object_clear(printed);
        }
        if (!parse_list_line(line, &l)) {
            (void)fprintf(f, "%.*s", (int)strcspn(line, "\r\n"), line);
        } else if (json_object_get(printed, l.key) == NULL) {
            (void)json_object_set_new(printed, l.key, json_true());
            depth = strspn(line, " ");
            (void)fprintf(f, "%*s%s: [", (int)depth, "", l.key);
            if (print_values(f, line, l.key, role) == 0) { /* It would accept any value. */
                explain(why, "%s has no value for the role %s; add a line %s@%s", l.key, role,
                        l.key, role);
                return ERR_USAGE;
            }
            (void)fputc(']', f);
        }
        (void)fputc('\n', f);
    }
    return OK;
}

enum err role_rules_select(const char *rules, const char *role, char **ret_text,
                           struct attest_policy *ret, struct explain *why)
{
    size_t n = 0;
    json_t *printed;
    enum err err;
    FILE *f;

    /* A valid block stays as it is, in whichever style of YAML it is written. */
    if (attest_policy_parse(rules, strlen(rules), ret, why) == OK) {
        *ret_text = strdup(rules);
        explain(why, "out of memory");
        return *ret_text == NULL ? ERR_USAGE : OK;
    }
    explain(why, "out of memory");
    f = open_memstream(ret_text, &n);
    if (f == NULL) {
        return ERR_USAGE;
    }
    printed = json_object();
    err = print_selection(f, rules, role, printed, why);
    json_decref(printed);
    return fclose(f) == 0 && err == OK && attest_policy_parse(*ret_text, n, ret, why) == OK
               ? OK
               : ERR_USAGE;
}

enum err role_rules_insert(char **text, enum attest_kind section, const char *entry,
                           struct explain *why)
{
    const char *name = attest_kind_name(section);
    struct yaml_value v;
    char *longer = NULL;

    if (yaml_find(*text, &v, "%s", name) && *v.begin == '{') {
        longer = yaml_splice(*text, v.begin + 1, v.begin + 1, "%s, ", entry);
    } else if (yaml_find(*text, &v, "%s/0", name)) {
        longer = yaml_splice(*text, v.key, v.key, "%s\n%*s", entry, v.indent, "");
    }
    if (longer == NULL) {
        explain(why, "cannot add to the section %s; write it as plain YAML", name);
        return ERR_USAGE;
    }
    free(*text);
    *text = longer;
    return OK;
}

/* Each product inherits the section's own minimums. */
static enum err add_product_names(char **text, uint32_t products, struct explain *why)
{
    char list[128] = "", entry[sizeof(list) + 16];
    size_t n = 0;

    for (enum attest_product p = ATTEST_MILAN; p < ATTEST_PRODUCTS_N; p++) {
        if ((products >> p & 1) != 0) {
            n += (size_t)snprintf(list + n, sizeof(list) - n, "%s%s: {}", n == 0 ? "" : ", ",
                                  attest_product_name(p));
        }
    }
    (void)snprintf(entry, sizeof(entry), "products: {%s}", list);
    return role_rules_insert(text, ATTEST_SNP, entry, why);
}

/* Minimums that the owner has chosen stay as they are. Status warns if they are too low. */
static enum err add_amd_rules(char **text, const struct attest_section *snp, uint32_t products,
                              struct explain *why)
{
    const uint32_t ours = 1U << ATTEST_LAUNCH_FIRMWARE | 1U << ATTEST_LAUNCH_MICROCODE;
    const struct attest_tcb_rules *tcb = &snp->tcb;
    struct explain entry;

    if (!snp->given || snp->names_products) {
        return OK;
    }
    if ((tcb->minimums[ATTEST_MILAN].given & ours) != 0) {
        return add_product_names(text, products, why);
    }
    if (tcb->flags_required == 0 && (tcb->flags_forbidden >> ATTEST_ALIAS_CHECK & 1) == 0) {
        TRY(role_rules_insert(text, ATTEST_SNP, CAS_AMD_ALIAS_RULE, why));
    }
    cas_amd_minimums_format(products, true, &entry);
    return role_rules_insert(text, ATTEST_SNP, entry.text, why);
}

uint32_t role_rules_products(const struct cas_role *role)
{
    const struct attest_section *snp = &role->evidence.section[ATTEST_SNP];

    return snp->given ? snp->tcb.products : CAS_AMD_DEFAULT_PRODUCTS;
}

enum err role_rules_make(const char *rules, const char *role, uint32_t products, char **ret_text,
                         struct explain *why)
{
    struct attest_policy *parsed = calloc(1, sizeof(*parsed));
    enum err err;

    if (parsed == NULL) {
        explain(why, "out of memory");
        return ERR_USAGE;
    }
    err = role_rules_select(rules, role, ret_text, parsed, why);
    if (err == OK) {
        err = add_amd_rules(ret_text, &parsed->section[ATTEST_SNP], products, why);
    }
    free(parsed);
    return err;
}
