// SPDX-License-Identifier: Apache-2.0
/* CAS-12: which policy may follow which. A stolen owner's key, or a careless edit, must not be able
 * to bring back platforms that were ruled out. */
#include "trusted/cas/policy/cas_policy.h"

#include "trusted/config/explain.h"

#include <stdcountof.h>
#include <stdio.h>

static enum err check_minimums(enum attest_product product, const struct attest_minimums *now,
                               const struct attest_minimums *next, struct explain *why)
{
    const char *name = attest_product_name(product);

    for (unsigned i = 0; i < ATTEST_SVNS_N; i++) {
        if (((now->given & ~next->given) >> i & 1) != 0 || next->min[i] < now->min[i]) {
            explain(why, "%s_min was %u and would be %u%s%s; minimums only rise",
                    attest_svn_name((enum attest_svn)i), now->min[i], next->min[i],
                    name == NULL ? "" : " on ", name == NULL ? "" : name);
            return ERR_POLICY;
        }
    }
    return OK;
}

static bool has_all(const struct attest_advisories *list, const struct attest_advisories *of)
{
    for (uint32_t i = 0; i < of->n; i++) {
        if (!attest_advisories_has(list, of->id[i])) {
            return false;
        }
    }
    return true;
}

/* POLICY if a rule of `next` is weaker. Then *why begins with its key. */
static enum err check_section(const struct attest_tcb_rules *now,
                              const struct attest_tcb_rules *next, struct explain *why)
{
    const struct {
        bool is_weaker;
        const char *text;
    } rules[] = {
        {next->debug_allowed && !now->debug_allowed, "debug was forbidden and would be allowed"},
        {next->migration_allowed && !now->migration_allowed,
         "migration was forbidden and would be allowed"},
        {now->crl_required && !next->crl_required, "crl was required and would be optional"},
        {now->max_age_s != 0 && (next->max_age_s == 0 || next->max_age_s > now->max_age_s),
         "collateral_max_age would become longer"},
        {now->has_vmpl_max && (!next->has_vmpl_max || next->vmpl_max > now->vmpl_max),
         "vmpl_max would rise"},
        {(now->bits_set & ~next->bits_set) != 0, "attributes_set would lose a bit"},
        {(now->bits_clear & ~next->bits_clear) != 0, "attributes_clear would lose a bit"},
        {(now->mitigations & ~next->mitigations) != 0, "mitigations_set would lose a bit"},
        {(now->flags_required & ~next->flags_required) != 0, "platform_required would lose a flag"},
        {(now->flags_forbidden & ~next->flags_forbidden) != 0,
         "platform_forbidden would lose a flag"},
        {now->advisories_allowed.n > 0 && next->advisories_allowed.n == 0,
         "advisories_allowed would be gone, which allows every advisory"},
        {!has_all(&next->advisories_forbidden, &now->advisories_forbidden),
         "advisories_forbidden would lose an advisory"},
    };

    for (unsigned p = 0; p < ATTEST_PRODUCTS_N; p++) {
        if (((now->products & next->products) >> p & 1) != 0) {
            TRY(check_minimums((enum attest_product)p, &now->minimums[p], &next->minimums[p], why));
        }
    }
    for (unsigned t = 1; t < ATTEST_TCB_N; t++) {
        if ((next->statuses & ~now->statuses & 1U << t) != 0) {
            explain(why, "tcb_statuses would accept %s again; accepted statuses only become fewer",
                    attest_tcb_name((enum attest_tcb)t));
            return ERR_POLICY;
        }
    }
    for (size_t i = 0; i < countof(rules); i++) {
        if (rules[i].is_weaker) {
            explain(why, "%s", rules[i].text);
            return ERR_POLICY;
        }
    }
    return OK;
}

/* What `next` accepts for the first time, as words that follow the kind's name; NULL: nothing. */
static const char *find_new(const struct attest_tcb_rules *now, const struct attest_tcb_rules *next)
{
    if (now->products == 0) {
        return "";
    }
    if ((next->products & ~now->products) != 0) {
        return " on more products";
    }
    if (now->advisories_allowed.n > 0 &&
        !has_all(&now->advisories_allowed, &next->advisories_allowed)) {
        return " with more advisories";
    }
    return NULL;
}

bool cas_platform_rules_exceed(const struct attest_tcb_rules *limit,
                               const struct attest_tcb_rules *rules,
                               char ret_key[static CAS_RULE_KEY_MAX])
{
    struct explain weaker = {"advisories_allowed"};

    if ((rules->products & ~limit->products) != 0) {
        explain(&weaker, "products");
    } else if (check_section(limit, rules, &weaker) == OK && find_new(limit, rules) == NULL) {
        return false;
    }
    (void)snprintf(ret_key, CAS_RULE_KEY_MAX, "%.*s", (int)strcspn(weaker.text, " "), weaker.text);
    return true;
}

/* ATT-68: the same for the vTPM. To drop one is new, too: the section's measurement then names only
 * the provider's firmware, and admits any kernel. */
static const char *find_new_vtpm(uint32_t ever, enum attest_vtpm next)
{
    static const char *const words[ATTEST_VTPMS_N] = {
        [ATTEST_VTPM_NONE] = " without a vTPM",
        [ATTEST_VTPM_AZURE] = " with Azure's vTPM",
        [ATTEST_VTPM_HOST] = " with the host's vTPM",
    };

    return (ever >> next & 1) != 0 || (ever == 0 && next == ATTEST_VTPM_NONE) ? NULL : words[next];
}

/* Is `word` one of those in `list`, which commas part? */
static bool is_in(const char *list, const char *word)
{
    size_t n = strlen(word);

    while (list != NULL) {
        if (strncmp(list, word, n) == 0 && (list[n] == ',' || list[n] == '\0')) {
            return true;
        }
        list = strchr(list, ',');
        list = list == NULL ? NULL : list + 1;
    }
    return false;
}

static enum err check_kind(const struct cas_succession *s, enum cas_role_kind r, enum attest_kind k,
                           char ret_new[static CAS_NEW_EVIDENCE_LEN], struct explain *why)
{
    const struct attest_tcb_rules *now = &s->strictest->of[r][k];
    const struct attest_tcb_rules *next = &s->next->role[r].evidence.section[k].tcb;
    const char *role = cas_role_name(r), *kind = attest_kind_name(k);
    const char *what =
        find_new_vtpm(s->strictest->vtpms[r][k], s->next->role[r].evidence.section[k].vtpm);
    size_t n = strlen(ret_new);
    struct explain weaker;

    if (now->products != 0 && check_section(now, next, &weaker) != OK) {
        explain(why, "role %s, %s: %s", role, kind, weaker.text);
        return ERR_POLICY;
    }
    what = what == NULL ? find_new(now, next) : what;
    if (what == NULL) {
        return OK;
    }
    /* A line too many in an editor must not let new evidence in unnoticed. */
    if (!is_in(s->new_evidence, kind)) {
        explain(why,
                "role %s never accepted evidence of %s%s and would from now on; if that is meant, "
                "say so: avocado policy set FILE --new-evidence %s",
                role, kind, what, kind);
        return ERR_POLICY;
    }
    (void)snprintf(ret_new + n, CAS_NEW_EVIDENCE_LEN - n, "%s%s%s for %s", n == 0 ? "" : ", ", kind,
                   what, role);
    return OK;
}

enum err cas_policy_succeeds(const struct cas_succession *s,
                             char ret_new[static CAS_NEW_EVIDENCE_LEN], struct explain *why)
{
    const struct cas_policy *now = s->now, *next = s->next;

    ret_new[0] = '\0';
    if (next->version <= now->version) {
        explain(why, "policy version %llu does not follow version %llu; give it a greater one",
                (unsigned long long)next->version, (unsigned long long)now->version);
        return ERR_POLICY;
    }
    if (memcmp(next->cluster.id, now->cluster.id, CLUSTER_ID_LEN) != 0) {
        explain(why, "the policy is of another cluster");
        return ERR_POLICY;
    }
    for (unsigned r = 0; r < CAS_ROLES_N; r++) {
        for (unsigned k = 1; k < ATTEST_KINDS_N; k++) {
            if (next->role[r].evidence.section[k].given) {
                TRY(check_kind(s, (enum cas_role_kind)r, (enum attest_kind)k, ret_new, why));
            }
        }
    }
    return OK;
}
