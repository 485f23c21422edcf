// SPDX-License-Identifier: Apache-2.0
/*
 * avocado-backup: takes one backup for a host that must not read the data (BAK-12).
 *
 * The host chooses all arguments and files, so none of them says for whom the backup is sealed.
 * That comes from the CAS, in the same answer as the certificate that may read. A host that names a
 * CAS of its own gets a certificate which the cluster refuses.
 */
#include "admin/backup/backup_content.h"
#include "client/embed.h"
#include "daemons/enroll/private.h"
#include "daemons/enroll/prove.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/options.h"
#include "os/output_file.h"
#include "trusted/config/file.h"
#include "trusted/pki/pki_cert.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

enum { EXIT_USAGE = 2, EXIT_UNAVAILABLE = 3, EXIT_REFUSED = 5 };
enum { CA_MAX = 64 << 10, ANSWER_MS = 10000 };

static const char usage[] =
    "Usage: avocado-backup --cas HOST:PORT --cas-ca FILE --evidence KIND[:DIR] --out FILE\n"
    "\n"
    "Attests itself to the CAS, and writes a backup that only the recovery keys open. The\n"
    "supervisor of a CAS starts it if the policy has the role `backup`.\n";

struct job {
    const char *cas, *cas_ca, *evidence, *out, *report;
    uint64_t rate;
    json_t *answer; /* of the CAS */
    char *key_pem;
    struct wrap_keys recipients;
    struct identity *signer;
    struct avo_client *client;
};

static enum err attest(struct job *j, struct explain *why)
{
    struct evidence_source evidence;
    struct prove_options prove_options = {.evidence = &evidence, .timeout_ms = ANSWER_MS};
    struct prove_ask ask = {.method = "POST", .path = "/v1/backup-reader"};
    char *ca_pem = NULL;
    enum err err;
    size_t n;

    if (https_peer_parse(j->cas, &prove_options.cas, why) != OK ||
        evidence_source_parse(j->evidence, &evidence, why) != OK ||
        file_read(j->cas_ca, FILE_PUBLIC, CA_MAX, &ca_pem, &n, why) != OK) {
        return ERR_USAGE;
    }
    prove_options.cas.ca_pem = ca_pem;
    https_members_read(&prove_options.cas, AT_FDCWD, j->cas_ca);
    err = https_new_key(&ask.key, &ask.cert, why);
    if (err == OK) {
        ask.body = json_object();
        err = prove(&prove_options, &ask, &j->answer, why);
        j->key_pem = pki_key_text(ask.key);
    }
    X509_free(ask.cert);
    EVP_PKEY_free(ask.key);
    file_free(ca_pem, n);
    if (err == OK && j->key_pem == NULL) {
        return pki_refuse(why, "no key can be made");
    }
    return err;
}

static enum err load_identity(const struct job *j, struct identity **ret, struct explain *why)
{
    return identity_from_pem(field_text(j->answer, "ca"), field_text(j->answer, "certificate"),
                             j->key_pem, field_unsigned(j->answer, "time"), ret, why);
}

static enum err connect_to_cluster(struct job *j, struct explain *why)
{
    const char *recipients = field_text(j->answer, "recipients");
    const char *yaml = field_text(j->answer, "cluster");
    struct cluster cluster;
    struct client_papers papers = {.cluster = &cluster, .ca_pem = field_text(j->answer, "ca")};

    TRY(wrap_read_public((struct bytes){(const uint8_t *)recipients, strlen(recipients)},
                         &j->recipients, why));
    TRY(cluster_parse(yaml, strlen(yaml), &cluster, why));
    TRY(load_identity(j, &j->signer, why));
    TRY(load_identity(j, &papers.identity, why));
    return client_open_with(&papers, NULL, &j->client, why) == AVO_OK ? OK : ERR_UNAVAILABLE;
}

static enum err fail_file(const char *path, struct explain *why)
{
    explain(why, "%s: %s", path, strerror(errno));
    return ERR_IO;
}

static enum err seal(const struct job *j, FILE *file, struct backup_content *c, struct explain *why)
{
    struct sealed_file *s = sealed_create(file, &j->recipients);
    struct backup_head head = {0};
    enum err err;

    if (s == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    err = backup_content_write(c, &head, s, why);
    if (err == OK) {
        backup_write_end(s, c->is_one_instant, j->signer, field_text(j->answer, "ca"));
    }
    if (err == OK && s->err != OK) {
        explain(why, "%s: %s", j->out, s->why.text);
        err = s->err;
    }
    sealed_free(s);
    return err;
}

static enum err write_backup(const struct job *j, struct backup_content *c, struct explain *why)
{
    const int fd = open(j->out, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
    enum err err;

    *c = (struct backup_content){.client = j->client, .mode = RANGE_ONE_INSTANT, .rate = j->rate};
    if (file == NULL) {
        return fail_file(j->out, why);
    }
    err = seal(j, file, c, why);
    if (fclose(file) != 0 && err == OK) {
        return fail_file(j->out, why);
    }
    return err;
}

/* The host learns numbers only: the names of broken objects are data. */
static enum err write_report(const char *path, const struct backup_content *c, struct explain *why)
{
    json_t *report = json_pack("{s:I,s:I}", "records", (json_int_t)c->records, "broken",
                               (json_int_t)c->broken_n);
    const bool good = json_dump_file(report, path, 0) == 0;

    json_decref(report);
    return good ? OK : fail_file(path, why);
}

static enum err run(struct job *j, struct explain *why)
{
    struct backup_content c;
    char folder[PATH_MAX];
    enum err err;

    /* An enclave has no /var/tmp on a disk, and gets no TMPDIR from its host. */
    (void)snprintf(folder, sizeof(folder), "%s", j->out);
    (void)setenv("TMPDIR", dirname(folder), 0);
    TRY(attest(j, why));
    TRY(connect_to_cluster(j, why));
    private_warn();
    err = write_backup(j, &c, why);
    for (int i = 1; i < BACKUP_TRIES && err != OK && c.is_lost; i++) {
        node_log("warning", "%s; the backup begins anew", why->text);
        err = write_backup(j, &c, why);
    }
    TRY(err);
    return j->report == NULL ? OK : write_report(j->report, &c, why);
}

static int exit_code_of(enum err err)
{
    if (err == ERR_POLICY || err == ERR_AUTH) {
        return EXIT_REFUSED;
    }
    return err == ERR_USAGE ? EXIT_USAGE : EXIT_UNAVAILABLE;
}

int main(int argc, char **argv)
{
    struct job j = {.rate = BACKUP_RATE_DEFAULT};
    const struct option_spec specs[] = {
        TEXT_OPTION("cas", "HOST:PORT", &j.cas, "the CAS"),
        TEXT_OPTION("cas-ca", "FILE", &j.cas_ca,
                    "certificate of the cluster's CA, to authenticate the CAS"),
        TEXT_OPTION("evidence", "KIND[:DIR]", &j.evidence, "sgx, snp, tdx, software:DIR"),
        OUTPUT_OPTION("out", &j.out, "where to write the sealed backup"),
        OUTPUT_OPTION("report", &j.report,
                      "write the numbers of records and broken objects there, as JSON"),
        {"rate", "N", "read at most N records a second (default 250000; 0: no limit)",
         OPTION_NUMBER, &j.rate, 0, UINT32_MAX, NULL},
        {0},
    };
    const struct program program = {usage, "Exit: 0 done, 2 usage, 3 failed, 5 refused.\n", specs,
                                    "avocado-backup " AVOCADO_VERSION, .usage_code = EXIT_USAGE};
    const int code = options_of_program(&program, argc, argv);
    struct explain why = {{0}};
    enum err err;

    if (code != OPTIONS_RUN) {
        return code;
    }
    if (j.cas == NULL || j.cas_ca == NULL || j.evidence == NULL || j.out == NULL) {
        return node_log_exit(EXIT_USAGE, "--cas, --cas-ca, --evidence and --out are needed; see "
                                         "`avocado-backup --help`");
    }
    log_queue_start();
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN);
    if (!private_start()) {
        return node_log_exit(EXIT_UNAVAILABLE, "no memory to be had for keys");
    }
    err = run(&j, &why);
    avo_close(j.client);
    identity_free(j.signer);
    wrap_keys_free(&j.recipients);
    OPENSSL_clear_free(j.key_pem, j.key_pem == NULL ? 0 : strlen(j.key_pem));
    json_decref(j.answer);
    return err == OK ? 0 : node_log_exit(exit_code_of(err), why.text);
}
