// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/backup_outbox.h"

#include "admin/backup/backup_shrink.h"
#include "admin/backup/backup_take.h"
#include "admin/backup/s3_backups.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "os/spawn.h"
#include "trusted/cas/policy/cas_policy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { COMMAND_LEAST_S = 3600, REFUSALS_MAX = 10 };

/* The command comes last, because it may take an hour to fail. */
enum destination { FOLDER, BUCKET, COMMAND, DESTINATIONS };

static const char *const keys[DESTINATIONS] = {"folder", "s3", "command"};
static const char state_file[] = BACKUP_OUTBOX "/state.json", note_file[] = BACKUP_OUTBOX "/upload";

struct delivery {
    const json_t *order;
    struct s3_folder bucket;
    char *before_shrink; /* of the outbox */
};

static enum err fail_file(const char *path, struct explain *why)
{
    explain(why, "%s: %s", path, strerror(errno));
    return ERR_IO;
}

static const char *join(const char *folder, const char *name, char to[static PATH_MAX])
{
    (void)snprintf(to, PATH_MAX, "%s/%s", folder, name);
    return to;
}

void backup_remove_files(const char *folder, const char *pattern, const char *spared)
{
    struct backup_list l = {0};
    char path[PATH_MAX];

    for (size_t i = backup_list_folder(folder, pattern, &l, NULL) == OK ? l.n : 0; i-- > 0;) {
        if (strcmp(l.entry[i].name, spared) != 0 &&
            unlink(join(folder, l.entry[i].name, path)) != 0) {
            node_log("warning", "cannot remove %s: %s", path, strerror(errno));
        }
    }
    backup_list_clear(&l);
}

/* ---- what each destination lacks ---- */

static const char *name_of(const json_t *order, const char *time_key,
                           char to[static BACKUP_NAME_MAX])
{
    return backup_name(field_text(order, "series"), field_number(order, time_key), to);
}

static bool find_file(const json_t *order, const char *name, char path[static PATH_MAX])
{
    return access(join(BACKUP_OUTBOX, name, path), F_OK) == 0 ||
           (!field_is(order, "folder", "") &&
            access(join(field_text(order, "folder"), name, path), F_OK) == 0);
}

static json_t *queue_of(const struct backup_outbox *o, enum destination d)
{
    return json_object_get(o->state, keys[d]);
}

static const char *name_at(const json_t *queue, size_t i)
{
    const char *name = json_string_value(json_array_get(queue, i));

    return name == NULL ? "" : name;
}

static bool is_lacking(const struct backup_outbox *o, enum destination d, const char *name)
{
    for (size_t i = 0; i < json_array_size(queue_of(o, d)); i++) {
        if (strcmp(name_at(queue_of(o, d), i), name) == 0) {
            return true;
        }
    }
    return false;
}

/* Without the file, the next attempt takes a new backup, which costs only time. */
static void save(const struct backup_outbox *o)
{
    char *text = json_dumps(o->state, 0);

    if (text == NULL || !replace_file(AT_FDCWD, state_file, 0600, text, strlen(text))) {
        node_log("warning", "cannot write %s: %s", state_file, strerror(errno));
    }
    free(text);
}

void backup_outbox_open(json_t *order, struct backup_outbox *ret)
{
    *ret = (struct backup_outbox){.order = order, .state = json_load_file(state_file, 0, NULL)};
    if (!json_is_object(ret->state)) {
        json_decref(ret->state);
        ret->state = json_object();
    }
    for (enum destination d = 0; d < DESTINATIONS; d++) {
        if (!json_is_array(queue_of(ret, d)) || field_is(order, keys[d], "")) {
            (void)json_object_set_new(ret->state, keys[d], json_array());
        }
    }
    (void)mkdir_flushed(AT_FDCWD, BACKUP_OUTBOX, 0700);
}

void backup_outbox_close(struct backup_outbox *o)
{
    json_decref(o->state);
}

bool backup_outbox_suffices(const struct backup_outbox *o)
{
    const json_t *former = json_object_get(o->state, "order");
    const int64_t at = field_number(former, "at"), age_s = field_number(o->order, "at") - at;
    char name[BACKUP_NAME_MAX], path[PATH_MAX];
    bool is_same = field_is(former, "series", field_text(o->order, "series"));

    for (enum destination d = 0; d < DESTINATIONS; d++) {
        is_same = is_same && field_is(former, keys[d], field_text(o->order, keys[d]));
    }
    return is_same && at > field_number(o->order, "last") && age_s >= 0 &&
           age_s < field_number(o->order, "every_s") &&
           find_file(o->order, name_of(former, "at", name), path);
}

void backup_outbox_add(struct backup_outbox *o, const char *folder, uint64_t bytes)
{
    char name[BACKUP_NAME_MAX], pattern[BACKUP_NAME_MAX], path[PATH_MAX];
    const bool is_in_folder = field_is(o->order, "folder", folder);

    /* Only the newest of a series waits here, so that an outage cannot fill the disk of the CAS. */
    (void)name_of(o->order, "at", name);
    backup_remove_files(BACKUP_OUTBOX, backup_name(field_text(o->order, "series"), 0, pattern),
                        name);
    for (enum destination d = 0; d < DESTINATIONS; d++) {
        json_t *queue = queue_of(o, d);

        for (size_t i = json_array_size(queue); i-- > 0;) {
            const char *older = name_at(queue, i);

            /* A command may overwrite its target, so an older backup must not follow this one. */
            if (strcmp(older, name) == 0 || !find_file(o->order, older, path) ||
                (d == COMMAND && backup_names_share_series(older, name))) {
                (void)json_array_remove(queue, i);
            }
        }
        if (!field_is(o->order, keys[d], "") && !(d == FOLDER && is_in_folder)) {
            (void)json_array_insert_new(queue, 0, json_string(name));
        }
    }
    (void)json_object_set(o->state, "order", o->order);
    field_set_unsigned(o->state, "bytes", bytes);
    save(o);
}

/* ---- the destinations ---- */

static enum err store_in_folder(struct delivery *v, const char *name, FILE *file,
                                struct explain *why)
{
    const char *folder = field_text(v->order, "folder");
    char path[PATH_MAX];

    if ((!mkdir_flushed(AT_FDCWD, folder, 0700) && errno != EEXIST) ||
        !backup_copy(fileno(file), join(folder, name, path))) {
        explain(why, "%s: %s; make that folder writable, and give it more space", folder,
                strerror(errno));
        return ERR_IO;
    }
    return OK;
}

static enum err open_bucket(struct delivery *v, struct explain *why)
{
    return v->bucket.s3 != NULL
               ? OK
               : s3_folder_open(field_text(v->order, "s3"), S3_SETTINGS_FILE, &v->bucket, why);
}

static enum err store_in_bucket(struct delivery *v, const char *name, FILE *file,
                                struct explain *why)
{
    TRY(open_bucket(v, why));
    return s3_upload(&v->bucket, name, file, note_file, why);
}

static size_t length_without_line_ends(const char *text)
{
    size_t n = strlen(text);

    while (n > 0 && (text[n - 1] == '\n' || text[n - 1] == '\r')) {
        n--;
    }
    return n;
}

/* BAK-19. Whoever sets the policy or controls the CAS need not have an account on this machine. */
static enum err check_consent(const char *command, struct explain *why)
{
    const size_t n = length_without_line_ends(command);
    char allowed[2 * CAS_BACKUP_TEXT_LEN], folder[PATH_MAX];
    const char *problem = "it has another command";

    if (slurp_into(AT_FDCWD, BACKUP_COMMAND_FILE, allowed, sizeof(allowed)) < 0) {
        problem = strerror(errno);
    } else if (length_without_line_ends(allowed) == n && strncmp(allowed, command, n) == 0) {
        return OK;
    }
    explain(why,
            "this machine has not agreed to run the policy's backup command; to agree, write the "
            "same command into %.200s/" BACKUP_COMMAND_FILE " (%s)",
            getcwd(folder, sizeof(folder)) != nullptr ? folder : ".", problem);
    return ERR_POLICY;
}

/* timeout(1) ends a command that hangs, with its children, so that later backups get their turn. */
static enum err run_command(struct delivery *v, const char *name, FILE *file, struct explain *why)
{
    const int64_t every_s = field_number(v->order, "every_s");
    char limit[24];
    const char *const argv[] = {
        "timeout", "-k", "10", limit, "/bin/sh", "-c", field_text(v->order, "command"), NULL};
    int status = 0;
    pid_t pid;

    TRY(check_consent(field_text(v->order, "command"), why));
    (void)snprintf(limit, sizeof(limit), "%" PRId64,
                   every_s < COMMAND_LEAST_S ? COMMAND_LEAST_S : every_s);
    pid = setenv("AVOCADO_BACKUP", name, 1) == 0
              ? spawn(&(struct spawn){.argv = argv, .input = fileno(file)})
              : -1;
    if (pid < 0 || waitpid(pid, &status, 0) != pid) {
        return fail_file("the policy's backup command", why);
    }
    explain(why, "the policy's backup command ended with status %d; its output is in the log",
            WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
    return status == 0 ? OK : ERR_IO;
}

static enum err store(struct delivery *v, enum destination d, const char *name, struct explain *why)
{
    static enum err (*const ways[DESTINATIONS])(struct delivery *v, const char *name, FILE *file,
                                                struct explain *why) = {
        store_in_folder, store_in_bucket, run_command};
    char path[PATH_MAX];
    FILE *file = find_file(v->order, name, path) ? fopen(path, "re") : NULL;
    enum err err;

    if (file == NULL) {
        return fail_file(path, why);
    }
    err = ways[d](v, name, file, why);
    (void)fclose(file);
    return err;
}

/* ---- retention (BAK-15) ---- */

struct retention {
    char newest[BACKUP_NAME_MAX], pattern[BACKUP_NAME_MAX];
    char last[BACKUP_NAME_MAX]; /* the last that reached every destination, or empty */
    uint64_t bytes;             /* of the newest */
};

static enum err remove_one(struct delivery *v, enum destination d, const char *name,
                           struct explain *why)
{
    char path[PATH_MAX];

    if (d == BUCKET) {
        return s3_call(&v->bucket, "DELETE", name, why);
    }
    return unlink(join(field_text(v->order, "folder"), name, path)) == 0 ? OK
                                                                         : fail_file(path, why);
}

/* The oldest go first, and a refusal does not end it, because some servers refuse locked objects.
 */
static enum err remove_old(struct delivery *v, enum destination d, const struct retention *r,
                           const struct backup_list *l, struct explain *why)
{
    const time_t now = field_number(v->order, "at");
    const char *larger;
    size_t at = 0, refusals = 0;
    enum err err = OK;

    while (at < l->n && strcmp(l->entry[at].name, r->newest) != 0) {
        at++;
    }
    if (at == l->n || l->entry[at].bytes != r->bytes) {
        explain(why, "%s is not listed with its %" PRIu64 " bytes", r->newest, r->bytes);
        return ERR_NOT_FOUND;
    }
    larger = backup_shrink_predecessor(l, at, now);
    if (larger != NULL) {
        (void)snprintf(v->before_shrink, BACKUP_NAME_MAX, "%s", larger);
    }
    at += field_unsigned(v->order, "keep");
    for (size_t i = l->n; i-- > at && refusals < REFUSALS_MAX && err != ERR_UNAVAILABLE;) {
        const char *name = l->entry[i].name;
        struct explain reason;

        if (strcmp(name, r->last) != 0 && !field_is(v->order, "verified", name) &&
            !backup_shrink_spares(l, i, now) && (err = remove_one(v, d, name, &reason)) != OK) {
            *why = reason;
            refusals++;
        }
    }
    return refusals == 0 ? OK : ERR_IO;
}

static void prune(struct delivery *v, enum destination d, const struct retention *r)
{
    struct backup_list l = {0};
    struct explain why;
    enum err err = d == FOLDER
                       ? backup_list_folder(field_text(v->order, "folder"), r->pattern, &l, &why)
                       : open_bucket(v, &why);

    if (err == OK && d == BUCKET) {
        err = s3_list(&v->bucket, r->pattern, false, &l, &why);
    }
    if (err != OK || remove_old(v, d, r, &l, &why) != OK) {
        node_log("warning", "the backup is stored, but older ones were not removed: %s", why.text);
    }
    backup_list_clear(&l);
}

/* ---- delivering ---- */

static void catch_up(const struct backup_outbox *o, struct delivery *v, enum destination d,
                     const char *newest, json_t *failures)
{
    json_t *queue = queue_of(o, d);
    struct explain why;

    while (json_array_size(queue) > 0) {
        if (store(v, d, name_at(queue, 0), &why) != OK) {
            if (strcmp(name_at(queue, 0), newest) == 0) {
                (void)json_object_set_new(failures, keys[d], json_string(why.text));
            } else {
                node_log("warning", "%s still lacks %s: %s", keys[d], name_at(queue, 0), why.text);
            }
            return;
        }
        (void)json_array_remove(queue, 0);
        save(o);
    }
}

static void remove_delivered(const struct backup_outbox *o)
{
    char pattern[BACKUP_NAME_MAX], path[PATH_MAX];
    struct backup_list l = {0};

    if (backup_list_folder(BACKUP_OUTBOX, backup_name("*", 0, pattern), &l, NULL) == OK) {
        for (size_t i = 0; i < l.n; i++) {
            const char *name = l.entry[i].name;

            if (!is_lacking(o, FOLDER, name) && !is_lacking(o, BUCKET, name) &&
                !is_lacking(o, COMMAND, name)) {
                (void)unlink(join(BACKUP_OUTBOX, name, path));
            }
        }
    }
    backup_list_clear(&l);
}

int64_t backup_outbox_deliver(struct backup_outbox *o, json_t *failures)
{
    const json_t *taken = json_object_get(o->state, "order");
    struct retention r = {.bytes = field_unsigned(o->state, "bytes")};
    struct delivery v = {.order = o->order, .before_shrink = o->before_shrink};
    const bool is_new = json_object_size(failures) == 0;

    (void)name_of(taken, "at", r.newest);
    (void)backup_name(field_text(taken, "series"), 0, r.pattern);
    for (enum destination d = 0; d < DESTINATIONS; d++) {
        catch_up(o, &v, d, r.newest, failures);
    }
    if (json_object_size(failures) != 0) {
        (void)name_of(o->order, "last", r.last);
    }
    for (enum destination d = 0; is_new && d < COMMAND; d++) {
        if (!field_is(o->order, keys[d], "") && !is_lacking(o, d, r.newest)) {
            prune(&v, d, &r);
        }
    }
    remove_delivered(o);
    s3_close(v.bucket.s3);
    return field_number(taken, "at");
}
