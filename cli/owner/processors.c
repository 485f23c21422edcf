// SPDX-License-Identifier: Apache-2.0
#include "cli/owner/processors.h"

#include "admin/cli.h"
#include "admin/policy_edit.h"
#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

enum { PPID_DIGITS = 32, CHIP_ID_DIGITS = 128 };

/* A list may not be empty, so this id, which no processor has, closes a section. Zeros would not,
 * because an AMD host can mask its id. */
static json_t *nobody(const char *key)
{
    char id[CHIP_ID_DIGITS];

    memset(id, 'f', sizeof(id));
    return json_stringn(id, strcmp(key, "ppid") == 0 ? PPID_DIGITS : CHIP_ID_DIGITS);
}

static bool is_nobody(const char *id)
{
    return id[strspn(id, "f")] == '\0';
}

static void add_once(json_t *ids, const char *id)
{
    for (size_t i = 0; i < json_array_size(ids); i++) {
        if (strcmp(json_string_value(json_array_get(ids, i)), id) == 0) {
            return;
        }
    }
    (void)json_array_append_new(ids, json_string(id));
}

static bool is_pin(const struct attest_register *r)
{
    return strcmp(r->name, "ppid") == 0 || strcmp(r->name, "chip_id") == 0 ||
           strcmp(r->name, "csp_id") == 0;
}

static bool is_pinned(const struct attest_section *s)
{
    for (uint32_t i = 0; i < s->registers_n; i++) {
        if (is_pin(&s->reg[i])) {
            return true;
        }
    }
    return false;
}

static json_t *ids_of(const struct attest_register *r)
{
    json_t *ids = json_array();
    char id[2 * ATTEST_DIGEST_MAX + 1];

    for (uint32_t i = 0; i < r->n; i++) {
        if (r->is_text) {
            (void)snprintf(id, sizeof(id), "%.*s", r->allowed[i].n, (const char *)r->allowed[i].b);
        } else {
            (void)hex_encode(r->allowed[i].b, r->allowed[i].n, id);
        }
        if (!is_nobody(id)) {
            add_once(ids, id);
        }
    }
    return ids;
}

/* One section of evidence, while the policy's text is edited. */
struct place {
    char **policy;
    enum cas_role_kind role;
    enum attest_kind kind;
    const struct attest_section *section;
};

/* Takes `ids` over. */
static enum err write_pin(const struct place *at, const char *key, json_t *ids, struct explain *why)
{
    const struct policy_rule rule = {cas_role_name(at->role), attest_kind_name(at->kind), key};
    const size_t n = json_array_size(ids);
    char *list, *edited;

    if (n == 0) {
        (void)json_array_append_new(ids, nobody(key));
    }
    list = json_dumps(ids, 0);
    json_decref(ids);
    edited = list == nullptr ? nullptr : policy_edit_put_rule(*at->policy, &rule, list);
    free(list);
    if (n > ATTEST_ALLOWED_MAX) {
        explain(why,
                "that makes %zu processors, and a policy can pin at most %d; remove unused ones "
                "from the lists `%s`, or those lists altogether, with 'avocado policy edit'",
                n, ATTEST_ALLOWED_MAX, key);
    } else if (edited == nullptr) {
        explain(why, "the role %s has no block `evidence: |`; add `%s` with 'avocado policy edit'",
                rule.role, key);
    } else {
        free(*at->policy);
        *at->policy = edited;
        return OK;
    }
    free(edited);
    return ERR_USAGE;
}

typedef enum err edit_section(const struct place *at, const void *context, struct explain *why);

static enum err edit_all(char **policy, edit_section *edit, const void *context,
                         struct explain *why)
{
    struct cas_policy *parsed = nullptr;
    enum err err = cas_policy_parse(*policy, strlen(*policy), &parsed, why) == OK ? OK : ERR_USAGE;

    for (enum cas_role_kind role = 0; err == OK && role < CAS_ROLES_N; role++) {
        for (enum attest_kind kind = ATTEST_SGX; err == OK && kind < ATTEST_KINDS_N; kind++) {
            const struct place at = {policy, role, kind,
                                     &parsed->role[role].evidence.section[kind]};

            if (parsed->role[role].given && at.section->given) {
                err = edit(&at, context, why);
            }
        }
    }
    cas_policy_free(parsed);
    return err;
}

/* A kind of evidence that no machine has is closed too, or anybody's processor could use it. */
static enum err pin_section(const struct place *at, const void *running, struct explain *why)
{
    const char *key = nullptr;
    const json_t *each;
    json_t *ids;
    size_t i;

    if (is_pinned(at->section)) {
        return OK;
    }
    ids = json_array();
    json_array_foreach(running, i, each)
    {
        if (!field_is(each, "kind", attest_kind_name(at->kind))) {
            continue;
        }
        key = key == nullptr ? field_text(each, "key") : key;
        if (field_is(each, "id", "") || !field_is(each, "key", key)) {
            explain(why,
                    "the evidence from %s has no %s, so the policy cannot name its processor; let "
                    "its host unmask that id, and restart the machine",
                    field_text(each, "address"), key);
            json_decref(ids);
            return ERR_POLICY;
        }
        add_once(ids, field_text(each, "id"));
    }
    if (key == nullptr) {
        key = at->kind == ATTEST_SNP ? "chip_id" : "ppid";
    }
    return write_pin(at, key, ids, why);
}

static size_t count_role(const json_t *running, const char *role)
{
    const json_t *each;
    size_t i, n = 0;

    json_array_foreach(running, i, each)
    {
        n += field_is(each, "role", role);
    }
    return n;
}

enum err processors_pin(char **policy, const json_t *health, struct explain *why)
{
    const json_t *running = json_object_get(health, "processors");

    if (json_array_size(running) == 0) {
        explain(why, "the CAS names no processors: software evidence has none, and a CAS before "
                     "release 0.9 must be upgraded first");
        return ERR_POLICY;
    }
    if (count_role(running, "replica") < (size_t)field_number(health, "members") ||
        count_role(running, "cas") < json_array_size(json_object_get(health, "cas_members"))) {
        explain(why, "not every node and member of the CAS has shown its processor yet, and a pin "
                     "would lock those out; wait until they have joined");
        return ERR_UNAVAILABLE;
    }
    return edit_all(policy, pin_section, running, why);
}

struct approval {
    const char *key, *id;
    bool *has_list;
};

static enum err approve_in_section(const struct place *at, const void *approval,
                                   struct explain *why)
{
    const struct approval *a = approval;

    for (uint32_t i = 0; i < at->section->registers_n; i++) {
        if (strcmp(at->section->reg[i].name, a->key) == 0) {
            json_t *ids = ids_of(&at->section->reg[i]);

            *a->has_list = true;
            add_once(ids, a->id);
            return write_pin(at, a->key, ids, why);
        }
    }
    return OK;
}

enum err processors_approve(char **policy, const char *id, struct explain *why)
{
    const size_t n = strlen(id);
    char lower[CHIP_ID_DIGITS + 1] = "";
    bool has_list = false;
    const struct approval a = {n == PPID_DIGITS ? "ppid" : "chip_id", lower, &has_list};

    if ((n != PPID_DIGITS && n != CHIP_ID_DIGITS) || strspn(id, "0123456789abcdefABCDEF") != n ||
        strspn(id, "0") == n) {
        explain(why,
                "'%.130s' names no processor: give the %d hex digits of its ppid or the %d of its "
                "chip_id, which are in the refusal in that machine's log",
                id, PPID_DIGITS, CHIP_ID_DIGITS);
        return ERR_USAGE;
    }
    for (size_t i = 0; i < n; i++) {
        lower[i] = (char)tolower((unsigned char)id[i]);
    }
    TRY(edit_all(policy, approve_in_section, &a, why));
    explain(why,
            "the policy has no list `%s`, so it needs no such approval; 'avocado policy pin' "
            "limits it to the processors that run now",
            a.key);
    return has_list ? OK : ERR_USAGE;
}

static enum err keep_in_section(const struct place *at, const void *former, struct explain *why)
{
    const struct attest_section *had =
        &((const struct cas_policy *)former)->role[at->role].evidence.section[at->kind];

    for (uint32_t i = 0; !is_pinned(at->section) && i < had->registers_n; i++) {
        if (is_pin(&had->reg[i])) {
            TRY(write_pin(at, had->reg[i].name, ids_of(&had->reg[i]), why));
        }
    }
    return OK;
}

enum err processors_keep(char **policy, const struct cas_policy *former, struct explain *why)
{
    return edit_all(policy, keep_in_section, former, why);
}

void processors_print(const json_t *health)
{
    json_t *printed = json_array();
    const json_t *each;
    size_t i;

    cli_print("The policy admits only pinned processors. Check that these are yours:\n");
    json_array_foreach(json_object_get(health, "processors"), i, each)
    {
        const size_t before = json_array_size(printed);

        add_once(printed, field_text(each, "id"));
        if (json_array_size(printed) > before) {
            cli_print("  %s %s at %s\n", field_text(each, "key"), field_text(each, "id"),
                      field_text(each, "address"));
        }
    }
    cli_print("A further machine needs 'avocado policy approve ID'.\n");
    json_decref(printed);
}
