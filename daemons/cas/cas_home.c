// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/cas_home.h"

#include "common/hex.h"
#include "daemons/enroll/prove.h"
#include "os/clock.h"
#include "os/file_identity.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/output_file.h"
#include "os/replace.h"
#include "trusted/cas/cas_programs.h"
#include "trusted/cas/group/cas_box.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/crypto/key_exchange.h"
#include "trusted/pki/pki_cert.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { ANSWER_MS = 10000, RETRY_US = 500000, CA_MAX = 64 << 10, INVITE_MAX = 1024 };
enum { REWRITE_PAUSE_MS = 1000, REWRITTEN_MS = 24 * 3600 * 1000 };

/* ---- files ---- */

static const char *beside(const struct cas_home *h, const char *suffix, char to[static PATH_MAX])
{
    return snprintf(to, PATH_MAX, "%s%s", h->state, suffix) < PATH_MAX ? to : "";
}

bool cas_home_has(const struct cas_home *h, const char *suffix)
{
    char path[PATH_MAX];

    return access(beside(h, suffix, path), F_OK) == 0;
}

/* Takes `json` over. */
static enum err write_json(const struct cas_home *h, const char *suffix, json_t *json,
                           struct explain *why)
{
    char path[PATH_MAX], *text = json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY);
    bool good;

    json_decref(json);
    good =
        text != NULL && replace_file(AT_FDCWD, beside(h, suffix, path), 0600, text, strlen(text));
    if (!good) {
        explain(why, "%s%s cannot be written: %s", h->state, suffix, strerror(errno));
    }
    if (text != NULL) {
        wipe(text, strlen(text)); /* It may be the code of a recovery. */
    }
    free(text);
    return good ? OK : ERR_IO;
}

/* The operator's key changes with the root key, so its file is replaced. But a key that this CAS
 * has not written is not, unless it has the name under which supervisors keep that file. */
static bool may_replace_operator_key(const struct cas_home *h, const char *pem)
{
    const char *slash = strrchr(h->operator_file, '/');

    return h->owns_operator_file || !output_file_holds_key(h->operator_file) ||
           strcmp(slash == NULL ? h->operator_file : slash + 1, "operator.key") == 0 ||
           (pem != NULL && file_holds(h->operator_file, pem));
}

static void write_operator_key(struct cas_home *h)
{
    EVP_PKEY *key = cas_operator_key(h->cas);
    char *pem = key == NULL ? NULL : pki_key_text(key);

    EVP_PKEY_free(key);
    h->owns_operator_file = may_replace_operator_key(h, pem);
    if (!h->owns_operator_file) {
        node_log("warning", "--operator-out %s: " OUTPUT_FILE_REFUSAL, h->operator_file);
    } else if (pem == NULL) {
        (void)unlink(h->operator_file);
    } else if (!file_holds(h->operator_file, pem) &&
               !replace_file(AT_FDCWD, h->operator_file, 0600, pem, strlen(pem))) {
        node_log("warning", "cannot write %s: %s", h->operator_file, strerror(errno));
    }
    OPENSSL_clear_free(pem, pem == NULL ? 0 : strlen(pem));
}

/* CTL-20: a recovery must know this before it can open the state. No note means "not required". */
static enum err note_key_exchange(const struct cas_home *h, struct explain *why)
{
    const bool is_required = cas_requires_post_quantum(h->cas);
    json_t *former = cas_store_read_note(h->store, "post_quantum");
    json_t *note = json_pack("{s:b}", "required", is_required);
    enum err err = OK;

    if (field_flag(former, "required") != is_required) {
        err = cas_store_note(h->store, "post_quantum", note, why);
    }
    json_decref(former);
    json_decref(note);
    return err;
}

void cas_home_publish(struct cas_home *h)
{
    char addresses[CAS_ADDRESSES_MAX];
    struct explain why;

    if (h->recovery != NULL || h->published == cas_store_version(h->store)) {
        return;
    }
    h->published = cas_store_version(h->store);
    if (h->ca_file != NULL) {
        cas_addresses(h->cas, addresses);
        https_members_write(addresses, AT_FDCWD, h->ca_file);
    }
    if (h->operator_file != NULL) {
        write_operator_key(h);
    }
    if (cas_pack(h->cas) != NULL &&
        (note_key_exchange(h, &why) != OK ||
         cas_store_note(h->store, "pack", cas_pack(h->cas), &why) != OK)) {
        node_log("warning", "%s", why.text);
    }
}

enum err cas_home_show_code(const struct cas_home *h,
                            const uint8_t key_hash[static EVIDENCE_KEY_HASH_LEN],
                            struct explain *why)
{
    char hex[2 * EVIDENCE_KEY_HASH_LEN + 1];

    (void)hex_encode(key_hash, EVIDENCE_KEY_HASH_LEN, hex);
    return write_json(h, ".recover", json_sprintf("%s-%s", hex, h->code.hex), why);
}

void cas_home_end_recovery(const struct cas_home *h)
{
    char path[PATH_MAX];

    (void)unlink(beside(h, ".recover", path));
    (void)unlink(beside(h, ".removed", path));
}

/* It is written in place, which needs no room on a full disk. */
static void write_pass(const struct cas_home *h)
{
    const struct cas_id pass = cas_programs_pass(&h->self.seat);
    char path[PATH_MAX];
    int fd = open(beside(h, ".pass", path), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    if (fd < 0 || dprintf(fd, "%s", pass.hex) < 0) {
        node_log("warning", "%s cannot be written, so no upgrade restarts this CAS: %s", path,
                 strerror(errno));
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

void cas_home_note_removal(const struct cas_home *h)
{
    struct explain why;

    if (write_json(h, ".removed", json_true(), &why) != OK) {
        node_log("warning", "%s", why.text);
    }
}

/* ---- the store ---- */

static enum err open_store(struct cas_home *h, const struct secret *root, bool create,
                           struct explain *why)
{
    const struct cas_store_options o = {h->state, h->anchor, &h->seal_key, create};

    return cas_store_open_any_age(&o, root, &h->store, why);
}

/* A file that does not open is kept: it may be another cluster's. */
static enum err set_aside(const struct cas_home *h, const char *suffix, struct explain *why)
{
    char path[PATH_MAX], aside[PATH_MAX], name[64];

    (void)snprintf(name, sizeof(name), ".aside-%lld%s", (long long)time(NULL), suffix);
    if (rename_flushed(AT_FDCWD, beside(h, suffix, path), beside(h, name, aside))) {
        node_log("warning", "%s is of no use, and is kept as %s", path, aside);
    } else if (errno != ENOENT) {
        explain(why, "%s cannot be set aside: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

enum err cas_home_take_root(struct cas_home *h, const struct secret *root, struct explain *why)
{
    enum err err;

    cas_store_close(h->store); /* under a superseded key */
    h->store = NULL;
    err = open_store(h, root, false, why);
    if (err != OK && err != ERR_BUSY) {
        TRY(set_aside(h, "", why));
        TRY(set_aside(h, "-journal", why));
        err = open_store(h, root, true, why);
    }
    return err;
}

static enum err take_root(void *home, const struct secret *root, struct cas_store **ret,
                          struct explain *why)
{
    struct cas_home *h = home;
    enum err err = cas_home_take_root(h, root, why);

    *ret = h->store;
    return err;
}

/* ---- files that others have deleted or changed, CAS-92 ---- */

/* A mount over the machine's whole folder hides more than this process could write again. */
static bool is_machine_hidden(const struct cas_home *h)
{
    return h->state[0] != '/' && working_directory_is_hidden();
}

static enum err rewrite_key_file(const struct cas_home *h, struct explain *why)
{
    const char *path = h->key_file.path;
    char *text = NULL, aside[PATH_MAX], suffix[64];
    size_t n = 0;
    const bool is_same = file_read(path, FILE_SECRET, CAS_SEAL_KEY_MAX, &text, &n, why) == OK &&
                         n == h->key_file.n && CRYPTO_memcmp(text, h->key_file.bytes, n) == 0;

    file_free(text, n);
    (void)snprintf(suffix, sizeof(suffix), ".aside-%lld.key", (long long)time(NULL));
    if (is_same || ((rename_flushed(AT_FDCWD, path, beside(h, suffix, aside)) || errno == ENOENT) &&
                    replace_file(AT_FDCWD, path, 0600, h->key_file.bytes, h->key_file.n))) {
        return OK;
    }
    explain(why, "%s cannot be written: %s", path, strerror(errno));
    return ERR_IO;
}

static enum err rewrite(struct cas_home *h, struct explain *why)
{
    char folder[PATH_MAX];

    if (is_machine_hidden(h)) {
        explain(why, "a mount hides the whole folder of this machine; unmount it");
        return ERR_IO;
    }
    (void)snprintf(folder, sizeof(folder), "%s", h->state);
    (void)mkdir_flushed(AT_FDCWD, dirname(folder), 0700); /* The first write reports a failure. */
    TRY(h->key_file.path == NULL ? OK : rewrite_key_file(h, why));
    TRY(cas_store_rewrite(h->store, why));
    write_pass(h);
    return OK;
}

static bool has_files(const struct cas_home *h)
{
    return cas_store_is_in_place(h->store) && !is_machine_hidden(h) &&
           (h->key_file.path == NULL || access(h->key_file.path, F_OK) == 0);
}

void cas_home_guard(struct cas_home *h)
{
    const uint64_t now_ms = clock_now_ms();
    struct explain why;

    /* The state of a guest ends with its process anyway (QRM-30). */
    if (h->store == NULL || h->recovery != NULL || h->is_guest || h->guest != NULL ||
        cas_store_version(h->store) == 0 || cas_is_broken(h->cas, &why)) {
        return;
    }
    if (has_files(h)) {
        const bool was_lost = h->files_lost_ms != 0 && now_ms - h->files_lost_ms < REWRITTEN_MS;

        h->files = was_lost ? CAS_FILES_REWRITTEN : CAS_FILES_INTACT;
    } else if (now_ms >= h->rewrite_at_ms) {
        h->files_lost_ms = now_ms;
        if (rewrite(h, &why) == OK) {
            node_log(
                "error",
                "CAS STATE REWRITTEN: %s or a file beside it was deleted, replaced or hidden by "
                "a mount, and is written again from memory; find out what did that",
                h->state);
            h->files = CAS_FILES_REWRITTEN;
            (void)cas_store_is_in_place(h->store);
        } else {
            if (h->files != CAS_FILES_LOST) {
                node_log("error", "CAS STATE LOST: this process has the only copy of it: %s",
                         why.text);
            }
            h->files = CAS_FILES_LOST;
            h->rewrite_at_ms = now_ms + REWRITE_PAUSE_MS;
        }
    }
    cas_set_files(h->cas, h->files);
}

/* ---- joining, QRM-10 ---- */

/* The last part of an invite's text; NULL: there is none. */
static json_t *read_invite(const struct cas_home *h)
{
    char path[PATH_MAX], *text = NULL;
    json_t *secret = NULL;
    struct explain why;
    size_t n = 0;

    if (file_read(beside(h, ".invite", path), FILE_PUBLIC, INVITE_MAX, &text, &n, &why) == OK) {
        const char *dash = strrchr(text, '-'), *at = dash == NULL ? text : dash + 1;

        secret = json_stringn(at, strcspn(at, " \r\n"));
    }
    file_free(text, n);
    return secret;
}

/* The first line of a file beside the state, such as the zone (QRM-19). NULL: there is none. */
static json_t *read_line(const struct cas_home *h, const char *suffix)
{
    char path[PATH_MAX], *text = NULL;
    json_t *line = NULL;
    struct explain why;
    size_t n = 0;

    if (file_read(beside(h, suffix, path), FILE_PUBLIC, INVITE_MAX, &text, &n, &why) == OK) {
        line = json_stringn(text, strcspn(text, "\r\n"));
    }
    file_free(text, n);
    return line;
}

enum err cas_home_ask_for_seat(const struct cas_home *h, const struct https_peer *others,
                               struct secret *ret_root, struct explain *why)
{
    const struct prove_options o = {
        .cas = *others, .evidence = h->evidence, .timeout_ms = ANSWER_MS};
    struct prove_ask ask = {.method = "POST", .path = "/v1/seat"};
    json_t *invite, *answer = NULL;
    enum err err;

    TRY(https_new_key(&ask.key, &ask.cert, why));
    invite = read_invite(h);
    ask.body = json_pack("{s:s,s:s,s:o,s:[i,i],s:o*,s:o*}", "seat", h->self.seat.hex, "address",
                         h->self.address, "invite", invite == NULL ? json_string("") : invite,
                         "levels", LEVEL_FLOOR, LEVEL_NEWEST, "zone", read_line(h, ".zone"), "pass",
                         read_line(h, ".pass"));
    err = prove(&o, &ask, &answer, why);
    if (err == OK &&
        !cas_json_array(json_object_get(answer, "root"), ret_root->b, sizeof(ret_root->b))) {
        explain(why, "the CAS gave us no key");
        err = ERR_MALFORMED;
    }
    json_decref(answer);
    X509_free(ask.cert);
    EVP_PKEY_free(ask.key);
    return err;
}

/* False: no other member is known. */
static bool find_others(const struct cas_home *h, struct https_peer *ret)
{
    struct explain why;

    if (h->ca_file == NULL || h->evidence == NULL ||
        https_peer_parse(h->self.address, ret, &why) != OK) {
        return false;
    }
    https_members_read(ret, AT_FDCWD, h->ca_file);
    return ret->members[0] != '\0' && strcmp(ret->members, h->self.address) != 0;
}

static enum err join(struct cas_home *h, struct https_peer *others, struct explain *why)
{
    char path[PATH_MAX], *ca = NULL;
    struct explain said = {{0}};
    SECRET_LOCAL root;
    size_t ca_n = 0;
    enum err err;

    TRY(file_read(h->ca_file, FILE_PUBLIC, CA_MAX, &ca, &ca_n, why));
    others->ca_pem = ca;
    do {
        err = cas_home_ask_for_seat(h, others, &root, why);
        if (err == ERR_UNAVAILABLE && strcmp(said.text, why->text) != 0) {
            node_log("warning", "waiting to join the CAS: %s", why->text);
            said = *why;
        }
    } while (err == ERR_UNAVAILABLE && (usleep(RETRY_US) == 0 || errno == EINTR));
    others->ca_pem = NULL;
    file_free(ca, ca_n);
    TRY(err);
    TRY(cas_home_take_root(h, &root, why));
    (void)unlink(beside(h, ".invite", path));
    return OK;
}

/* ---- starting ---- */

void cas_home_introduce(struct cas_home *h)
{
    write_pass(h);
    h->self.hides_root =
        h->is_key_of_processor && h->store != NULL &&
        CRYPTO_memcmp(cas_store_key(h->store), &h->seal_key, sizeof(h->seal_key)) == 0;
    h->self.floor_level = LEVEL_FLOOR;
    h->self.has_hybrid = key_exchange_is_available();
    if (!h->self.has_hybrid && cas_requires_post_quantum(h->cas)) {
        node_log("error", "this CAS refuses all connections, because " KEY_EXCHANGE_REQUIRED);
    }
    cas_set_self(h->cas, &h->self);
    cas_set_collateral(h->cas, h->collateral);
}

enum err cas_home_begin_blank(struct cas_home *h, struct cas_store *store, struct explain *why)
{
    explain(why, "out of memory");
    h->cas = cas_blank(store);
    if (h->cas == NULL) {
        return ERR_IO;
    }
    cas_home_introduce(h);
    return OK;
}

enum err cas_home_begin_recovery(struct cas_home *h, struct explain *why)
{
    struct cas_recovery_options o = {
        .store = h->store, .root = &h->seal_key, .open = take_root, .ctx = h};
    json_t *note;

    TRY(cas_home_begin_blank(h, NULL, why));
    o.cas = h->cas;
    o.code = h->code = cas_id_new();
    o.pack = h->store == NULL ? cas_store_peek_note(h->state, "pack") : NULL;
    note = h->store == NULL ? cas_store_peek_note(h->state, "post_quantum") : NULL;
    o.requires_post_quantum = field_flag(note, "required");
    json_decref(note);
    h->recovery = cas_recovery_open(&o);
    json_decref(o.pack);
    return h->recovery == NULL ? ERR_IO : OK;
}

enum err cas_home_load(struct cas_home *h, struct explain *why)
{
    if (cas_store_version(h->store) == 0) {
        return cas_home_begin_blank(h, h->store, why);
    }
    TRY(cas_load(h->store, &h->cas, why));
    cas_home_introduce(h);
    return cas_is_shared(h->cas) ? OK : cas_store_check_age(h->store, why);
}

enum err cas_home_open(struct cas_home *h, struct explain *why)
{
    enum err err = open_store(h, NULL, false, why);
    struct https_peer others;

    if (err != ERR_BUSY && cas_home_has(h, ".recover")) {
        return cas_home_begin_recovery(h, why);
    }
    if (err != OK && err != ERR_BUSY && find_others(h, &others)) {
        if (cas_home_has(h, "")) {
            node_log("warning", "asking the other members for the state, because: %s", why->text);
        }
        err = join(h, &others, why);
    }
    TRY(err);
    return cas_home_load(h, why);
}

/* QRM-9: the first member's host may have kept the disk of the time before the others joined. That
 * state would be a quorum by itself, with the CA's key and the first policy. */
static bool could_fork_the_group(const struct cas *c)
{
    return cas_policy(c)->guests_n >= 3 && !cas_is_shared(c);
}

enum err cas_home_resume(struct cas_home *h, bool *ret_has_state, struct explain *why)
{
    enum err err = open_store(h, NULL, false, why);

    if (err == ERR_BUSY) {
        return err;
    }
    if (err == OK && cas_store_version(h->store) == 0) {
        explain(why, "the one here is empty");
        err = ERR_UNAVAILABLE;
    }
    if (err == OK) {
        TRY(cas_load(h->store, &h->cas, why));
        cas_home_introduce(h);
        if (could_fork_the_group(h->cas)) {
            explain(why, "the one here is of a time when this member ran alone");
            err = ERR_POLICY;
        }
    }
    *ret_has_state = err == OK;
    if (err != OK && cas_home_has(h, "")) {
        node_log("warning", "asking the other members for the state, because: %s", why->text);
    }
    return err != OK || cas_is_shared(h->cas) ? OK : cas_store_check_age(h->store, why);
}

enum err cas_home_rejoin(struct cas_home *h, struct explain *why)
{
    struct https_peer others;

    cas_home_close(h);
    if (!find_others(h, &others)) {
        explain(why, "the other members have a new root key, which takes --evidence and --ca-out "
                     "to fetch; start this one with both");
        return ERR_USAGE;
    }
    TRY(join(h, &others, why));
    cas_home_close(h);
    return cas_home_open(h, why);
}

void cas_home_close(struct cas_home *h)
{
    cas_recovery_close(h->recovery);
    cas_free(h->cas);
    cas_store_close(h->store);
    h->recovery = NULL;
    h->cas = NULL;
    h->store = NULL;
    h->published = 0;
}
