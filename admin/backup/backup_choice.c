// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_choice.h"

#include "admin/backup/backup_scan.h"
#include "admin/backup/backup_shrink.h"
#include "admin/backup/s3_backups.h"
#include "admin/backup/scratch.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/wire/key_space.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    HEADER_MAX = 32 << 10,
    READ_IN_VAIN_MAX = 3, /* of one series; a wrong --ca must not download all of them */
};

/* The header and the first chunk, which has the time (BAK-2). */
constexpr uint64_t HEAD_MAX = HEADER_MAX + (65 << 10);
/* A machine whose clock is further behind that of the CAS does not accept its own certificate. */
constexpr uint64_t CLOCK_SKEW_MAX_MS = IDENTITY_BEFORE_S * 1000ULL;

_Static_assert(HEADER_MAX > 32 + WRAP_KEYS_MAX * (SHA256_LEN + 2 + WRAPPED_MAX), "BAK-1");

struct search {
    const struct cli *cli;
    const struct backup_source *source;
    struct backup_trust trust;
    struct bytes keys;
    char place[PATH_MAX], pattern[PATH_MAX];
    bool is_one_name;
    struct s3_folder bucket; /* s3 is NULL for a folder */
    struct backup_choice *choice;
    json_t *passed_over, *read_in_vain;
    /* Why the newest backup that the key opens is of no use, or else the newest of all. */
    enum err failure;
    struct explain reason;
    char oldest_later[BACKUP_NAME_MAX]; /* of those that were taken after the time of --to */
    /* Of the backup that was read last: whether it has any key, and the size of those wanted. */
    bool has_keys;
    uint64_t wanted_bytes;
};

/* Only a backup that is sealed for the key is fetched beyond its header, and up to the byte `until`
 * unless that is 0. */
static enum err fetch(const struct search *s, const struct backup_entry *e, uint64_t until,
                      FILE **ret, struct explain *why)
{
    struct s3_download d = {.file = scratch_open(), .until = HEADER_MAX};
    enum err err;

    if (d.file == NULL) {
        explain(why, "%s: %s; set TMPDIR to another folder", scratch_folder(), strerror(errno));
        return ERR_IO;
    }
    err = s3_fetch(&s->bucket, e, &d, why);
    if (err == OK && backup_is_sealed_for(d.file, s->keys)) {
        d.until = until;
        err = s3_fetch(&s->bucket, e, &d, why);
    }
    backup_progress_end();
    if (err != OK) {
        (void)fclose(d.file);
        return err;
    }
    (void)fseeko(d.file, 0, SEEK_SET);
    *ret = d.file;
    return OK;
}

/* Functions and the access log outlast a FLUSHALL, so they do not count. */
static void measure(struct search *s, const struct backup_record *r, uint64_t now_ms)
{
    const unsigned space = key_space_of(r->key);

    if ((space < KEY_SPACE_DATABASES || key_space_has_pages(space)) &&
        (r->expires_ms == 0 || r->expires_ms > now_ms)) {
        s->has_keys = true;
        if (key_space_has_prefix(r->key, s->source->prefix)) {
            s->wanted_bytes += r->key.n + r->value.n;
        }
    }
}

/* Damage and the signature show only at the end. */
static enum err read_through(struct search *s, struct explain *why)
{
    struct backup_progress progress = {.what = "reading"};
    struct backup_chain *chain = &s->choice->chain;
    struct backup_record r;
    uint64_t n = 0;
    const uint64_t now_ms = clock_wall_ms();
    enum err err;

    s->has_keys = false;
    s->wanted_bytes = 0;
    while ((err = backup_chain_next(chain, &r, why)) == OK && r.key.n != 0) {
        measure(s, &r, now_ms);
        backup_progress_show(&progress, ++n);
    }
    backup_progress_end();
    TRY(err);
    TRY(backup_origin_check(s->cli, chain, &s->trust, &(bool){false}, why));
    backup_chain_rewind(chain);
    return OK;
}

static bool is_hopeless(const struct search *s, const char *name)
{
    const json_t *other;
    size_t i, n = 0;

    json_array_foreach(s->read_in_vain, i, other)
    {
        n += backup_names_share_series(json_string_value(other), name);
    }
    return n >= READ_IN_VAIN_MAX && s->bucket.s3 != nullptr && !s->is_one_name;
}

static void pass_over(struct search *s, const char *name, const char *path, enum err err,
                      const char *reason)
{
    json_t *item = json_object();

    if (strncmp(reason, path, strlen(path)) == 0) {
        reason += strlen(path) + strspn(reason + strlen(path), ": ");
    }
    cli_json_bytes(item, "backup", name, strlen(name));
    (void)json_object_set_new(item, "reason", json_stringn(reason, strcspn(reason, ";")));
    (void)json_object_set_new(
        item, "status",
        json_string(avo_status_name(err == ERR_AUTH ? AVO_REFUSED : AVO_INTEGRITY)));
    (void)json_array_append_new(s->passed_over, item);
}

/* The time of an open backup that --to is compared with. */
static uint64_t time_of(const struct backup_time *to, const struct backup_chain *chain)
{
    const uint64_t named_ms = backup_time_in_name(basename(chain->link[0].path));

    return to->form == BACKUP_TIME_OF_CAS && named_ms != 0 ? named_ms
                                                           : chain->link[0].reader.head.at_ms;
}

/* A rewind would take a key that the backup has left out for one that was created later. Otherwise
 * the user may name such a backup, but the search does not choose it. */
static enum err check_prefix(const struct backup_source *source, const struct backup_chain *chain,
                             bool is_chosen, struct explain *why)
{
    const struct backup_head *h = &chain->link[0].reader.head;

    if ((is_chosen || source->to.form != BACKUP_TIME_NONE) && h->prefix_len > 0 &&
        (h->prefix_len > source->prefix.n ||
         memcmp(h->prefix, source->prefix.p, h->prefix_len) != 0)) {
        explain(why,
                "%.200s has only the keys that begin with '%.*s'; use another backup or prefix",
                chain->link[0].path, h->prefix_len, h->prefix);
        return ERR_USAGE;
    }
    return OK;
}

static enum err skip_later(struct search *s, const struct backup_entry *e)
{
    (void)snprintf(s->oldest_later, sizeof(s->oldest_later), "%s", e->name);
    return ERR_NOT_FOUND;
}

/* NOT_FOUND: the backup is passed over. Other errors say nothing about the backup, so an older
 * one is not taken in its place. */
static enum err try_entry(struct search *s, const struct backup_entry *e, struct explain *why)
{
    struct backup_chain *chain = &s->choice->chain;
    char path[2 * PATH_MAX];
    FILE *file = NULL;
    bool opens;
    enum err err;

    (void)snprintf(path, sizeof(path), "%s/%s", s->place, e->name);
    if (backup_time_excludes(&s->source->to, e->at_ms)) {
        return skip_later(s, e);
    }
    if (is_hopeless(s, e->name)) {
        pass_over(s, e->name, path, s->failure,
                  "not read, because newer ones of its series have failed");
        return ERR_NOT_FOUND;
    }
    err = s->bucket.s3 == NULL ? OK : fetch(s, e, 0, &file, why);
    if (err == ERR_NOT_FOUND && s->failure == OK) { /* What is gone is not passed over. */
        s->failure = err;
        s->reason = *why;
    }
    TRY(err);
    err = backup_chain_open_with(s->keys, path, file, chain, why);
    if (err == OK && backup_time_excludes(&s->source->to, time_of(&s->source->to, chain))) {
        backup_chain_close(chain);
        return skip_later(s, e);
    }
    if (err == OK) {
        err = check_prefix(s->source, chain, !s->is_one_name, why);
    }
    opens = err == OK || err == ERR_INTEGRITY;
    err = err == OK ? read_through(s, why) : err;
    if (err == OK) {
        return OK;
    }
    backup_chain_close(chain);
    if (err == ERR_UNAVAILABLE) {
        return err;
    }
    if (s->failure == OK || (opens && json_array_size(s->read_in_vain) == 0)) {
        s->failure = err;
        s->reason = *why;
    }
    if (opens) {
        (void)json_array_append_new(s->read_in_vain, json_string_nocheck(e->name));
    }
    pass_over(s, e->name, path, err, why->text);
    return ERR_NOT_FOUND;
}

/* ---- the newest backup may be from after a mistaken deletion, or a loss (BAK-22) ---- */

/* Returns the index of a far larger backup from shortly before the chosen one, or l->n. */
static size_t find_before_shrink(const struct backup_list *l, size_t chosen)
{
    struct backup_list own = {0};
    struct explain unused;
    const char *name;
    size_t found = chosen;

    for (size_t i = chosen; i < l->n; i++) {
        if (backup_names_share_cluster(l->entry[i].name, l->entry[chosen].name)) {
            (void)backup_list_add(&own, l->entry[i].name, "", l->entry[i].bytes, &unused);
        }
    }
    name = backup_shrink_predecessor(&own, 0, time(nullptr));
    while (found < l->n && (name == nullptr || strcmp(l->entry[found].name, name) != 0)) {
        found++;
    }
    backup_list_clear(&own);
    return found;
}

/* Sets *ret_bytes to 0 for a backup that cannot be used. */
static enum err measure_entry(const struct search *s, const struct backup_entry *e,
                              uint64_t *ret_bytes, bool *ret_has_keys, struct explain *why)
{
    struct backup_choice choice = {0};
    struct search other = *s;
    enum err err;

    other.choice = &choice;
    other.passed_over = json_array();
    err = try_entry(&other, e, why);
    *ret_bytes = err == OK ? other.wanted_bytes : 0;
    *ret_has_keys = err == OK && other.has_keys;
    json_decref(other.passed_over);
    backup_choice_close(&choice);
    return err == ERR_NOT_FOUND ? OK : err;
}

/* Older backups are read only if the chosen one has shrunk, or has none of the wanted keys. If
 * several with other keys lack those too, the prefix is misspelt or new. Sets *ret to l->n if no
 * backup is fuller. */
static enum err find_fuller(const struct search *s, const struct backup_list *l, size_t chosen,
                            size_t *ret, struct explain *why)
{
    const size_t before_shrink = find_before_shrink(l, chosen);
    size_t in_vain_n = 0;

    for (*ret = chosen + 1; *ret < l->n; ++*ret) {
        const struct backup_entry *e = &l->entry[*ret];
        bool has_keys = false;
        uint64_t bytes = 0;

        /* It may be that of the lost cluster, for which the user has given no --key or --ca. */
        if (!s->has_keys && s->source->prefix.n == 0 && e->bytes > 2 * l->entry[chosen].bytes) {
            break;
        }
        if (*ret == before_shrink || (s->wanted_bytes == 0 && in_vain_n < READ_IN_VAIN_MAX)) {
            TRY(measure_entry(s, e, &bytes, &has_keys, why));
        }
        if (bytes > 2 * s->wanted_bytes) {
            break;
        }
        in_vain_n += has_keys;
    }
    return OK;
}

/* A user who gives a name or a time has made the choice. */
static enum err refuse_if_emptied(const struct search *s, const struct backup_list *l,
                                  size_t chosen, struct explain *why)
{
    const enum backup_time_form form = s->source->to.form;
    size_t fuller;

    if (s->trust.use != BACKUP_RESTORE || s->is_one_name ||
        (form != BACKUP_TIME_NONE && form != BACKUP_TIME_NOW)) {
        return OK;
    }
    TRY(find_fuller(s, l, chosen, &fuller, why));
    if (fuller == l->n) {
        return OK;
    }
    explain(why,
            "the newest backup, %.80s, has %s than %.80s, as after a mistaken deletion or a loss; "
            "name the one that you mean, such as %.150s/%.80s",
            l->entry[chosen].name,
            s->source->prefix.n == 0 ? "far less data" : "far less of the prefix",
            l->entry[fuller].name, s->place, l->entry[fuller].name);
    return ERR_USAGE;
}

/* A damaged backup is lost, but one that is refused may only need the key or CA of its time. */
static enum err refuse_if_outdated(const struct search *s, struct explain *why)
{
    const json_t *newer = backup_choice_find_refused(s->choice);

    if (s->trust.use != BACKUP_RESTORE || s->is_one_name || newer == nullptr) {
        return OK;
    }
    explain(why,
            "the newer backup %.80s cannot be used (%.100s); after a rotation give the present "
            "--key and --ca, or else name the older %.100s/%.80s",
            field_text(newer, "backup"), field_text(newer, "reason"), s->place,
            field_text(s->choice->report, "backup"));
    return ERR_AUTH;
}

/* ---- the search ---- */

static void note_choice(const struct search *s, const struct backup_list *l, size_t chosen)
{
    const struct backup_entry *e = &l->entry[chosen];
    const size_t larger = find_before_shrink(l, chosen);
    json_t *report = json_pack("{s:O}", "passed_over", s->passed_over);

    cli_json_bytes(report, "backup", e->name, strlen(e->name));
    if (e->version[0] != '\0') {
        (void)json_object_set_new(report, "hidden_version", json_string(e->version));
    }
    s->choice->report = report;
    /* The user has chosen the time, and names may be any. */
    if (s->source->to.form != BACKUP_TIME_NONE) {
        return;
    }
    if (larger < l->n) {
        cli_json_bytes(report, "before_shrink", l->entry[larger].name,
                       strlen(l->entry[larger].name));
    }
    for (const struct backup_entry *older = e; older < l->entry + l->n; older++) {
        if (!backup_names_share_series(older->name, e->name)) {
            cli_json_bytes(report, "earlier_series", older->name, strlen(older->name));
            break;
        }
    }
}

static int compare_times(const void *a, const void *b)
{
    const struct backup_entry *x = a, *y = b;

    if (x->at_ms != y->at_ms) {
        return x->at_ms > y->at_ms ? -1 : 1;
    }
    return (x->place > y->place) - (x->place < y->place);
}

/* Reading costs requests in a bucket, so there the name is believed unless it could mislead. */
static bool needs_time_inside(const struct search *s, const struct backup_entry *e)
{
    const struct backup_time *to = &s->source->to;

    if (to->form == BACKUP_TIME_OF_CAS && e->at_ms != 0) {
        return false;
    }
    if (s->bucket.s3 == nullptr || s->is_one_name || to->form == BACKUP_TIME_PRECISE) {
        return true;
    }
    return to->form == BACKUP_TIME_ROUGH && e->at_ms <= to->until_ms + CLOCK_SKEW_MAX_MS &&
           to->until_ms <= e->at_ms + CLOCK_SKEW_MAX_MS;
}

/* A backup that does not open keeps the time of its name, or gets that of its file, so that it is
 * reported as passed over. */
static enum err read_time_inside(const struct search *s, struct backup_entry *e,
                                 struct explain *why)
{
    struct backup_chain *chain = &s->choice->chain;
    char path[2 * PATH_MAX];
    struct explain unused;
    FILE *file = nullptr;
    struct stat st;
    const enum err err = s->bucket.s3 == nullptr ? OK : fetch(s, e, HEAD_MAX, &file, why);

    if (err != OK) {
        return err == ERR_NOT_FOUND ? OK : err;
    }
    (void)snprintf(path, sizeof(path), "%s/%s", s->place, e->name);
    /* The time is read first, so it does not matter if the first record is cut off. */
    (void)backup_chain_open_with(s->keys, path, file, chain, &unused);
    if (chain->link[0].reader.head.at_ms != 0) {
        e->at_ms = chain->link[0].reader.head.at_ms;
    } else if (e->at_ms == 0 && stat(path, &st) == 0) {
        e->at_ms = (uint64_t)st.st_mtime * 1000;
    }
    backup_chain_close(chain);
    return OK;
}

static enum err sort_by_time(const struct search *s, struct backup_list *l, struct explain *why)
{
    for (size_t i = 0; i < l->n; i++) {
        if (needs_time_inside(s, &l->entry[i])) {
            TRY(read_time_inside(s, &l->entry[i], why));
        } else if (s->source->to.form == BACKUP_TIME_OF_CAS &&
                   l->entry[i].at_ms / 1000 == s->source->to.until_ms / 1000) {
            /* It goes before a backup that was taken by hand in the same second. */
            l->entry[i].at_ms = s->source->to.until_ms;
        }
    }
    if (l->n > 1) {
        qsort(l->entry, l->n, sizeof(*l->entry), compare_times);
    }
    return OK;
}

static enum err try_listed(struct search *s, bool hidden, struct explain *why)
{
    const bool has_time = s->source->to.form != BACKUP_TIME_NONE;
    struct backup_list l = {0};
    enum err err;

    if (s->bucket.s3 == NULL) {
        err = backup_list_folder(s->place, has_time ? "*.backup" : s->pattern, &l, why);
    } else if (s->is_one_name && !hidden) { /* This needs no right to list. */
        err = backup_list_add(&l, s->pattern, "", 0, why);
    } else {
        err = s3_list(&s->bucket, s->pattern, hidden, &l, why);
    }
    if (err == OK && has_time) {
        err = sort_by_time(s, &l, why);
    }
    /* Not every server has versions, and not every user may list them. */
    err = err == OK || (hidden && err != ERR_UNAVAILABLE) ? ERR_NOT_FOUND : err;
    for (size_t i = 0; err == ERR_NOT_FOUND && i < l.n; i++) {
        if ((err = try_entry(s, &l.entry[i], why)) == OK) {
            note_choice(s, &l, i);
            err = refuse_if_outdated(s, why);
            err = err == OK ? refuse_if_emptied(s, &l, i, why) : err;
        }
    }
    backup_list_clear(&l);
    return err;
}

static enum err search(struct search *s, struct explain *why)
{
    enum err err = try_listed(s, false, why);
    const size_t passed_n = json_array_size(s->passed_over);

    if (err == ERR_NOT_FOUND && s->bucket.s3 != NULL) {
        err = try_listed(s, true, why);
    }
    if (err != ERR_NOT_FOUND) {
        return err;
    }
    if (s->failure == OK && s->oldest_later[0] != '\0') {
        char when[BACKUP_TIME_TEXT];

        explain(why, "%.200s has no backup from %s or earlier; its oldest is %s", s->source->path,
                backup_time_format(s->source->to.until_ms, when), s->oldest_later);
        return ERR_NOT_FOUND;
    }
    if (s->failure == OK) {
        explain(why, "%.300s has no scheduled backup; check the location, or name a file",
                s->source->path);
        return ERR_NOT_FOUND;
    }
    if (passed_n > 1) {
        explain(why, "none of the %zu backups can be used: %s", passed_n, s->reason.text);
    } else {
        *why = s->reason;
    }
    return s->failure;
}

static enum err open_place(struct search *s, struct explain *why)
{
    const char *path = s->source->path;
    char settings[PATH_MAX];
    size_t n = strlen(path);

    s->is_one_name = fnmatch("s3://*/*.backup", path, 0) == 0;
    (void)backup_name("*", 0, s->pattern);
    if (s->is_one_name) {
        n = (size_t)(strrchr(path, '/') - path);
        (void)snprintf(s->pattern, sizeof(s->pattern), "%s", path + n + 1);
    } else if (n > 1 && path[n - 1] == '/') {
        n--;
    }
    (void)snprintf(s->place, sizeof(s->place), "%.*s", (int)n, path);
    if (!s->is_one_name && s->trust.use == BACKUP_INSPECT) {
        s->trust.use = BACKUP_CHOOSE;
    }
    if (!s->is_one_name && s->trust.allows_any_signer && s->trust.ca == nullptr) {
        explain(why,
                "--any-signer would take whatever anybody has put into %.300s; name one backup, "
                "or add --ca",
                path);
        return ERR_USAGE;
    }
    if (!s3_is_location(path)) {
        return OK;
    }
    TRY(s3_folder_open(path, backup_beside_profile(s->cli, S3_SETTINGS_FILE, settings), &s->bucket,
                       why));
    if (s->is_one_name) {
        s->bucket.prefix[strlen(s->bucket.prefix) - strlen(s->pattern) - 1] = '\0';
    }
    return OK;
}

static enum err open_named(const struct cli *c, const struct backup_source *source,
                           struct backup_chain *ret, struct explain *why)
{
    char when[BACKUP_TIME_TEXT];

    TRY(backup_chain_open(c, source->path, source->key, ret, why));
    if (backup_time_excludes(&source->to, time_of(&source->to, ret))) {
        explain(why,
                "%.300s was taken at %s, after the time of --to; name an older backup or its "
                "folder, or give --to now",
                source->path, backup_time_format(time_of(&source->to, ret), when));
        return ERR_USAGE;
    }
    return check_prefix(source, ret, false, why);
}

static enum err choose(const struct cli *c, const struct backup_source *source,
                       struct backup_choice *ret, struct explain *why)
{
    struct search s = {.cli = c, .source = source, .trust = source->trust, .choice = ret};
    struct mbytes keys = {0};
    struct stat st;
    enum err err;

    if (!s3_is_location(source->path) && (stat(source->path, &st) != 0 || !S_ISDIR(st.st_mode))) {
        return open_named(c, source, &ret->chain, why);
    }
    s.passed_over = json_array();
    s.read_in_vain = json_array();
    err = backup_keys_read(c, source->key, &keys, why);
    s.keys = (struct bytes){keys.p, keys.n};
    err = err == OK ? backup_trust_check(&s.trust, why) : err;
    err = err == OK ? open_place(&s, why) : err;
    err = err == OK ? search(&s, why) : err;
    s3_close(s.bucket.s3);
    backup_keys_free(keys);
    json_decref(s.passed_over);
    json_decref(s.read_in_vain);
    return err;
}

enum err backup_choose(const struct cli *c, const struct backup_source *source,
                       struct backup_choice *ret, struct explain *why)
{
    const size_t n = strlen(source->path);
    struct backup_source named = *source;
    char path[2 * PATH_MAX];

    memset(ret, 0, sizeof(*ret));
    if (source->to.form == BACKUP_TIME_FILE &&
        strcmp(basename(source->path), source->to.text) != 0) {
        (void)snprintf(path, sizeof(path), "%s%s%s", source->path,
                       n > 0 && source->path[n - 1] == '/' ? "" : "/", source->to.text);
        named.path = path;
    }
    return choose(c, &named, ret, why);
}

const char *backup_choice_selector(const struct backup_choice *b, char to[static BACKUP_TIME_TEXT])
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-+:";
    const char *name = basename(b->chain.link[0].path);

    if (fnmatch("[!-]*.backup", name, 0) == 0 && name[strspn(name, plain)] == '\0') {
        return name;
    }
    return backup_time_format(b->chain.link[0].reader.head.at_ms, to);
}

void backup_choice_close(struct backup_choice *b)
{
    backup_chain_close(&b->chain);
    json_decref(b->report);
    b->report = NULL;
}
