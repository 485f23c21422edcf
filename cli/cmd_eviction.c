// SPDX-License-Identifier: Apache-2.0
/* avocado eviction: shows the eviction policy, or changes it while the cluster serves. */
#include "admin/cas_link.h"
#include "admin/cluster_dir.h"
#include "admin/owner.h"
#include "admin/policy_edit.h"
#include "cli/commands.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "trusted/config/eviction_text.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { WAIT_MS = 30000, POLL_US = 50000 };

struct change {
    struct owner owner;
    struct cas_link cas;
    struct eviction former; /* the policy before this command */
    bool all_keys;          /* The prefixes are to be dropped. */
    struct explain why;
};

static const char note_label[] = "Eviction before it was turned off";

/* Takes `body` over. */
static enum err ask(struct change *x, const char *path, json_t *body, json_t **ret)
{
    const struct cas_link_ask q = {body == NULL ? "GET" : "POST", path, body, CAS_LINK_TIMEOUT};

    *ret = NULL;
    return cas_link_call(&x->cas, &q, ret, &x->why);
}

static enum err read_words(int argc, char **argv, struct eviction *ret, struct explain *why)
{
    char text[2 * EVICTION_TEXT_MAX] = "";
    const char *permitted = NULL;
    size_t n = 0;

    for (int i = 0; i < argc && permitted == NULL; i++) {
        if (argv[i][0] == '\0' || (i > 0 && strchr(argv[i], ' ') != NULL) ||
            strlen(argv[i]) + 2 > sizeof(text) - n) {
            permitted = "at most 8 prefixes of 1 to 63 bytes without blanks";
        } else {
            n += (size_t)snprintf(text + n, sizeof(text) - n, i == 0 ? "%s" : " %s", argv[i]);
        }
    }
    permitted = permitted != NULL ? permitted : eviction_parse(text, ret);
    if (permitted != NULL) {
        explain(why, "this is no eviction policy: permitted are %s", permitted);
        return ERR_USAGE;
    }
    return OK;
}

static void keep_copy(const struct change *x, const char *policy)
{
    const char *dir = owner_folder(&x->owner);
    char path[PATH_MAX];

    if (dir != NULL) {
        (void)snprintf(path, sizeof(path), "%s/policy.yaml", dir);
        if (!replace_file(AT_FDCWD, path, 0600, policy, strlen(policy))) {
            cli_error("%s cannot be written: %s", path, strerror(errno));
        }
    }
}

/* Returns the next policy, or nullptr. Gives *e the last prefixes unless it has its own. */
static char *edit_policy(const struct change *x, const char *policy, struct eviction *e)
{
    char text[EVICTION_TEXT_MAX], quoted[EVICTION_TEXT_MAX + 2], *next, *noted, *edited;
    struct eviction last = x->former;
    const char *note = "";

    if (last.mode == EVICTION_NONE) {
        policy_edit_read_note(policy, note_label, text, sizeof(text));
        (void)eviction_parse(text, &last);
    }
    if (e->mode != EVICTION_NONE && e->prefixes_n == 0 && !x->all_keys) {
        last.mode = e->mode;
        *e = last;
    }
    (void)snprintf(quoted, sizeof(quoted), "\"%s\"", eviction_format(e, text));
    if (e->mode == EVICTION_NONE && last.prefixes_n != 0) {
        note = eviction_format(&last, text);
    }
    next = policy_edit_next(policy);
    noted = next == nullptr ? nullptr : policy_edit_note(next, note_label, note);
    edited = noted == nullptr ? nullptr : policy_edit_setting(noted, "eviction", quoted);
    free(next);
    free(noted);
    return edited;
}

static enum err write_policy(struct change *x, struct eviction *e)
{
    json_t *answer;
    enum err err;
    char *text;

    TRY(ask(x, "/v1/policy", NULL, &answer));
    text = edit_policy(x, field_text(answer, "text"), e);
    json_decref(answer);
    if (text == NULL) {
        explain(&x->why, "the policy's `configuration` is not written as a block; add the key "
                         "`eviction` to it with 'avocado policy edit'");
        return ERR_POLICY;
    }
    err = ask(x, "/v1/policy", json_pack("{s:s,s:b}", "policy", text, "eviction", true), &answer);
    if (err == OK) {
        keep_copy(x, text);
    }
    json_decref(answer);
    free(text);
    return err;
}

/* A majority must agree with each victim, so a policy is in force once most members have it. */
static size_t count_behind(const json_t *cluster)
{
    const json_t *members = json_object_get(cluster, "members");
    size_t n = 0;

    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *m = json_array_get(members, i);

        n +=
            !field_flag(m, "lost") && field_number(m, "installed") < field_number(cluster, "epoch");
    }
    return n;
}

/* A member that is down would be waited for in vain; a few seconds do for those that are up. */
static enum err wait_for_members(struct change *x, uint64_t timeout_ms)
{
    enum { STRAGGLER_MS = 3000 };
    const uint64_t began_ms = clock_now_ms();

    for (;;) {
        uint64_t waited_ms = clock_now_ms() - began_ms;
        json_t *cluster;
        size_t behind, spare;

        TRY(ask(x, "/v1/members", NULL, &cluster));
        behind = count_behind(cluster);
        spare = (size_t)field_number(cluster, "replication_factor") / 2;
        json_decref(cluster);
        if (behind == 0 || (behind <= spare && waited_ms > STRAGGLER_MS)) {
            return OK;
        }
        if (waited_ms > timeout_ms) {
            explain(&x->why,
                    "the CAS has the new policy, but %zu nodes have not taken it up yet; "
                    "see 'avocado status'",
                    behind);
            return ERR_UNAVAILABLE;
        }
        (void)usleep(POLL_US);
    }
}

/* After 'avocado down', 'avocado up' takes the policy from the configuration in the folder, which
 * the supervisor writes a moment later, if one runs. */
static void wait_for_folder(const struct change *x, const struct eviction *e)
{
    const uint64_t until_ms = clock_now_ms() + cas_link_wait_ms(CAS_LINK_POLL_MS);
    const char *dir = owner_folder(&x->owner);
    struct explain why = {{0}};
    struct cluster_dir d;

    while (dir != NULL && clock_now_ms() < until_ms && cluster_dir_look(dir, &d, &why) == OK) {
        const bool is_behind = d.cluster.epoch != 0 && !eviction_equal(&d.cluster.eviction, e);

        cluster_dir_close(&d);
        if (!is_behind) {
            return;
        }
        (void)usleep(POLL_US);
    }
}

static bool drops_prefix(const struct eviction *former, const struct eviction *e)
{
    for (unsigned i = 0; i < former->prefixes_n; i++) {
        bool is_kept = false;

        for (unsigned k = 0; k < e->prefixes_n; k++) {
            is_kept |= strcmp(former->prefixes[i], e->prefixes[k]) == 0;
        }
        if (!is_kept) {
            return true;
        }
    }
    return false;
}

static int report(struct cli *c, const struct eviction *former, const struct eviction *e)
{
    static const char *const meanings[EVICTION_MODES_N] = {
        "a full store refuses writes", "a full store deletes the least recently used keys",
        "a full store deletes the least recently used keys that have a time to live",
        "a full store deletes the keys whose time to live ends soonest"};
    char text[EVICTION_TEXT_MAX], former_text[EVICTION_TEXT_MAX];
    const char *replaced = eviction_equal(former, e) ? NULL : eviction_format(former, former_text);

    if (c->json) {
        cli_json_print(json_pack("{s:s,s:s,s:s*}", "status", "OK", "eviction",
                                 eviction_format(e, text), "replaced", replaced));
        return CLI_OK;
    }
    cli_print("%s\n%s%s\n", eviction_format(e, text), meanings[e->mode],
              e->prefixes_n != 0 ? ", among those with these prefixes" : "");
    if (e->mode != EVICTION_NONE && drops_prefix(former, e)) {
        cli_print("This replaces: %s\n", replaced);
    }
    return CLI_OK;
}

static enum err run(struct change *x, const struct cli *c, bool sets, struct eviction *e)
{
    json_t *cluster;

    TRY(ask(x, "/v1/members", NULL, &cluster));
    (void)eviction_parse(field_text(cluster, "eviction"), &x->former);
    json_decref(cluster);
    if (!sets) {
        *e = x->former;
        return OK;
    }
    if (e->mode == x->former.mode && e->prefixes_n == 0 && !x->all_keys) {
        *e = x->former;
    }
    if (!eviction_equal(e, &x->former)) {
        TRY(write_policy(x, e));
        wait_for_folder(x, e);
    }
    return wait_for_members(x, c->timeout_ms == 0 ? WAIT_MS : c->timeout_ms);
}

int cmd_eviction(struct cli *c, int argc, char **argv)
{
    struct eviction e = {0};
    struct change x = {0};
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = FLAG_OPTION("all-keys", &x.all_keys,
                                      "drop the prefixes, so that POLICY applies to all keys"),
        {0},
    };
    int rest, code;
    enum err err;

    owner_options(&x.owner, specs);
    if (!cli_parse(c, &(struct cli_line){"eviction", specs, 0, 2 * EVICTION_PREFIXES_MAX}, argc,
                   argv, &rest, &code)) {
        return code;
    }
    err = rest == argc ? OK : read_words(argc - rest, argv + rest, &e, &x.why);
    if (err == OK && x.all_keys && (e.mode == EVICTION_NONE || e.prefixes_n != 0)) {
        explain(&x.why, "--all-keys needs a policy that evicts, and no prefix, as in 'avocado "
                        "eviction allkeys-lru --all-keys'");
        err = ERR_USAGE;
    }
    if (err == OK) {
        code = owner_open(c, &x.owner, &x.cas);
        if (code != CLI_OK) {
            return code;
        }
        err = run(&x, c, rest != argc, &e);
        cas_link_close(&x.cas);
    }
    return err == OK ? report(c, &x.former, &e) : cli_fail_err(c, err, x.why.text);
}
