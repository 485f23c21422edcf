// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_take.h"

#include "admin/backup/backup_origin.h"
#include "admin/backup/interrupt.h"
#include "client/profile.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/output_file.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { RECIPIENTS_FILE_MAX = 256 << 10, COPY_BYTES = 64 << 10 };

/* False: no CAS is known, or it does not tell. */
static bool ask_for_recipients(const struct cli *c, struct wrap_keys *ret)
{
    json_t *answer = nullptr;
    struct explain why;
    bool good = backup_ask_cas(c, "/v1/holders", &answer, &why) == OK;
    const char *pem = field_text(answer, "keys");

    good = good &&
           wrap_read_public((struct bytes){(const uint8_t *)pem, strlen(pem)}, ret, &why) == OK;
    json_decref(answer);
    return good;
}

static enum err read_recipients(const struct backup_job *j, struct wrap_keys *ret,
                                struct explain *why)
{
    const char *path = j->recipients;
    struct explain what;
    uint8_t *pem;
    enum err err;
    size_t n;
    enum slurp_result got = slurp_at(AT_FDCWD, path, RECIPIENTS_FILE_MAX, &pem, &n);

    if (got != SLURP_OK) {
        explain(why,
                "%s: %s; put the public keys to seal for there, or name them with --to "
                "(docs/operate/recovery.md)",
                path, strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
        return j->may_ask_cas && access(path, F_OK) != 0 && ask_for_recipients(j->cli, ret)
                   ? OK
                   : ERR_USAGE;
    }
    err = wrap_read_public((struct bytes){pem, n}, ret, &what);
    if (err != OK) {
        explain(why, "%s: %s", path, what.text);
    }
    free(pem);
    return err;
}

static enum err sign(const struct backup_job *j, struct sealed_file *s, struct explain *why)
{
    struct identity *signer;
    struct profile p;
    uint8_t *ca = NULL;
    size_t n;

    TRY(profile_load(cli_cluster_path(j->cli), &p, why));
    TRY(identity_from_files(p.ca_file, p.cert_file, p.key_file, clock_wall_ms() / 1000, &signer,
                            why));
    if (!backup_may_be_signed_by(identity_self(signer), &j->head)) {
        identity_free(signer);
        explain(why, "this client's certificate is older than its rights to these keys, so a "
                     "restore would refuse its backup; run 'avocado renew'");
        return ERR_POLICY;
    }
    (void)slurp_at(AT_FDCWD, p.ca_file, WRAP_FILE_MAX, &ca, &n);
    backup_write_end(s, j->is_one_instant, signer, ca == NULL ? "" : (const char *)ca);
    free(ca);
    identity_free(signer);
    return OK;
}

static enum err next_of_base(void *job, struct backup_record *ret, struct explain *why)
{
    return backup_chain_next(((struct backup_job *)job)->base, ret, why);
}

static void on_broken(void *job, const struct stored_record *root)
{
    broken_list_add(&((struct backup_job *)job)->broken, root);
}

/* A restore has to trust every file of a chain, under one CA. */
static enum err check_base(const struct backup_job *j, struct explain *why)
{
    const struct backup_trust trust = {.ca = j->base_ca, .use = BACKUP_INSPECT};
    struct explain reason;
    struct profile p;
    enum err err;

    TRY(profile_load(cli_cluster_path(j->cli), &p, why));
    if (memcmp(j->base->link[0].reader.name.cluster, p.cluster, CLUSTER_ID_LEN) != 0) {
        explain(why, "%.300s is a backup of another cluster; take a full one",
                j->base->link[0].path);
        return ERR_AUTH;
    }
    err = backup_origin_check(j->cli, j->base, &trust, &(bool){false}, &reason);
    if (err == ERR_AUTH) {
        explain(why, "a full backup is needed, or another --since or --ca: %.*s",
                (int)strcspn(reason.text, ";"), reason.text);
    } else if (err != OK) {
        *why = reason;
    }
    return err;
}

static enum err write_content(struct backup_job *j, struct sealed_file *s, struct explain *why)
{
    struct backup_content c = {.client = j->client,
                               .mode = j->mode,
                               .timeout_ms = j->cli->timeout_ms,
                               .rate = j->rate,
                               .next_of_base = j->base == NULL ? NULL : next_of_base,
                               .on_broken = on_broken,
                               .context = j};
    enum err err = backup_content_write(&c, &j->head, s, why);

    j->records = c.records;
    j->changed = c.changed;
    j->deleted = c.deleted;
    j->is_one_instant = c.is_one_instant;
    j->is_lost = c.is_lost;
    if (err == OK && s->err == OK && j->base != NULL) {
        err = check_base(j, why);
    }
    return err == OK ? sign(j, s, why) : err;
}

enum err backup_to_stream(struct backup_job *j, FILE *to, const char *name, struct explain *why)
{
    struct wrap_keys recipients = {0};
    enum err err = read_recipients(j, &recipients, why);
    struct sealed_file *s = err == OK ? sealed_create(to, &recipients) : NULL;

    wrap_keys_free(&recipients);
    TRY(err);
    if (s == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    err = write_content(j, s, why);
    if (err == OK && s->err != OK) {
        explain(why, "%s: %s", name, s->why.text);
        err = s->err;
    }
    j->bytes = s->bytes;
    sealed_free(s);
    return err;
}

/* ---- into a file ---- */

static enum err fail_file(const char *path, struct explain *why)
{
    explain(why, "%s: %s", path,
            errno == EWOULDBLOCK ? "another backup is writing it" : strerror(errno));
    return ERR_IO;
}

/* On file systems such as NFS the unfinished file has a name, which a signal must remove. */
static bool begin_file(struct replacement *r, const char *path)
{
    const bool good = replace_begin(r, AT_FDCWD, path, 0600 | REPLACE_PARTIAL | REPLACE_UNNAMED);

    interrupt_removes(good && !r->is_unnamed ? r->temporary : NULL);
    return good;
}

static void end_file(struct replacement *r)
{
    replace_end(r);
    interrupt_removes(NULL);
}

bool backup_copy(int from, const char *path)
{
    struct replacement r = {.fd = -1};
    char bytes[COPY_BYTES];
    bool good = begin_file(&r, path);
    ssize_t n = 0;

    while (good && (n = read(from, bytes, sizeof(bytes))) > 0) {
        good = write_fully(r.fd, bytes, (size_t)n);
    }
    good = good && n == 0 && replace_commit(&r);
    end_file(&r);
    return good;
}

static bool is_base(const struct backup_job *j, const struct stat *file)
{
    for (size_t i = 0; j->base != NULL && i < j->base->n; i++) {
        struct stat st;

        if (fstat(fileno(j->base->link[i].file), &st) == 0 && st.st_dev == file->st_dev &&
            st.st_ino == file->st_ino) {
            return true;
        }
    }
    return false;
}

static enum err write_file(struct backup_job *j, FILE *file, const char *path, struct explain *why)
{
    enum err err = backup_to_stream(j, file, path, why);

    for (int i = 1; i < BACKUP_TRIES && err != OK && j->is_lost; i++) {
        (void)fprintf(stderr, "avocado: %s; the backup begins anew\n", why->text);
        if (fseeko(file, 0, SEEK_SET) != 0 || ftruncate(fileno(file), 0) != 0) {
            return fail_file(path, why);
        }
        if (j->base != NULL) {
            backup_chain_rewind(j->base);
        }
        j->is_lost = false;
        err = backup_to_stream(j, file, path, why);
    }
    return err;
}

enum err backup_to_file(struct backup_job *j, const char *path, bool may_replace,
                        struct explain *why)
{
    struct replacement r = {.fd = -1};
    struct stat st;
    bool exists = stat(path, &st) == 0;
    bool is_stream = exists && (S_ISFIFO(st.st_mode) || S_ISCHR(st.st_mode));
    FILE *file = NULL;
    enum err err;

    if (exists && !is_stream && (!S_ISREG(st.st_mode) || is_base(j, &st))) {
        explain(why, "%s is %s; choose another name", path,
                S_ISREG(st.st_mode) ? "a backup that the new one would add to" : "no file");
        return ERR_USAGE;
    }
    if (output_file_holds_key(path)) {
        explain(why, "%s: " OUTPUT_FILE_REFUSAL, path);
        return ERR_USAGE;
    }
    if (exists && !is_stream && st.st_size > 0 && !may_replace) {
        explain(why, "%s exists; choose another name, or replace it with --force", path);
        return ERR_USAGE;
    }
    if (is_stream) {
        file = fopen(path, "we");
    } else if (begin_file(&r, path)) {
        file = fdopen(fcntl(r.fd, F_DUPFD_CLOEXEC, 0), "w");
    }
    err = file == NULL ? fail_file(path, why)
                       : (is_stream ? backup_to_stream : write_file)(j, file, path, why);
    if (!is_stream && j->broken.n != 0 && (j->is_of_series || (exists && st.st_size > 0))) {
        (void)snprintf(j->damaged_path, sizeof(j->damaged_path), "%s" BACKUP_DAMAGED, path);
        r.path = j->damaged_path;
        if (stat(r.path, &st) == 0 && is_base(j, &st)) {
            explain(why, "objects are broken, and %s is taken; choose another name", r.path);
            err = ERR_INTEGRITY;
        }
    }
    if (!is_stream && err == OK && !replace_commit(&r)) {
        err = fail_file(path, why);
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    end_file(&r);
    return err;
}
