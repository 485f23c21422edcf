// SPDX-License-Identifier: Apache-2.0
/* avocado-cas: the configuration and attestation service of one cluster. */
#include "common/decimal.h"
#include "common/hex.h"
#include "daemons/cas/cas_founding.h"
#include "daemons/cas/cas_guest.h"
#include "daemons/cas/cas_http.h"
#include "daemons/cas/cas_resolver.h"
#include "daemons/cas/own_tee.h"
#include "daemons/enroll/private.h"
#include "os/begin.h"
#include "os/enclave.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/options.h"
#include "os/output_file.h"
#include "os/replace.h"
#include "trusted/cas/recovery/cas_pack.h"
#include "trusted/collateral/collateral_keeper.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/crypto/entropy.h"
#include "trusted/crypto/kdf.h"
#include "trusted/https/https.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum exit_code {
    EXIT_USAGE = 2,
    EXIT_UNAVAILABLE = 3,
    EXIT_REFUSED = 5,
    EXIT_INTEGRITY = 6,
};

enum { SEAL_KEY_MIN = 16, KEY_FILE_MAX = 16 << 10 };

struct options {
    const char *listen, *state, *anchor, *seal_key, *evidence, *policy, *owner_key;
    const char *ca_out, *operator_out, *name, *address, *holders, *need;
    struct collateral_keeper_options collateral;
    struct cas_guest_options guest;
    bool found, is_guest;
    char seal_key_file[PATH_MAX]; /* of choose_seal_key */
};

static const char usage[] =
    "Usage: avocado-cas --listen ADDRESS:PORT --state FILE --seal-key FILE [options]\n"
    "       avocado-cas --listen ADDRESS:PORT --state FILE --peers LIST --owner HEX\n"
    "                   --evidence KIND [--guest] [options]\n"
    "\n"
    "The configuration and attestation service of a cluster: says who may join, and gives\n"
    "those who prove it certificates, the configuration and secrets. HTTPS and JSON.\n";
static const char notes[] =
    "Exit: 0 graceful stop, 2 usage, policy or wrong files, 3 cannot serve, 5 refused to\n"
    "found or to join, or removed, 6 the state was tampered with or rolled back.\n";

static int fail(enum exit_code code, const char *what)
{
    return node_log_exit((int)code, what);
}

/* The host chooses an enclave's arguments, so the key follows from the evidence: a CAS that can be
 * attested as SGX has the processor's. With any other evidence it gets a file, and so cannot open
 * the state of an attested CAS. NULL, or what is wrong. */
static const char *choose_seal_key(struct options *o)
{
    bool is_sgx = o->evidence != NULL && strncmp(o->evidence, "sgx", 3) == 0;
    const char *slash = strrchr(o->state, '/');

    if (o->seal_key != NULL && !(is_sgx && strcmp(o->seal_key, ENCLAVE_SEAL_KEY) == 0)) {
        return "in an enclave the host may not choose the seal key; leave out --seal-key";
    }
    if (is_sgx && strcmp(o->evidence, "sgx") != 0 &&
        strcmp(o->evidence, "sgx:/dev/attestation") != 0) {
        return "in an enclave the evidence comes from Gramine; give --evidence sgx alone";
    }
    if (is_sgx && access(ENCLAVE_SEAL_KEY, F_OK) != 0) {
        return "--evidence sgx needs gramine-sgx: without the processor there is no seal key";
    }
    (void)snprintf(o->seal_key_file, sizeof(o->seal_key_file), "%.*sseal.key",
                   slash == NULL ? 0 : (int)(slash + 1 - o->state), o->state);
    o->seal_key = is_sgx ? ENCLAVE_SEAL_KEY : o->seal_key_file;
    return NULL;
}

/* NULL if the options fit together. */
static const char *misfit(struct options *o)
{
    const bool has_founding = o->found || o->policy != NULL || o->owner_key != NULL ||
                              o->holders != NULL || o->need != NULL;
    const char *wrong;

    if (o->is_guest && (has_founding || o->seal_key != NULL || o->anchor != NULL)) {
        return "a guest takes no key and no policy from its host; leave out --seal-key, "
               "--anchor, --found and its files, and see 'avocado owner'";
    }
    if (o->is_guest || o->guest.peers != NULL || o->guest.owner != NULL) {
        if (has_founding) {
            return "with --owner the policy comes from 'avocado owner bootstrap'; leave out "
                   "--found and its files";
        }
        if (o->listen == NULL || o->state == NULL || o->evidence == NULL ||
            o->guest.peers == NULL || o->guest.owner == NULL) {
            return "--peers and --owner go together, and need --listen, --state and --evidence; "
                   "--guest needs them all";
        }
    }
    if (o->is_guest) {
        return NULL;
    }
    wrong = o->state != NULL && enclave_runs_us() ? choose_seal_key(o) : NULL;
    if (wrong == NULL &&
        (o->listen == NULL || o->state == NULL || o->seal_key == NULL ||
         o->found != (o->policy != NULL) || o->found != (o->owner_key != NULL) ||
         (!o->found && o->holders != NULL) || (o->holders == NULL && o->need != NULL))) {
        return "--listen, --state and --seal-key are needed, and --policy and --owner-key with "
               "--found alone; see `avocado-cas --help`";
    }
    return wrong;
}

static int parse_options(int argc, char **argv, struct options *o)
{
    struct collateral_sources *from = &o->collateral.sources;
    const struct option_spec specs[] = {
        TEXT_OPTION("listen", "ADDRESS:PORT", &o->listen, "address on which to listen"),
        TEXT_OPTION("address", "HOST:PORT", &o->address, "where others reach it, if that differs"),
        TEXT_OPTION("name", "HOST", &o->name,
                    "the name or address by which curl and browsers check it"),
        TEXT_OPTION("state", "FILE", &o->state, "SQLite file with the state; every row is sealed"),
        TEXT_OPTION("seal-key", "FILE", &o->seal_key,
                    "key under which it is sealed: a file that only this TEE can read (made by "
                    "--found when it is not there); an enclave chooses its own"),
        OUTPUT_OPTION("anchor", &o->anchor,
                      "keeps the highest version that was acknowledged, so that an older state is "
                      "refused (default: FILE of --state, and .anchor; better another disk)"),
        TEXT_OPTION("evidence", "KIND[:DIR]", &o->evidence,
                    "the CAS's own evidence: sgx, snp, tdx, software:DIR"),
        TEXT_OPTION("collateral", "DIR", &o->collateral.dir,
                    "folder with the vendors' statements (docs/security/collateral.md); it is "
                    "read at each join, and kept up to date from --pcs and --kds"),
        TEXT_OPTION("pcs", "URL", &from->pcs, "Intel's PCS or a PCCS"),
        TEXT_OPTION("kds", "URL", &from->kds, "AMD's KDS"),
        TEXT_OPTION("pcs-root-crl", "URL", &from->pcs_root_crl,
                    "revocation list of Intel's root, which only a PCCS serves itself"),
        TEXT_OPTION("tcb-update", "WHICH", &from->tcb_update,
                    "Intel's standard (default) or early statements"),
        TEXT_OPTION("vendor-ca", "FILE", &from->vendor_ca,
                    "CA of those servers, instead of the system's"),
        FLAG_OPTION("found", &o->found,
                    "a new cluster: needs --policy and --owner-key; refuses where one exists"),
        TEXT_OPTION("policy", "FILE", &o->policy, "its policy (docs/reference/policy.md)"),
        TEXT_OPTION("owner-key", "FILE", &o->owner_key, "the owner's public key (PEM)"),
        TEXT_OPTION("recovery-keys", "FILE", &o->holders,
                    "public keys (PEM) of those who can recover it"),
        TEXT_OPTION("recovery-need", "M", &o->need, "how many a recovery needs (default 1)"),
        OUTPUT_OPTION("ca-out", &o->ca_out, "writes the cluster's CA certificate there"),
        FLAG_OPTION("guest", &o->is_guest,
                    "keep no seal key beyond this process (docs/operate/guests.md)"),
        TEXT_OPTION("operator-out", "FILE", &o->operator_out,
                    "writes the operator's key there, while the policy has an operator"),
        TEXT_OPTION("peers", "LIST", &o->guest.peers,
                    "HOST:PORT of the members, with commas; they give it the state"),
        TEXT_OPTION("owner", "HEX", &o->guest.owner,
                    "fingerprint of the key that may start a bootstrap or a recovery here"),
        {0},
    };
    const struct program program = {usage, notes, specs, "avocado-cas " AVOCADO_VERSION,
                                    .usage_code = EXIT_USAGE};
    int code = options_of_program(&program, argc, argv);
    const char *wrong = code == OPTIONS_RUN ? misfit(o) : NULL;

    return wrong == NULL ? code : fail(EXIT_USAGE, wrong);
}

/* ---- keys and files ---- */

static bool make_key_file(const char *path)
{
    uint8_t key[32];
    bool good;

    entropy_fill(key, sizeof(key));
    good = replace_file(AT_FDCWD, path, 0600 | REPLACE_NEVER, key, sizeof(key));
    wipe(key, sizeof(key));
    return good;
}

static bool is_of_processor(const char *path)
{
    return strncmp(path, "/dev/attestation/", 17) == 0;
}

/* A key on another volume may be there for its protection, so only this one is written again. */
static bool is_beside_state(const struct options *o)
{
    const char *slash = strrchr(o->state, '/');
    const size_t n = slash == NULL ? 0 : (size_t)(slash + 1 - o->state);
    struct stat key;

    return strncmp(o->seal_key, o->state, n) == 0 && strchr(o->seal_key + n, '/') == NULL &&
           lstat(o->seal_key, &key) == 0 && S_ISREG(key.st_mode);
}

static enum err load_seal_key(const struct options *o, bool may_make, struct cas_home *home,
                              struct explain *why)
{
    static const char purpose[] = "avocado cas seal";
    char *text = NULL;
    size_t n = 0;

    if (may_make && access(o->seal_key, F_OK) != 0 && !make_key_file(o->seal_key)) {
        explain(why, "%s cannot be made: %s", o->seal_key, strerror(errno));
        return ERR_IO;
    }
    if (access(o->seal_key, F_OK) != 0 && errno == ENOENT) {
        explain(
            why,
            "%s does not exist; give the right --seal-key, or if it is lost see 'avocado recover'",
            o->seal_key);
        return ERR_IO;
    }
    /* Gramine's key files have the modes that it gives them. */
    TRY(file_read(o->seal_key, is_of_processor(o->seal_key) ? FILE_PUBLIC : FILE_SECRET,
                  CAS_SEAL_KEY_MAX, &text, &n, why));
    if (n < SEAL_KEY_MIN) {
        file_free(text, n);
        explain(why, "%s has %zu bytes; a key has at least %d", o->seal_key, n, SEAL_KEY_MIN);
        return ERR_USAGE;
    }
    hmac_sha256((struct bytes){(const uint8_t *)text, n},
                &(struct bytes){(const uint8_t *)purpose, sizeof(purpose)}, 1, home->seal_key.b);
    if (is_beside_state(o)) {
        home->key_file.path = o->seal_key;
        home->key_file.n = n;
        memcpy(home->key_file.bytes, text, n);
    }
    file_free(text, n);
    return OK;
}

/* ---- founding ---- */

static enum err found(const struct options *o, struct cas_home *home, struct explain *why)
{
    const struct cas_store_options so = {home->state, home->anchor, &home->seal_key, true};
    struct cas_founding f = {.now_s = (uint64_t)time(NULL), .level = LEVEL_NEWEST};
    char *text = NULL, *key = NULL, *holders = NULL;
    size_t key_n = 0, holders_n = 0;
    enum err err = file_read(o->policy, FILE_PUBLIC, CAS_POLICY_TEXT_MAX, &text, &f.policy_n, why);

    if (err == OK) {
        err = file_read(o->owner_key, FILE_PUBLIC, KEY_FILE_MAX, &key, &key_n, why);
    }
    if (err == OK && o->holders != NULL) {
        err = file_read(o->holders, FILE_PUBLIC, CAS_PACK_MAX, &holders, &holders_n, why);
        f.holders_needed = o->need == NULL        ? 1
                           : strlen(o->need) == 1 ? (uint32_t)decimal_after(o->need, "")
                                                  : 0;
    }
    f.policy = text;
    f.owner_key_pem = key;
    f.holders_pem = holders;
    err = err == OK ? cas_founding_check(&f, o->policy, why) : err;
    if (err == OK) {
        SECRET_LOCAL root;

        entropy_fill(root.b, sizeof(root.b));
        err = cas_store_open_any_age(&so, &root, &home->store, why);
    }
    err = err == OK ? cas_founding_commit(&f, home, why) : err;
    file_free(text, f.policy_n);
    file_free(key, key_n);
    file_free(holders, holders_n);
    return err;
}

static int code_of(enum err err)
{
    if (err == ERR_AUTH || err == ERR_REPLAY) {
        return EXIT_INTEGRITY;
    }
    if (err == ERR_POLICY) {
        return EXIT_REFUSED;
    }
    return err == ERR_USAGE || err == ERR_MALFORMED ? EXIT_USAGE : EXIT_UNAVAILABLE;
}

static enum err serve(const struct options *o, struct cas_home *home, struct explain *why)
{
    const struct cas_policy *policy = cas_policy(home->cas);
    struct cas_http_options ho = {.name = o->name, .ca_out = o->ca_out, .evidence = home->evidence};
    struct cas_http *http = NULL;
    struct https_peer at;
    enum err err;

    TRY(https_peer_parse(o->listen, &at, why));
    ho.address = at.host;
    ho.port = at.port;
    TRY(cas_http_start(&ho, home, &http, why));
    if (home->recovery != NULL || policy == NULL) {
        node_log("info", "avocado-cas %s: waiting at %s for %s", AVOCADO_VERSION, o->listen,
                 home->guest != NULL      ? "the other members, or its owner"
                 : home->recovery != NULL ? "'avocado recover'"
                                          : "the leader's state");
    } else {
        node_log("info", "avocado-cas %s: cluster %s, epoch %llu, serving at %s", AVOCADO_VERSION,
                 cas_policy(home->cas)->cluster.name, (unsigned long long)cas_epoch(home->cas),
                 o->listen);
    }
    private_warn();
    own_tee_log(&home->self.tee);
    err = cas_http_serve(http, why);
    cas_http_stop(http);
    if (err == ERR_POLICY) {
        cas_home_note_removal(home);
    } else if (err == ERR_EPOCH) {
        node_log("info", "%s; asking for a seat with new evidence", why->text);
    }
    return err;
}

/* Without it only the policy's role `cas` lets other members in (QRM-10). */
static void measure_self(struct cas_self *self)
{
    int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    uint8_t hash[MEASUREMENT_LEN];
    struct explain why;

    if (fd < 0) {
        return;
    }
    if (measure_fd(fd, hash, &why) == OK) {
        (void)hex_encode(hash, sizeof(hash), self->software);
    }
    (void)close(fd);
}

static enum err describe_self(const struct options *o, struct cas_home *home, struct explain *why)
{
    const char *address = o->address == NULL ? o->listen : o->address;
    struct https_peer at;

    TRY(https_peer_parse(address, &at, why));
    (void)snprintf(home->self.address, sizeof(home->self.address), "%s", address);
    if (home->evidence != NULL && home->evidence->kind == ATTEST_SOFTWARE) {
        measure_self(&home->self);
        home->self.software_dir = home->evidence->path;
    }
    home->self.tee = own_tee(home->evidence, &home->own_evidence);
    home->self.evidence = home->own_evidence.n > 0 ? &home->own_evidence : NULL;
    collateral_keeper_prepare(home->collateral, home->evidence);
    return OK;
}

static enum err use_seal_key(const struct options *o, bool may_make, struct cas_home *home,
                             struct explain *why)
{
    TRY(load_seal_key(o, may_make, home, why));
    if (o->guest.owner != NULL) { /* The host must not evade cas_home_resume by other options. */
        kdf_secret(&home->seal_key, "avocado cas with an owner", &home->seal_key);
    }
    home->is_key_of_processor = is_of_processor(o->seal_key);
    home->self.seat = cas_seat_of(&home->seal_key);
    return OK;
}

/* QRM-30, QRM-36. A member without a usable state waits for its peers or its owner. So does one
 * whose root key was superseded. */
static enum err run_for_owner(const struct options *o, struct cas_home *home, struct explain *why)
{
    bool has_state = false;
    enum err err;

    if (o->is_guest && cas_home_has(home, "")) {
        explain(why,
                "%s exists, but a guest begins without a state; give --state in an empty "
                "folder",
                o->state);
        return ERR_USAGE;
    }
    if (!o->is_guest) {
        TRY(use_seal_key(o, true, home, why));
        TRY(cas_home_resume(home, &has_state, why));
    }
    do {
        if (!has_state) {
            if (o->is_guest) {
                entropy_fill(home->seal_key.b, sizeof(home->seal_key.b));
                home->self.seat = cas_seat_of(&home->seal_key);
            }
            TRY(cas_guest_open(&o->guest, home, why));
            TRY(serve(o, home, why));
            if (!cas_guest_is_done(home->guest)) {
                return OK;
            }
            TRY(cas_guest_finish(home, why));
        }
        has_state = false;
        err = serve(o, home, why);
    } while (err == ERR_EPOCH);
    return err;
}

static enum err run_from_disk(const struct options *o, struct cas_home *home, struct explain *why)
{
    enum err err;

    TRY(use_seal_key(o, o->found || cas_home_has(home, ".invite") || cas_home_has(home, ".recover"),
                     home, why));
    TRY(o->found ? found(o, home, why) : cas_home_open(home, why));
    if (home->recovery != NULL) {
        TRY(serve(o, home, why));
        if (!cas_recovery_is_done(home->recovery)) {
            return OK;
        }
        cas_home_end_recovery(home);
        cas_home_close(home);
        TRY(cas_home_open(home, why));
    }
    while ((err = serve(o, home, why)) == ERR_EPOCH) {
        TRY(cas_home_rejoin(home, why));
    }
    return err;
}

static enum err run(const struct options *o, struct cas_home *home, struct explain *why)
{
    TRY(collateral_keeper_start(&o->collateral, &home->collateral, why));
    TRY(describe_self(o, home, why));
    return o->guest.owner != NULL ? run_for_owner(o, home, why) : run_from_disk(o, home, why);
}

int main(int argc, char **argv)
{
    struct options o = {.collateral.log = node_log};
    struct evidence_source source;
    struct cas_home *home; /* in OpenSSL's heap, for it has keys */
    char anchor[PATH_MAX];
    struct explain why = {0}, line;
    enum err err;
    int code = parse_options(argc, argv, &o);

    if (code != OPTIONS_RUN) {
        return code;
    }
    daemon_begin();
    log_queue_start();
    (void)umask(0077);
    cas_resolver_prepare();
    if (!private_start() || (home = OPENSSL_zalloc(sizeof(*home))) == NULL) {
        return fail(EXIT_UNAVAILABLE, "no memory to be had for keys");
    }
    (void)snprintf(anchor, sizeof(anchor), "%s.anchor", o.state);
    home->state = o.state;
    home->anchor = o.anchor == NULL ? anchor : o.anchor;
    home->ca_file = o.ca_out;
    home->operator_file = o.operator_out;
    home->evidence = o.evidence == NULL ? NULL : &source;
    err = o.evidence == NULL ? OK : evidence_source_parse(o.evidence, &source, &why);
    err = err == OK ? run(&o, home, &why) : err;
    cas_guest_close(home->guest);
    cas_home_close(home);
    json_decref(home->founded_with);
    evidence_free(&home->own_evidence);
    collateral_keeper_stop(home->collateral);
    OPENSSL_clear_free(home, sizeof(*home));
    explain(&line, "%s%s", why.text,
            code_of(err) == EXIT_INTEGRITY ? "; see also 'avocado recover'" : "");
    return err == OK ? 0 : fail((enum exit_code)code_of(err), line.text);
}
