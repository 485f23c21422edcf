// SPDX-License-Identifier: Apache-2.0
/* avocado rotate: replaces the cluster's long-lived keys while it serves. */
#include "admin/quorum.h"
#include "admin/stop_rule.h"
#include "cli/access/rotate.h"

#include "admin/token.h"
#include "cli/commands.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/output_file.h"
#include "os/slurp_into.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <string.h>

enum { WAIT_MS = 120000 };
enum { OWNER = 1, RECOVERY = 2, CA = 4, JOURNALS = 8, ALL = OWNER | RECOVERY | CA | JOURNALS };

static unsigned keys_named(const char *word)
{
    static const struct {
        const char *word;
        unsigned keys;
    } names[] = {
        {"owner", OWNER}, {"recovery", RECOVERY}, {"ca", CA}, {"journals", JOURNALS}, {"all", ALL}};

    for (size_t i = 0; i < countof(names); i++) {
        if (strcmp(word, names[i].word) == 0) {
            return names[i].keys;
        }
    }
    return 0;
}

/* The new owner's key takes the place of the one that it replaces, but of no other. */
static bool has_other_owner_key(const char *folder, const char *given)
{
    enum { KEY_TEXT_MAX = 16 << 10 };
    char path[PATH_MAX + 16], there[KEY_TEXT_MAX], own[KEY_TEXT_MAX];
    bool is_given;

    (void)snprintf(path, sizeof(path), "%s/owner.key", folder);
    if (given == NULL || !output_file_holds_key(path)) {
        return false;
    }
    (void)slurp_into(AT_FDCWD, path, there, sizeof(there));
    if (token_is_uri(given)) {
        is_given = strstr(there, given) != NULL;
    } else {
        is_given = slurp_into(AT_FDCWD, given, own, sizeof(own)) > 0 && strcmp(own, there) == 0;
    }
    explicit_bzero(there, sizeof(there));
    explicit_bzero(own, sizeof(own));
    return !is_given;
}

static const char *fault_of(const struct rotate *r, unsigned keys, const struct owner *o,
                            const char *out)
{
    const int choices = (r->next.source != NULL) + r->next.has_passphrase + r->wants_plain;
    const bool writes_key_file = (keys & (OWNER | RECOVERY)) != 0;

    if (keys == 0) {
        return "say which key: ca, owner, recovery, journals or all; a client's is replaced by "
               "'avocado client rotate NAME'";
    }
    if (r->is_hurried && (keys & CA) == 0) {
        return "--now is for the CA; other keys are always replaced at once";
    }
    if ((r->holders != NULL && (keys & RECOVERY) == 0) || (r->need != 0 && r->holders == NULL)) {
        return "--keys is for the recovery keys, and --need goes with it";
    }
    if (choices > 1 || (choices == 1 && (keys & OWNER) == 0)) {
        return "--new-key, --passphrase and --no-passphrase are for the owner's key; give one";
    }
    if (out == NULL && writes_key_file && o->files.key != NULL && token_is_uri(o->files.key)) {
        return "with a URI as --owner-key, --out must name a folder for the new key's file";
    }
    if (out != NULL && (keys & OWNER) != 0 && has_other_owner_key(out, o->files.key)) {
        return "the folder of --out has another owner.key than --owner-key, which is never "
               "replaced; choose another folder";
    }
    if (out != NULL && (!writes_key_file || owner_folder(o) != NULL)) {
        return "--out is for new private keys, and goes with --owner-key: a cluster's folder needs "
               "them itself";
    }
    return NULL;
}

static void find_files(struct rotate *r, const struct owner *o, const char *out)
{
    const char *key = o->files.key, *folder = out != NULL ? out : owner_folder(o);
    const char *slash = key == NULL ? NULL : strrchr(key, '/');

    if (folder != NULL) {
        (void)snprintf(r->folder, sizeof(r->folder), "%s", folder);
        (void)snprintf(r->owner_key, sizeof(r->owner_key), "%s/owner.key", folder);
    } else if (key != NULL && token_is_uri(key)) {
        (void)snprintf(r->folder, sizeof(r->folder), ".");
    } else if (key != NULL) {
        (void)snprintf(r->folder, sizeof(r->folder), "%.*s", slash == NULL ? 1 : (int)(slash - key),
                       slash == NULL ? "." : key);
        (void)snprintf(r->owner_key, sizeof(r->owner_key), "%s", key);
    }
}

/* In this order: the owner's key gives all others, and the root key gives that of the CA. With the
 * CA's key one can pose as a node, and ask for the keys of its journal. */
static enum err run(struct rotate *r, unsigned keys, struct explain *why)
{
    r->is_of_all = keys == ALL;
    TRY(rotate_begin(r, why));
    /* Members of the CAS get a new root key, and gateways a new CA, only for new evidence. */
    if ((keys & (RECOVERY | CA)) != 0 &&
        stop_rule(r->state, STOP_ANY_NODE, STOP_FIRMWARE, why) != STOP_ALLOWED) {
        return ERR_POLICY;
    }
    TRY((keys & RECOVERY) != 0 ? rotate_check_recovery(r, why) : OK);
    TRY((keys & OWNER) != 0 ? rotate_owner(r, why) : OK);
    TRY((keys & RECOVERY) != 0 ? rotate_recovery(r, why) : OK);
    if (keys == ALL) {
        r->is_hurried = true;
        /* The next CA of a rotation under way lay under the former root key. */
        TRY(rotate_finish_ca(r, why));
    }
    TRY((keys & CA) != 0 ? rotate_ca(r, why) : OK);
    return (keys & JOURNALS) != 0 ? rotate_journals(r, why) : OK;
}

int cmd_rotate(struct cli *c, int argc, char **argv)
{
    static struct rotate r;
    struct owner owner = {0};
    const char *out = NULL, *fault;
    struct option_spec specs[] = {
        [OWNER_OPTIONS] = {"now", NULL,
                           "with ca: finish within a minute, without waiting for clients to renew",
                           OPTION_FLAG, &r.is_hurried, 0, 0, NULL},
        TEXT_OPTION("keys", "FILE", &r.holders,
                    "public keys of the new recovery keys (default: one is made)"),
        {"need", "M", "how many of them a recovery needs", OPTION_NUMBER, &r.need, 1, HOLDERS_MAX,
         NULL},
        TEXT_OPTION("new-key", "FILE|URI", &r.next.source,
                    "use this existing key as the owner's new key, for example one in a PKCS "
                    "#11 token"),
        FLAG_OPTION("passphrase", &r.next.has_passphrase,
                    "create a new owner's key, encrypted with a new passphrase"),
        FLAG_OPTION("no-passphrase", &r.wants_plain,
                    "create a new owner's key without a passphrase"),
        TEXT_OPTION("out", "FOLDER", &out,
                    "folder for new key files (default: that of the owner's key)"),
        {0},
    };
    struct explain why;
    int rest, code;
    unsigned keys;
    enum err err;

    owner_options(&owner, specs);
    if (!cli_parse(c, &(struct cli_line){"rotate", specs, 0, 2}, argc, argv, &rest, &code)) {
        return code;
    }
    keys = argc - rest == 1 ? keys_named(argv[rest]) : 0;
    fault = fault_of(&r, keys, &owner, out);
    if (fault != NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE", "%s", fault);
    }
    code = owner_open(c, &owner, &r.cas);
    if (code != CLI_OK) {
        return code;
    }
    r.cli = c;
    r.until_ms = clock_now_ms() + (c->timeout_ms == 0 ? WAIT_MS : c->timeout_ms);
    find_files(&r, &owner, out);
    err = run(&r, keys, &why);
    if (err == OK && c->json) {
        cli_json_print(json_pack("{s:s,s:O}", "status", "OK", "rotation",
                                 json_object_get(r.state, "rotation")));
    }
    json_decref(r.state);
    cas_link_close(&r.cas);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
