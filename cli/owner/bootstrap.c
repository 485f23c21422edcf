// SPDX-License-Identifier: Apache-2.0
/* avocado owner bootstrap, QRM-32. After an interruption the same command goes on where it was. */
#include "cli/owner/vms.h"

#include "admin/redis_ca.h"
#include "admin/verify_files.h"
#include "cli/owner/cloud.h"
#include "cli/owner/diagnosis.h"
#include "cli/owner/processors.h"
#include "common/hex.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/kdf.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <unistd.h>

enum { TIMEOUT_MS = 300000, GUESTS_TIMEOUT_MS = 120000, PAUSE_US = 250000 };

/* This file in the owner's folder lasts from the founding until the processors are pinned. */
static const char to_pin[] = "processors-to-pin";

struct founding {
    const struct owner_command *command;
    struct owner_home g;
    struct vms vms;
    json_t *request;
    char ca_file[OWNER_PATH_MAX];
    json_t *health;
    struct first_user user;
    json_t *result;
    bool has_pinned;
};

static enum err add_file(struct founding *f, const char *key, const char *name, struct explain *why)
{
    char path[OWNER_PATH_MAX], *text = NULL;
    int failed;

    TRY(verify_files_read(owner_home_path(f->g.dir, name, path), &text, why));
    failed = json_object_set_new(f->request, key, json_string(text));
    free(text);
    explain(why, "%s is not UTF-8 text", path);
    return failed == 0 ? OK : ERR_USAGE;
}

static enum err read_request(struct founding *f, struct explain *why)
{
    f->request = json_pack("{s:s,s:I}", "policy", f->g.policy_text, "recovery_need",
                           (json_int_t)field_number(f->g.settings, "recovery-need"));
    TRY(add_file(f, "owner_key", "owner.pub", why));
    return add_file(f, "recovery_keys", "holders.pub", why);
}

/* CAS-2: only the process that drew the CA's key says this. */
static bool is_founded_by_us(const struct founding *f)
{
    static const char *const texts[] = {"policy", "owner_key", "recovery_keys"};
    const json_t *with = f->g.proof->founded_with;
    bool is = field_number(with, "recovery_need") == field_number(f->request, "recovery_need");

    for (size_t i = 0; is && i < countof(texts); i++) {
        const char *text = field_text(f->request, texts[i]);
        uint8_t hash[SHA256_LEN];
        char hex[2 * SHA256_LEN + 1];

        sha256(&(struct bytes){(const uint8_t *)text, strlen(text)}, 1, hash);
        (void)hex_encode(hash, sizeof(hash), hex);
        is = field_is(with, texts[i], hex);
    }
    return is;
}

/* A cloud moves its VMs between processors, and `guests found` ends before the nodes start. */
static bool has_fixed_machines(const struct founding *f)
{
    return f->g.cloud == nullptr && !f->command->is_guests;
}

/* The owner's commands read ca/ca.crt. The library keeps ca.crt and its list of members fresh. */
static enum err store_ca(const struct founding *f, struct explain *why)
{
    static const char *const links[][2] = {{"../ca.crt", "ca/ca.crt"},
                                           {"../ca.crt.cas", "ca/ca.crt.cas"}};
    const char *pem = f->g.proof->ca_pem;
    char path[OWNER_PATH_MAX];
    bool good = !has_fixed_machines(f) ||
                replace_file(AT_FDCWD, owner_home_path(f->g.dir, to_pin, path), 0644, "", 0);

    for (size_t i = 0; good && i < countof(links); i++) {
        good = symlink(links[i][0], owner_home_path(f->g.dir, links[i][1], path)) == 0 ||
               errno == EEXIST;
    }
    if (!good || !replace_file(AT_FDCWD, f->ca_file, 0644, pem, strlen(pem))) {
        explain(why, "cannot write the CA into %s: %s", f->g.dir, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

/* Always at the first address, so that a repetition cannot found a second cluster beside it. */
static enum err get_ca(struct founding *f, struct explain *why)
{
    const char *address = f->g.address;
    json_t *answer = NULL;

    TRY(owner_home_attest(&f->g, address, why));
    if (f->g.proof->ca_pem[0] == '\0') {
        const struct cas_link_ask ask = {"POST", "/v1/found", json_incref(f->request),
                                         CAS_LINK_POLL_MS};

        TRY(cas_link_call(&f->g.cas, &ask, &answer, why));
        json_decref(answer);
        explain(why, "the CAS at %s meets the policy, and makes the CA", address);
        return ERR_UNAVAILABLE;
    }
    if (!is_founded_by_us(f)) {
        explain(why,
                "the CAS at %s has a cluster that it did not found from this folder's policy and "
                "keys, or it has restarted since, so its CA is not trusted; stop all members of "
                "the CAS, delete their folders or volumes, and start them again",
                address);
        return ERR_POLICY;
    }
    return store_ca(f, why);
}

static enum err get_client(const struct founding *f, const struct cas_link *cas,
                           struct explain *why)
{
    char yaml[OWNER_PATH_MAX], key[OWNER_PATH_MAX];
    struct verify_written written = {0};
    const struct verify_wishes wishes = {.out = owner_home_path(f->g.dir, "client.yaml", yaml),
                                         .client = "owner",
                                         .owner_key = owner_home_path(f->g.dir, "owner.key", key),
                                         .cas = cas->address,
                                         .ca_pem = cas->ca_pem,
                                         .peer = &cas->at,
                                         .timeout_ms = cas_link_wait_ms(CAS_LINK_POLL_MS)};

    return access(yaml, F_OK) == 0 ? OK : verify_files_write(&wishes, &written, why);
}

/* Of an even number of members one stands by. */
static enum err await_members(struct founding *f, const struct cas_link *cas, struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, CAS_LINK_POLL_MS};
    const uint32_t all = f->g.policy->guests_n, voters = all >= 5 ? 5 : all >= 3 ? 3 : 1;

    json_decref(f->health);
    f->health = NULL;
    TRY(cas_link_call(cas, &ask, &f->health, why));
    if (!field_flag(f->g.settings, "via")) { /* Otherwise their addresses are not ours to dial. */
        https_members_write(field_text(f->health, "cas_addresses"), AT_FDCWD, f->ca_file);
    }
    explain(
        why,
        "the cluster is founded, and waits for %u members of the CAS to vote; the log of one that "
        "is refused says why",
        voters);
    return field_number(f->health, "cas_voters_live") >= voters ? OK : ERR_UNAVAILABLE;
}

static enum err send_pins(struct founding *f, const struct cas_link *cas, struct explain *why)
{
    json_t *answer = nullptr;
    struct explain flaw;
    enum err err;

    TRY(owner_policy_fetch(&f->g, cas, why));
    err = processors_pin(&f->g.policy_text, f->health, &flaw);
    explain(why, "%s%s", flaw.text,
            err == ERR_UNAVAILABLE ? ""
                                   : ". The cluster serves, but admits anybody's processor; repeat "
                                     "this command, with --any-processor if you accept that");
    err = err == OK ? owner_policy_send(&f->g, cas, &answer, why) : err;
    json_decref(answer);
    return err;
}

/* ROS-12. It happens once, so that a repetition does not undo the owner's later choice. */
static enum err pin_processors(struct founding *f, const struct cas_link *cas, struct explain *why)
{
    char path[OWNER_PATH_MAX];

    if (access(owner_home_path(f->g.dir, to_pin, path), F_OK) != 0) {
        return OK;
    }
    if (!f->command->admits_any_processor &&
        (json_object_get(f->health, "processors") != nullptr || !owner_home_is_emulated(&f->g))) {
        TRY(send_pins(f, cas, why));
        f->has_pinned = true;
    }
    (void)unlink(path);
    return OK;
}

static enum err set_up(struct founding *f, const struct cas_link *cas, struct explain *why)
{
    TRY(get_client(f, cas, why));
    if (f->command->is_guests) {
        return await_members(f, cas, why);
    }
    TRY(first_user_add(&f->user, &f->g, cas, why));
    TRY(await_members(f, cas, why));
    TRY(owner_home_set_zones(&f->g, cas, f->health, why));
    TRY(first_user_await(&f->user, &f->g, cas, f->health, why));
    TRY(pin_processors(f, cas, why));
    first_user_describe(&f->user, &f->g, cas, f->result);
    return OK;
}

/* UNAVAILABLE: not yet. */
static enum err step(struct founding *f, struct explain *why)
{
    struct cas_link cas;
    enum err err;

    TRY(access(f->ca_file, F_OK) == 0 ? OK : get_ca(f, why));
    TRY(owner_home_link(&f->g, &cas, why));
    err = set_up(f, &cas, why);
    cas_link_close(&cas);
    return err;
}

static enum err converse(const struct cli *c, struct founding *f, struct explain *why)
{
    const uint64_t default_ms = f->command->is_guests ? GUESTS_TIMEOUT_MS : TIMEOUT_MS;
    const uint64_t until_ms = clock_now_ms() + (c->timeout_ms == 0 ? default_ms : c->timeout_ms);
    struct explain said = {{0}};
    enum err err;

    while ((err = step(f, why)) == ERR_UNAVAILABLE && clock_now_ms() < until_ms) {
        if (!c->json && strcmp(said.text, why->text) != 0) {
            cli_print("%s\n", why->text);
            (void)fflush(stdout);
            said = *why;
        }
        (void)usleep(PAUSE_US);
    }
    if (err == ERR_UNAVAILABLE) {
        said = *why;
        explain(why, "%s; run this command again to go on", said.text);
    }
    return err;
}

static void print_url(const struct founding *f)
{
    char path[OWNER_PATH_MAX], quoted[CLI_QUOTED_MAX];

    if (field_is(f->result, "url", "")) {
        cli_print("The cluster has no gateways; 'avocado client add' admits native clients.\n");
        return;
    }
    cli_print("URL: %s\nCA:  %s\n", field_text(f->result, "url"),
              owner_home_path(f->g.dir, REDIS_CA_FILE, path));
    if (f->user.password[0] == '\0') {
        cli_print("The URL lacks user and password, which are not known here; see 'avocado "
                  "client'.\n");
    }
    cloud_access_print_tunnel(&f->g);
    cli_print("Applications can check the cluster, and get the same CA file:\n"
              "  avocado verify %s --accept MEASUREMENTS --fingerprint %s --ca-out %s",
              cli_quote(f->g.address, quoted), field_text(f->result, "fingerprint"), REDIS_CA_FILE);
    firmware_print_option(&f->g);
    cli_print("\n");
}

/* After `guests found` only the CAS runs. */
static void report(const struct cli *c, const struct founding *f)
{
    const json_t *self = json_object_get(f->health, "cas_self");
    const bool is_protected = field_flag(f->command->is_guests ? self : f->health, "protected");

    if (c->json) {
        json_t *o = json_pack("{s:s,s:s,s:b,s:I}", "status", "OK", "tee", field_text(self, "tee"),
                              "protected", is_protected, "cas_voters",
                              (json_int_t)field_number(f->health, "cas_voters_live"));

        cli_json_bytes(o, "ca_file", f->ca_file, strlen(f->ca_file));
        (void)json_object_update(o, f->result);
        if (f->has_pinned) {
            (void)json_object_set(o, "pinned", json_object_get(f->health, "processors"));
        }
        cli_json_print(o);
        return;
    }
    if (f->command->is_guests) {
        cli_print("The CA was made inside a guest that meets your policy (%s).%s\n"
                  "Now start the replicas and gateways, with %s.\n"
                  "Then run 'avocado policy pin', or anybody's processor can join.\n",
                  field_text(self, "tee"), is_protected ? "" : " SOFTWARE, NOT PROTECTED.",
                  f->ca_file);
    } else {
        cli_print("The cluster serves, and its programs meet your policy (%s). %s\n",
                  field_text(self, "tee"),
                  is_protected ? "PROTECTED." : "NOT PROTECTED; 'avocado status' says why.");
        if (!field_is(f->health, "policy_milan", "")) {
            cli_print("MILAN ACCEPTED: %s.\n", field_text(f->health, "policy_milan"));
        }
        if (f->has_pinned) {
            processors_print(f->health);
        }
        print_url(f);
    }
    cli_print("No host has your keys: copy %s to a safe place, or a loss of the CAS is final.\n",
              f->g.dir);
}

/* The first policy must name the firmware of all VMs, so this waits for all of them. */
static enum err accept_firmware(struct vms *v, struct explain *why)
{
    const uint64_t timeout_ms = v->cli->timeout_ms;
    enum err err = vms_attest_all(v, timeout_ms == 0 ? TIMEOUT_MS : timeout_ms, why);

    if (err == OK) {
        err = firmware_confirm(v, why);
    }
    if (err == OK) {
        return firmware_admit(v, NULL, false, why);
    }
    (void)diagnosis_run(v);
    if (err == ERR_UNAVAILABLE) {
        const struct explain cause = *why;

        explain(why, "%s. Repeat this command when the VM answers", cause.text);
    }
    return err;
}

static enum err run(struct cli *c, struct founding *f, struct explain *why)
{
    TRY(owner_home_open(&f->g, f->command->dir, why));
    TRY(owner_home_set_address(&f->g, f->command->via, why));
    if (f->g.cloud == NULL && f->command->accept_firmware != NULL) {
        explain(why, "--accept-firmware is for a folder of 'avocado owner init --cloud'");
        return ERR_USAGE;
    }
    if (f->g.cloud != NULL && access(f->ca_file, F_OK) != 0) {
        TRY(accept_firmware(&f->vms, why));
    }
    TRY(read_request(f, why));
    TRY(converse(c, f, why));
    report(c, f);
    return OK;
}

int owner_bootstrap(struct cli *c, const struct owner_command *k)
{
    struct founding f = {.command = k, .result = json_object()};
    struct explain why = {{0}};
    enum err err;
    int code;

    f.vms = (struct vms){.cli = c, .home = &f.g, .accept_firmware = k->accept_firmware};
    (void)owner_home_path(k->dir, "ca.crt", f.ca_file);
    err = run(c, &f, &why);
    code = err == OK ? CLI_OK : vms_fail_err(&f.vms, err, why.text);
    vms_free(&f.vms);
    json_decref(f.result);
    json_decref(f.health);
    json_decref(f.request);
    owner_home_close(&f.g);
    return code;
}
