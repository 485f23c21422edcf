// SPDX-License-Identifier: Apache-2.0
/*
 * `avocado rotate`: the owner's key (CAS-46) and the recovery keys (QRM-28). A new private key is
 * on disk before the CAS hears of it, so no interruption leaves the owner without a key.
 */
#include "cli/access/rotate.h"

#include "admin/quorum.h"
#include "admin/supervisor/machine/machine.h"
#include "common/level.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_pem.h"
#include "trusted/pki/wrap.h"

#include <openssl/pem.h>

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

enum { NAME_ROOM = PATH_MAX + 32 };

static const char *in_folder(const struct rotate *r, const char *name, char to[static NAME_ROOM])
{
    (void)snprintf(to, NAME_ROOM, "%s/%s", r->folder, name);
    return to;
}

static enum err write_text(const char *path, unsigned mode, const char *text, struct explain *why)
{
    if (text == NULL || !replace_file(AT_FDCWD, path, mode, text, strlen(text))) {
        explain(why, "%.300s cannot be written: %s; --out names another folder", path,
                strerror(errno));
        return ERR_IO;
    }
    return OK;
}

static void free_secret(char *text)
{
    if (text != NULL) {
        wipe(text, strlen(text));
    }
    free(text);
}

enum err rotate_prepend(const struct rotate *r, const char *name, unsigned mode, const char *text,
                        struct explain *why)
{
    char path[NAME_ROOM], *former = NULL, *both = NULL;
    enum err err = OK;
    size_t n = 0;

    if (access(in_folder(r, name, path), F_OK) == 0 &&
        slurp_at(AT_FDCWD, path, WRAP_FILE_MAX, (uint8_t **)&former, &n) != SLURP_OK) {
        explain(why, "%.300s cannot be read: %s", path, strerror(errno));
        return ERR_IO;
    }
    if (former == NULL || strstr(former, text) == NULL) {
        both = asprintf(&both, "%s%s", text, former == NULL ? "" : former) < 0 ? NULL : both;
        err = write_text(path, mode, both, why);
    }
    free_secret(former);
    free_secret(both);
    return err;
}

/* ---- the owner's key ---- */

static const char *next_owner_key(const struct rotate *r, char to[static NAME_ROOM])
{
    (void)snprintf(to, NAME_ROOM, "%s.new", r->owner_key);
    return to;
}

/* Takes `key` over. POLICY: the CAS does not know it as the owner's, and nothing has changed. */
static enum err show_instead(struct rotate *r, EVP_PKEY *key, struct explain *why)
{
    EVP_PKEY *former_key = r->cas.key;
    X509 *former_cert = r->cas.cert, *cert = NULL;
    enum err err = https_show_key(key, &cert, why);

    r->cas.key = key;
    r->cas.cert = cert;
    err = err == OK ? rotate_refresh(r, why) : err;
    if (err != OK) {
        r->cas.key = former_key;
        r->cas.cert = former_cert;
    }
    EVP_PKEY_free(err == OK ? former_key : key);
    X509_free(err == OK ? former_cert : cert);
    return err;
}

static enum err install_owner_key(struct rotate *r, struct explain *why)
{
    char path[NAME_ROOM], *public;
    enum err err;
    BIO *bio;

    /* A machine's supervisor may have renamed it already. */
    if (!rename_flushed(AT_FDCWD, next_owner_key(r, path), r->owner_key) && errno != ENOENT) {
        explain(why, "the owner's key is now %.300s, which cannot be renamed: %s", path,
                strerror(errno));
        return ERR_IO;
    }
    r->has_new_owner = true;
    if (access(in_folder(r, "owner.pub", path), F_OK) != 0) {
        return OK;
    }
    bio = BIO_new(BIO_s_mem());
    (void)PEM_write_bio_PUBKEY(bio, r->cas.key);
    public = pki_take_text(bio);
    err = write_text(path, 0644, public, why);
    free(public);
    return err;
}

/* The next key may be under either name. */
static enum err find_next_owner_key(struct rotate *r, struct explain *why)
{
    char next[NAME_ROOM];
    struct explain flaw;
    EVP_PKEY *key = NULL;
    enum err err = owner_key_load_next(next_owner_key(r, next), &key, &flaw);

    if (err == ERR_USAGE) {
        err = owner_key_load_next(r->owner_key, &key, &flaw);
    }
    if (err == ERR_USAGE) {
        return ERR_POLICY;
    }
    if (err != OK) {
        *why = flaw;
        return err;
    }
    TRY(show_instead(r, key, why));
    return install_owner_key(r, why);
}

enum err rotate_begin(struct rotate *r, struct explain *why)
{
    enum err err = rotate_refresh(r, why);

    return err == ERR_POLICY ? find_next_owner_key(r, why) : err;
}

/* Makes the key in owner.key.new the owner's. */
static enum err switch_to_next(struct rotate *r, struct explain *why)
{
    char path[NAME_ROOM], *spki;
    unsigned char *der = NULL;
    struct explain refusal;
    EVP_PKEY *key = NULL;
    enum err err, found;
    int n;

    TRY(owner_key_load_next(next_owner_key(r, path), &key, why));
    n = i2d_PUBKEY(key, &der);
    spki = n <= 0 ? NULL : evidence_base64((struct bytes){der, (size_t)n});
    /* If an answer is lost, the repeated order is refused, but the new key is accepted. */
    err = rotate_order(r, "/v1/owner", json_pack("{s:s}", "key", spki), &refusal);
    free(spki);
    OPENSSL_free(der);
    EVP_PKEY_free(key);
    do {
        found = find_next_owner_key(r, why);
    } while (found == ERR_UNAVAILABLE && err != ERR_UNAVAILABLE && rotate_rest(r));
    if (found == ERR_POLICY && err != OK) {
        *why = refusal;
    }
    return found;
}

static bool has_choice(const struct rotate *r)
{
    return r->next.source != NULL || r->next.has_passphrase || r->wants_plain;
}

/* Unless an option says otherwise, the next key is protected like the present one. */
static enum err prepare_next(struct rotate *r, struct new_owner_key *ret, struct explain *why)
{
    const enum owner_key_kind kind = owner_key_kind_of(r->cas.key);
    const uint64_t began_ms = clock_now_ms();
    struct owner_key_options o = r->next;
    char path[NAME_ROOM];

    if (!has_choice(r) && kind == OWNER_KEY_TOKEN) {
        explain(why, "the owner's key is in a token; make another there and give --new-key URI, or "
                     "move to a file with --passphrase or --no-passphrase");
        return ERR_USAGE;
    }
    if (!has_choice(r) && kind == OWNER_KEY_ENCRYPTED) {
        o = (struct owner_key_options){.has_passphrase = true, .sibling = r->cas.key};
    }
    o.is_next = true;
    TRY(owner_key_prepare(&o, ret, why));
    r->until_ms += clock_now_ms() - began_ms; /* Somebody may have been typing. */
    if (owner_key_kind_of(ret->key) != OWNER_KEY_PLAIN && !machine_is_of_guests(r->folder) &&
        access(in_folder(r, "cas/address", path), F_OK) == 0) {
        explain(why,
                "the supervisor in %.200s uses owner.key unattended, so it must be a plain "
                "file; see docs/security/owner-key.md",
                r->folder);
        return ERR_USAGE;
    }
    return OK;
}

/* The key of an interrupted run comes first, because the CAS may yet carry out that order. It
 * suffices unless an option asks for a certain key. */
static enum err replace_owner_key(struct rotate *r, struct new_owner_key *next, struct explain *why)
{
    char path[NAME_ROOM];
    const bool is_pending = access(next_owner_key(r, path), F_OK) == 0;

    if (!has_choice(r) && (is_pending || r->has_new_owner)) {
        return is_pending ? switch_to_next(r, why) : OK;
    }
    TRY(prepare_next(r, next, why));
    TRY(is_pending ? switch_to_next(r, why) : OK);
    if (EVP_PKEY_eq(next->key, r->cas.key) == 1) {
        return OK;
    }
    TRY(write_text(path, 0600, next->text, why));
    return switch_to_next(r, why);
}

enum err rotate_owner(struct rotate *r, struct explain *why)
{
    struct new_owner_key next = {0};
    const enum err err = replace_owner_key(r, &next, why);

    new_owner_key_free(&next);
    TRY(err);
    if (!r->has_new_owner) {
        explain(why, "--new-key is the owner's key already, so nothing was replaced; name another");
        return ERR_USAGE;
    }
    rotate_say(r, "The owner's key is replaced: %s. Replace its copies, which are refused.",
               r->owner_key);
    if (field_number(r->state, "invites") > 0) {
        rotate_say(r, "Invites stay valid; after a leak, check 'avocado invite list'.");
    }
    return OK;
}

/* ---- the recovery keys ---- */

enum err rotate_check_recovery(const struct rotate *r, struct explain *why)
{
    char *pem = NULL;

    if (r->holders == NULL && field_number(r->state, "recovery_keys") > 1) {
        explain(why,
                "the cluster has %lld recovery keys; name their successors with --keys FILE "
                "--need M",
                (long long)field_number(r->state, "recovery_keys"));
        return ERR_USAGE;
    }
    TRY(r->holders == NULL ? OK : quorum_read_keys(r->holders, r->need, &pem, why));
    free(pem);
    return OK;
}

/* The former private keys stay behind the new one, for the backups that were sealed for them. */
static enum err make_recovery_key(const struct rotate *r, char **ret_public, struct explain *why)
{
    char *private = NULL;
    enum err err;

    TRY(wrap_make_key(&private, ret_public, why));
    err = rotate_prepend(r, "recovery.key", 0600, private, why);
    free_secret(private);
    return err;
}

static enum err write_recipients(const struct rotate *r, const char *pem, struct explain *why)
{
    struct wrap_keys former = {0};
    char path[NAME_ROOM];
    uint8_t *text = NULL;
    size_t n = 0;

    if (slurp_at(AT_FDCWD, in_folder(r, "recovery.pub", path), WRAP_FILE_MAX, &text, &n) ==
            SLURP_OK &&
        wrap_read_public((struct bytes){text, n}, &former, why) == OK && former.n > 1) {
        rotate_say(r, "%s had %zu keys. Add again those that are to open later backups.", path,
                   former.n);
    }
    wrap_keys_free(&former);
    free(text);
    return write_text(path, 0644, pem, why);
}

static int64_t members_live(const json_t *state)
{
    const json_t *member;
    int64_t n = 0;
    size_t i;

    json_array_foreach(json_object_get(state, "cas_members"), i, member)
    {
        n += field_flag(member, "live") && !field_is(member, "role", "leaving");
    }
    return n;
}

/* `voters`: as many as the members that answered before can make. */
static bool is_root_done(const json_t *state, const void *voters, struct explain *ret)
{
    const json_t *facts = json_object_get(state, "rotation");

    if (field_flag(facts, "root_wanted")) {
        explain(ret, "for the CAS to draw its new root key");
    } else if (field_number(state, "cas_voters_live") < *(const int64_t *)voters) {
        explain(ret, "for the other members of the CAS to fetch the new root key");
    } else if (field_number(facts, "root_nodes_behind") > 0) {
        explain(ret, "for the nodes to fetch the CAS's state under the new root key");
    } else {
        return true;
    }
    return false;
}

enum err rotate_recovery(struct rotate *r, struct explain *why)
{
    const int64_t live = members_live(r->state), before = field_number(r->state, "cas_voters");
    const int64_t voters = ((live < before ? live : before) - 1) | 1;
    const int need = r->need == 0 ? 1 : (int)r->need;
    char *holders = NULL, *own = NULL;
    enum err err = r->holders == NULL ? OK : quorum_read_keys(r->holders, r->need, &holders, why);
    /* Any one recipient opens a backup, so holders who must agree are none. */
    const bool makes_key = r->holders == NULL || need > 1;

    err = err == OK && makes_key ? make_recovery_key(r, &own, why) : err;
    err = err == OK ? write_recipients(r, makes_key ? own : holders, why) : err;
    if (err == OK) {
        err = rotate_order(r, "/v1/root",
                           json_pack("{s:s,s:i,s:s*}", "keys", holders != NULL ? holders : own,
                                     "need", need, "recipients", need > 1 ? own : nullptr),
                           why);
    }
    free(holders);
    free(own);
    TRY(err);
    TRY(rotate_wait(r, is_root_done, &voters, why));
    rotate_say(r, "The recovery keys and the CAS's root key are replaced.");
    if (makes_key) {
        rotate_say(r, "Copy %s/recovery.key to a safe place.", r->folder);
    }
    rotate_say(r, "Replace copies of recovery.pub, and take a backup: older ones still open with "
                  "the former keys.");
    return OK;
}
