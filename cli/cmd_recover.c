// SPDX-License-Identifier: Apache-2.0
/* avocado recover: brings a lost CAS back, in a folder here or as a holder of a key elsewhere. */
#include "admin/nearest.h"
#include "admin/owner_key.h"
#include "admin/supervisor/machine/recover.h"
#include "admin/token.h"
#include "cli/attest/cas_trust.h"
#include "cli/attest/firmware_check.h"
#include "cli/commands.h"
#include "cli/owner/vms.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/https/capsule_files.h"

#include <fcntl.h>
#include <glob.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    PATIENCE_MS = 60000,
    PAUSE_US = 250000,
    HASH_HEX = 2 * HTTPS_KEY_HASH_LEN,
    QUIET_LOOKS = 12, /* until then, last words are those of the process that we have ended */
    CODE_MAX = 128
};

struct recover {
    struct cli *cli;
    struct recover_place place;
    struct cas_trust trust;
    const char *remote, *code, *key, *share, *shares_out, *owner_key, *new_owner;
    bool is_alone, cancels, is_classical_refused;
    struct machine m;
    struct owner_home guests; /* with a policy only in a folder of `avocado owner` */
    struct vms vms;           /* with a home only if the guests run all roles */
    bool is_cas_serving;      /* Such guests need no recovery of the CAS, or no further one. */
    struct recover_keys keys;
    struct cas_link cas;
    uint8_t key_hash[HTTPS_KEY_HASH_LEN];
    char pin[HASH_HEX + 1], secret[33]; /* the halves of the code */
    char heir[HASH_HEX + 1], owner_path[PATH_MAX + 32];
    uint64_t until_ms;
    unsigned looks; /* for a code that was not there */
    json_t *progress;
    json_t *backup_files; /* Those that the folder here lacks for scheduled backups. */
};

/* ---- who orders ---- */

static bool parse_code(struct recover *r, const char *text)
{
    return sscanf(text + (text[0] == '"'), "%64[0-9a-f]-%32[0-9a-f]", r->pin, r->secret) == 2 &&
           hex_decode(r->pin, strlen(r->pin), HEX_LOWER, r->key_hash, sizeof(r->key_hash));
}

static enum err show_key(struct recover *r, const char *path, struct explain *why)
{
    TRY(owner_key_load(AT_FDCWD, path, &r->cas.key, why));
    r->owner_key = token_is_uri(path) ? path : realpath(path, r->owner_path);
    return https_show_key(r->cas.key, &r->cas.cert, why);
}

/* The folder's owner.key is lost, and the holders are to name this one. */
static enum err make_heir(struct recover *r, const char *path, struct explain *why)
{
    uint8_t hash[HTTPS_KEY_HASH_LEN];

    TRY(machine_has(&r->m, RECOVER_HEIR) ? OK : machine_make_key(&r->m, RECOVER_HEIR, why));
    TRY(show_key(r, path, why));
    TRY(https_key_hash(r->cas.cert, hash));
    (void)hex_encode(hash, sizeof(hash), r->heir);
    r->new_owner = r->heir;
    r->owner_key = NULL;
    return OK;
}

static enum err begin_here(struct recover *r, struct explain *why)
{
    char path[PATH_MAX + 32];
    bool has_owner;

    TRY(recover_folder_open(&r->m, &r->place, why));
    has_owner = machine_has(&r->m, "owner.key");
    (void)snprintf(path, sizeof(path), "%s/%s", r->m.path, has_owner ? "owner.key" : RECOVER_HEIR);
    if (r->cas.key == NULL && !r->cancels) {
        TRY(has_owner ? show_key(r, path, why) : make_heir(r, path, why));
    }
    TRY(cas_link_peer(r->m.fd, r->cas.address, &r->cas.at, why));
    return recover_folder_start(&r->m, r->cancels, why);
}

/* QRM-32: a guest has no file for its code, and tells it to its owner once it is attested. */
static enum err ask_guest(struct recover *r, const char *address, struct explain *why)
{
    struct owner_home *g = &r->guests;
    json_t *answer = NULL;

    TRY(owner_home_attest(g, address, why));
    TRY(cas_link_call(
        &g->cas,
        &(struct cas_link_ask){"POST", "/v1/recover-code", json_object(), CAS_LINK_TIMEOUT},
        &answer, why));
    (void)snprintf(r->secret, sizeof(r->secret), "%s", field_text(answer, "code"));
    json_decref(answer);
    memcpy(r->key_hash, g->proof->binding.key_hash, sizeof(r->key_hash));
    (void)hex_encode(r->key_hash, sizeof(r->key_hash), r->pin);
    r->remote = address;
    return OK;
}

/* Takes the first guest that has no state, or whose recovery has begun. */
static enum err find_guest(struct recover *r, struct explain *why)
{
    const struct cas_policy *p = r->guests.policy;
    enum err worst = ERR_POLICY;

    if (r->remote != NULL) {
        return ask_guest(r, r->remote, why);
    }
    explain(why, "every member of the CAS that answers has a state, so none can be recovered; if "
                 "they have no majority, restart one, without its folder or volume if it has one");
    for (uint32_t i = 0; i < p->guests_n; i++) {
        struct explain one;
        enum err err = ask_guest(r, i == 0 ? r->guests.address : p->guest[i], &one);
        bool has_state = err != ERR_AUTH && r->guests.proof != NULL &&
                         r->guests.proof->ca_pem != NULL && r->guests.proof->ca_pem[0] != '\0';

        if (err == OK) {
            return OK;
        }
        if (!has_state && (err != ERR_UNAVAILABLE || worst == ERR_POLICY)) {
            worst = err;
            *why = one;
        }
    }
    return worst;
}

static uint64_t deadline_ms(const struct recover *r)
{
    return clock_now_ms() + (r->cli->timeout_ms == 0 ? PATIENCE_MS : r->cli->timeout_ms);
}

/* Prints the reason for a wait, unless it is the one that was printed last. */
static void say_why(const struct recover *r, const struct explain *why, struct explain *said)
{
    if (!r->cli->json && strcmp(said->text, why->text) != 0) {
        cli_print("%s\n", why->text);
        (void)fflush(stdout);
        *said = *why;
    }
}

/* After a power cut the guests may still be starting. */
static enum err wait_for_guest(struct recover *r, struct explain *why)
{
    const uint64_t until_ms = deadline_ms(r);
    struct explain said = {{0}};
    enum err err;

    while ((err = find_guest(r, why)) == ERR_UNAVAILABLE && clock_now_ms() < until_ms) {
        say_why(r, why, &said);
        (void)usleep(PAUSE_US);
    }
    return err;
}

static enum err begin_at_guest(struct recover *r, struct explain *why)
{
    const struct recover_place *p = &r->place;
    char path[OWNER_PATH_MAX];

    if (p->listen != NULL || p->address != NULL || p->evidence != NULL || p->from != NULL ||
        r->cancels || r->owner_key != NULL || r->trust.policy != NULL ||
        r->trust.measurement != NULL || r->trust.software != NULL) {
        explain(
            why,
            "with 'avocado owner', the owner's key and the rules of evidence come from the folder; "
            "give only HOST:PORT, keys, shares, --new-owner or --alone");
        return ERR_USAGE;
    }
    TRY(owner_home_open(&r->guests, p->dir, why));
    (void)owner_home_path(p->dir, "recovery.key", path);
    TRY(recover_keys_read(&r->keys, r->key == NULL && access(path, F_OK) == 0 ? path : r->key,
                          r->share, why));
    TRY(show_key(r, owner_home_path(p->dir, "owner.key", path), why));
    if (owner_home_has_host_guests(&r->guests)) {
        r->vms.home = &r->guests;
        TRY(vms_begin_recovery(&r->vms, &r->is_cas_serving, why));
    }
    r->is_cas_serving &= r->new_owner == NULL && r->remote == NULL;
    if (r->is_cas_serving) {
        return OK;
    }
    TRY(wait_for_guest(r, why));
    TRY(https_peer_parse(r->remote, &r->cas.at, why));
    r->cas.at.requires_hybrid = r->guests.policy->cluster.requires_post_quantum;
    r->cas.at.key_hash = r->key_hash;
    return OK;
}

static enum err begin(struct recover *r, struct explain *why)
{
    const struct recover_place *p = &r->place;
    bool has_place = p->dir != cli_default_dir || p->listen != NULL || p->address != NULL ||
                     p->evidence != NULL || p->from != NULL || r->cancels;
    bool has_remote = r->code != NULL || r->new_owner != NULL || r->trust.policy != NULL ||
                      r->trust.measurement != NULL;
    char path[PATH_MAX];

    TRY(firmware_option_check(r->vms.accept_firmware, why));
    if (r->code == NULL && machine_is_of_guests(p->dir)) {
        return begin_at_guest(r, why);
    }
    if (r->remote == NULL ? has_remote : has_place || r->code == NULL || !parse_code(r, r->code)) {
        explain(why, "give either the options of a folder here, or HOST:PORT with the whole "
                     "--code that was printed there; see avocado recover --help");
        return ERR_USAGE;
    }
    (void)snprintf(path, sizeof(path), "%s/recovery.key", p->dir);
    TRY(recover_keys_read(
        &r->keys, r->key == NULL && r->remote == NULL && access(path, F_OK) == 0 ? path : r->key,
        r->share, why));
    TRY(r->owner_key == NULL ? OK : show_key(r, r->owner_key, why));
    TRY(r->remote == NULL ? begin_here(r, why) : https_peer_parse(r->remote, &r->cas.at, why));
    r->cas.at.key_hash = r->key_hash;
    return OK;
}

/* No share leaves before the evidence holds, and is of the key in the code. */
static int check_evidence(const struct recover *r)
{
    struct cas_proof *proof = calloc(1, sizeof(*proof));
    struct explain why;
    enum err err = OK;
    int code;

    if (proof == NULL) {
        return cli_fail_status(r->cli, AVO_NO_MEMORY, NULL);
    }
    code = cas_trust_read(r->cli, &r->trust, proof);
    if (code == CLI_OK) {
        err = cas_proof_ask(proof, r->remote, cas_link_wait_ms(CAS_LINK_POLL_MS), &why);
        err = err == OK ? cas_proof_judge(proof, &why) : err;
    }
    if (code == CLI_OK && err == OK &&
        memcmp(proof->binding.key_hash, r->key_hash, sizeof(r->key_hash)) != 0) {
        explain(&why, "the code is of another process than the evidence; ask for the present one");
        err = ERR_AUTH;
    }
    cas_proof_end(proof);
    free(proof);
    return err == OK ? code : cli_fail_err(r->cli, err, why.text);
}

/* ---- the conversation ---- */

static enum err read_code(struct recover *r, struct explain *why)
{
    uint8_t *text = NULL;
    char last[400];
    size_t n = 0;
    bool good = slurp_at(r->m.fd, RECOVER_FILE, CODE_MAX, &text, &n) == SLURP_OK &&
                parse_code(r, (const char *)text);

    free(text);
    explain(why, "starting the CAS");
    if (!good && ++r->looks > QUIET_LOOKS &&
        node_process_peek(r->m.fd, NODE_CAS).state == NODE_DEAD) {
        node_process_last_words(r->m.fd, NODE_CAS, last, sizeof(last));
        explain(why, "starting the CAS, which last said: %s", last);
    }
    return good ? OK : ERR_UNAVAILABLE;
}

/* CTL-20: a CAS without a state learns with a pack whether to refuse classical connections, so no
 * share is sent before it has shown one. */
static enum err order(struct recover *r, struct explain *why)
{
    const bool has_pack = json_array_size(json_object_get(r->progress, "packs")) > 0;
    const struct cas_link_ask ask = {
        "POST", "/v1/recover",
        json_pack("{s:s,s:o,s:s*,s:b}", "code", r->secret, "shares",
                  has_pack ? json_incref(r->keys.shares) : json_array(), "owner", r->new_owner,
                  "alone", r->is_alone),
        CAS_LINK_POLL_MS};
    json_t *answer = NULL;

    if (r->guests.policy != NULL) { /* QRM-34 */
        field_set_unsigned(ask.body, "policy", r->guests.policy->version);
    }
    TRY(cas_link_call(&r->cas, &ask, &answer, why));
    json_decref(r->progress);
    r->progress = answer;
    r->cas.at.requires_hybrid |= field_flag(answer, "requires_post_quantum");
    return OK;
}

static void ask_for_holders(const struct recover *r, const json_t *pack, struct explain *why)
{
    const char *address = r->remote != NULL ? r->remote : machine_text(&r->m, "address");

    explain(why,
            "%s%lld of %lld needed recovery keys have agreed%s; a holder gives: avocado "
            "recover %s --key KEY --code %s-%s%s%s%s",
            r->key != NULL && json_array_size(r->keys.shares) == 0
                ? "--key is not among this cluster's; "
                : "",
            (long long)field_number(pack, "given"), (long long)field_number(pack, "need"),
            field_is(r->progress, "waits_for", "order") ? ", and there is no --owner-key" : "",
            address == NULL ? r->cas.address : address, r->pin, r->secret,
            r->new_owner == NULL ? "" : " --new-owner ", r->new_owner == NULL ? "" : r->new_owner,
            r->is_alone ? " --alone" : "");
}

static void explain_wait(const struct recover *r, struct explain *why)
{
    const json_t *packs = json_object_get(r->progress, "packs");
    char *silent = json_dumps(json_object_get(r->progress, "silent"), 0);

    if (field_is(r->progress, "waits_for", "nodes")) {
        explain(why,
                "waiting for a majority of the nodes; not heard yet: %s. %s; if they are gone, and "
                "no former CAS runs, add --alone",
                silent == NULL ? "?" : silent,
                !field_flag(r->progress, "durable") ? "They must still run, and reach this address"
                : r->guests.policy != NULL          ? "Start them with their disks"
                                                    : "Start their machines with 'avocado join'");
    } else if (field_is(r->progress, "waits_for", "policy")) {
        explain(why, "the newest state so far has an older policy than the owner's policy.yaml: "
                     "disks may have been set back. Start the other nodes; or, to accept that "
                     "state, lower `policy:` in that file, and set the policy again afterwards");
    } else if (json_array_size(packs) > 0 && !field_is(r->progress, "waits_for", "state")) {
        ask_for_holders(r, json_array_get(packs, json_array_size(packs) - 1), why);
    } else if (field_is(r->progress, "waits_for", "order")) {
        explain(why, "this cluster has no recovery keys, so it takes its --owner-key");
    } else if (r->guests.policy != NULL) {
        explain(why, "waiting for a replica to bring the state: one that still runs, or a durable "
                     "one that is started with its disk. If none is left, found a new cluster and "
                     "restore a backup");
    } else {
        explain(why, "waiting for a node to bring the state: one that still runs, or a durable one "
                     "whose machine is started with 'avocado join'. Nodes come only to addresses "
                     "that the CAS had. If none is left, give a copy of cas/cas.db with --from, "
                     "and --alone. No node comes while most members of the CAS run, as 'avocado "
                     "quorum' shows on their machines: those go on, also with the backups, and "
                     "need no recovery");
    }
    free(silent);
}

/* QRM-27: in a folder of `avocado up` no supervisor runs that would offer the nodes' disks. */
static void offer_disks(const struct recover *r)
{
    char pattern[64];
    glob_t found = {0};

    (void)snprintf(pattern, sizeof(pattern), "/proc/self/fd/%d/disk/node-*", r->m.fd);
    if (glob(pattern, 0, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++) {
            (void)capsule_files_testify(AT_FDCWD, found.gl_pathv[i], &r->cas.at);
        }
    }
    globfree(&found);
}

/* UNAVAILABLE: not yet. */
static enum err step(struct recover *r, struct explain *why)
{
    const bool had_pack = json_array_size(json_object_get(r->progress, "packs")) > 0;
    const json_t *packs;

    if (r->remote == NULL && !machine_has(&r->m, RECOVER_FILE)) { /* another holder was the last */
        return OK;
    }
    TRY(r->remote == NULL ? read_code(r, why) : OK);
    TRY(order(r, why));
    if (r->remote == NULL) {
        offer_disks(r);
    }
    packs = json_object_get(r->progress, "packs");
    if (r->shares_out != NULL && json_array_size(packs) > 0) {
        TRY(recover_keys_export(packs, r->shares_out, why));
        r->shares_out = NULL;
    }
    if (!field_is(r->progress, "waits_for", "nothing") &&
        (recover_keys_open(&r->keys, packs) || (!had_pack && json_array_size(packs) > 0))) {
        TRY(order(r, why));
    }
    explain_wait(r, why);
    return field_is(r->progress, "waits_for", "nothing") ? OK : ERR_UNAVAILABLE;
}

/* A holder elsewhere need not wait for the other holders. */
static bool has_done_its_part(const struct recover *r)
{
    return r->remote != NULL && json_array_size(json_object_get(r->progress, "packs")) > 0 &&
           (field_is(r->progress, "waits_for", "keys") ||
            field_is(r->progress, "waits_for", "order"));
}

static enum err converse(struct recover *r, struct explain *why)
{
    struct explain said = {{0}};
    enum err err;

    r->cas.at.ret_refuses_classical = &r->is_classical_refused;
    /* A CAS here that was started again has another key, and soon writes its new code. */
    while (((err = step(r, why)) == ERR_UNAVAILABLE || (err == ERR_AUTH && r->remote == NULL)) &&
           !r->is_classical_refused && clock_now_ms() < r->until_ms && !has_done_its_part(r)) {
        if (err != ERR_AUTH) {
            say_why(r, why, &said);
        }
        (void)usleep(PAUSE_US);
    }
    if (err == ERR_AUTH && !r->is_classical_refused) {
        explain(why, "the process of this code does not answer any more: the recovery is done, "
                     "or was begun anew");
        return ERR_UNAVAILABLE;
    }
    return err;
}

static enum err finish_here(struct recover *r, struct explain *why)
{
    uint64_t until_ms = clock_now_ms() + PATIENCE_MS;
    enum err err;

    while ((err = recover_folder_finish(&r->m, r->owner_key, why)) == ERR_UNAVAILABLE &&
           clock_now_ms() < until_ms) {
        (void)usleep(PAUSE_US);
    }
    if (err == OK) {
        r->backup_files = recover_folder_lacks_for_backups(&r->m);
    }
    return err;
}

/* A guest starts to serve a moment after it has accepted the recovery, and the owner's next command
 * should find it. The recovery has succeeded even if this wait does not. */
static void wait_until_guest_serves(const struct recover *r)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, CAS_LINK_POLL_MS};
    const uint64_t until_ms = clock_now_ms() + cas_link_wait_ms(CAS_LINK_POLL_MS);
    struct cas_link cas;
    struct explain why;
    json_t *health = NULL;

    if (owner_home_link(&r->guests, &cas, &why) != OK) {
        return;
    }
    while (cas_link_call(&cas, &ask, &health, &why) == ERR_UNAVAILABLE &&
           clock_now_ms() < until_ms) {
        (void)usleep(PAUSE_US);
    }
    json_decref(health);
    cas_link_close(&cas);
}

static int report(const struct recover *r)
{
    bool is_alone = field_is(r->progress, "waits_for", "nothing") ? field_flag(r->progress, "alone")
                                                                  : r->is_alone;

    if (r->cli->json) {
        cli_json_print(json_pack("{s:s,s:b,s:b,s:O*}", "status", "OK", "alone", is_alone,
                                 "new_owner", r->new_owner != NULL, "backups_need",
                                 r->backup_files));
        return CLI_OK;
    }
    if (r->vms.home != NULL) {
        cli_print("The cluster serves on %d of %u VMs.\n",
                  __builtin_popcount(vms_attested(&r->vms)), vms_count(&r->vms));
    }
    if (r->is_cas_serving) {
        cli_print("The CAS was running, and needed no recovery.\n");
        return CLI_OK;
    }
    cli_print("The CAS is recovered. %s\n",
              is_alone ? "A FORK IS POSSIBLE: no majority of the nodes witnessed it. Changes since "
                         "its copy are lost, revocations too: see to it that no former CAS runs, "
                         "and check the policy."
                       : "A majority of the nodes has fenced every former one off. Changes of its "
                         "last seconds may be lost.");
    if (r->heir[0] != '\0') {
        cli_print("The owner has a new key, %s/owner.key; the former one is void.\n", r->m.path);
    }
    for (size_t i = 0; i < json_array_size(r->backup_files); i++) {
        cli_print("SCHEDULED BACKUPS NEED %s/%s; put that file there.\n", r->m.path,
                  json_string_value(json_array_get(r->backup_files, i)));
    }
    return CLI_OK;
}

static int run(struct recover *r)
{
    struct explain why = {{0}};
    enum err err = begin(r, &why);
    int code = CLI_OK;

    if (err != OK) {
        return vms_fail_err(&r->vms, err, why.text);
    }
    if (r->cancels && r->m.settings != NULL && machine_cas_is_new(&r->m)) { /* nothing could run */
        (void)unlinkat(r->m.fd, "cas/founded", 0);
        return machine_down(&r->m, &(bool){true});
    }
    if (r->cancels) {
        (void)puts(r->cli->json ? "{\"status\":\"OK\"}" : "No recovery is under way any more.");
        return CLI_OK;
    }
    if (r->trust.measurement != NULL || r->trust.policy != NULL) {
        code = check_evidence(r);
    }
    if (code != CLI_OK) {
        return code;
    }
    r->until_ms = deadline_ms(r);
    err = r->is_cas_serving ? OK : converse(r, &why);
    if (err == ERR_UNAVAILABLE) {
        return cli_fail(r->cli, CLI_UNAVAILABLE, "WAITING", "%s%s",
                        r->remote == NULL ? "not done yet (give this command again, or --cancel): "
                                          : "",
                        why.text);
    }
    if (err == OK && r->vms.home != NULL) {
        err = vms_finish_recovery(&r->vms, &why);
    } else if (err == OK && r->guests.policy != NULL) {
        wait_until_guest_serves(r);
    } else if (err == OK && r->remote == NULL) {
        err = finish_here(r, &why);
    }
    return err == OK ? report(r) : cli_fail_err(r->cli, err, why.text);
}

int cmd_recover(struct cli *c, int argc, char **argv)
{
    struct recover r = {.cli = c,
                        .vms.cli = c,
                        .place.dir = cli_default_dir,
                        .m = {.cli = c, .fd = -1, .is_cas = true}};
    const struct option_spec specs[] = {
        TEXT_OPTION("dir", "D", &r.place.dir,
                    "folder of the CAS, or a new one (default ./avocado-data)"),
        TEXT_OPTION("listen", "HOST:PORT", &r.place.listen,
                    "for a new folder: an address that the CAS had"),
        TEXT_OPTION("address", "HOST:PORT", &r.place.address,
                    "address at which other machines reach the CAS, if it differs from --listen"),
        TEXT_OPTION("evidence", "KIND", &r.place.evidence,
                    "the TEE in which the CAS runs: sgx, snp or tdx"),
        TEXT_OPTION("from", "FILE", &r.place.from, "a copy of cas/cas.db, of any age"),
        TEXT_OPTION("key", "FILE,...", &r.key, "recovery keys (default D/recovery.key)"),
        TEXT_OPTION("owner-key", "FILE", &r.owner_key,
                    "the owner's key (default D/owner.key); if there is none, a new one is "
                    "created"),
        FLAG_OPTION("alone", &r.is_alone,
                    "recover without a majority of the nodes; use this only if they are gone "
                    "for good"),
        ACCEPT_FIRMWARE_OPTION(&r.vms.accept_firmware),
        FLAG_OPTION("cancel", &r.cancels, "cancel a recovery"),
        TEXT_OPTION("shares-out", "DIR", &r.shares_out,
                    "for recovery keys in a hardware security module: write the encrypted key "
                    "shares to DIR"),
        TEXT_OPTION("share", "FILE,...", &r.share,
                    "key shares that you have decrypted with 'openssl cms -decrypt'"),
        TEXT_OPTION("code", "TEXT", &r.code,
                    "with HOST:PORT: the code that was printed on the machine where the "
                    "recovery began"),
        TEXT_OPTION("new-owner", "HEX", &r.new_owner,
                    "with HOST:PORT: agree to the owner's new key, which has this fingerprint"),
        TEXT_OPTION("measurement", "HEX", &r.trust.measurement,
                    "with HOST:PORT: the measurement that the CAS must have"),
        TEXT_OPTION("policy", "FILE", &r.trust.policy,
                    "with HOST:PORT: attestation rules that the CAS must meet"),
        TEXT_OPTION("software", "FILE", &r.trust.software,
                    "with HOST:PORT: accept software evidence under this root: not protected"),
        {0},
    };
    int rest, code;

    if (cli_parse(c, &(struct cli_line){"recover", specs, 0, 1}, argc, argv, &rest, &code)) {
        (void)prctl(PR_SET_DUMPABLE, 0); /* keys and shares stay out of core files */
        r.remote = rest < argc ? argv[rest] : NULL;
        if (r.place.dir == cli_default_dir && r.remote == NULL && r.place.listen == NULL) {
            r.place.dir = cli_nearest_dir(); /* --listen may be meant for a new folder. */
        }
        code = run(&r);
    }
    json_decref(r.progress);
    json_decref(r.backup_files);
    recover_keys_free(&r.keys);
    cas_link_close(&r.cas);
    machine_close(&r.m);
    vms_free(&r.vms);
    owner_home_close(&r.guests);
    return code;
}
