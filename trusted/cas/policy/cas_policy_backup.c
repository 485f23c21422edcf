// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/policy/cas_policy_backup.h"

#include "common/decimal.h"

enum { KEEP_DEFAULT = 7, KEEP_MAX = 10000, S3_LOCATION_LEN = 512 };

#define TEXT(key, flags)                                                                           \
    CYAML_FIELD_STRING_PTR(#key, CYAML_FLAG_POINTER | (flags), struct raw_backup, key, 0,          \
                           CYAML_UNLIMITED)

const cyaml_schema_field_t cas_backup_fields[] = {
    TEXT(folder, CYAML_FLAG_OPTIONAL), TEXT(command, CYAML_FLAG_OPTIONAL),
    TEXT(s3, CYAML_FLAG_OPTIONAL),     TEXT(every, 0),
    TEXT(keep, CYAML_FLAG_OPTIONAL),   CYAML_FIELD_END,
};

static enum err get_text(const struct schema *s, const char *key, const char *text,
                         char to[static CAS_BACKUP_TEXT_LEN + 1])
{
    if (text == NULL) {
        return OK;
    }
    if (text[0] == '\0' || strlen(text) > CAS_BACKUP_TEXT_LEN) {
        return schema_refuse(s, key, text, "1 to 1024 bytes");
    }
    memcpy(to, text, strlen(text) + 1);
    return OK;
}

bool cas_is_s3_location(const char *text)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-=/";
    const char *rest = strncmp(text, "s3://", strlen("s3://")) == 0 ? text + strlen("s3://") : "";

    return strcspn(rest, "/.") > 0 && strlen(rest) <= S3_LOCATION_LEN &&
           rest[strspn(rest, allowed)] == '\0' && strstr(rest, "//") == NULL &&
           strstr(rest, "/.") == NULL;
}

enum err cas_policy_get_backup(const struct schema *s, const struct raw_backup *raw,
                               struct cas_policy *to)
{
    struct cas_backup_rules *b = &to->backup;

    if (raw == NULL) {
        return OK;
    }
    if (raw->folder == NULL && raw->s3 == NULL && raw->command == NULL) {
        return schema_refuse(s, "backup", "no destination",
                             "one or more of folder, s3 and command");
    }
    if (raw->folder == NULL && raw->s3 == NULL && raw->keep != NULL) {
        return schema_refuse(s, "keep", raw->keep, "only with a folder or s3");
    }
    if (!cas_policy_read_time(raw->every, &b->every_s)) {
        return schema_refuse(s, "every", raw->every, "10s to 366d: a number and s, m, h or d");
    }
    if (!cas_policy_client(to, CAS_BACKUP_CLIENT, &(struct access){0})) {
        return schema_refuse(s, "clients", "no client " CAS_BACKUP_CLIENT,
                             "a list that has it: scheduled backups use that name");
    }
    TRY(get_text(s, "folder", raw->folder, b->folder));
    TRY(get_text(s, "command", raw->command, b->command));
    if (raw->s3 != NULL && !cas_is_s3_location(raw->s3)) {
        return schema_refuse(s, "s3", raw->s3, CAS_S3_LOCATION_RULE);
    }
    TRY(get_text(s, "s3", raw->s3, b->s3));
    b->keep = raw->folder == NULL && raw->s3 == NULL ? 0 : KEEP_DEFAULT;
    return schema_get_u32(s, &(struct schema_number){"keep", raw->keep, 1, KEEP_MAX, false},
                          &b->keep);
}

static bool read_interval(const char *text, uint32_t *ret_ms)
{
    size_t digits = strspn(text, "0123456789");
    bool in_seconds = strcmp(text + digits, "s") == 0;

    if (digits == 0 || digits > 4 ||
        (!in_seconds && strcmp(text + digits, "ms") != 0 && strcmp(text, "0") != 0)) {
        return false;
    }
    *ret_ms = (uint32_t)decimal_after(text, "") * (in_seconds ? 1000 : 1);
    return *ret_ms == 0 || (*ret_ms >= CAS_FLUSH_MIN_MS && *ret_ms <= CAS_FLUSH_MAX_MS);
}

static enum err get_switch(const struct schema *s, const char *key, const char *text, bool *ret)
{
    *ret = strcmp(text, "yes") == 0 || strcmp(text, "true") == 0;
    if (!*ret && strcmp(text, "no") != 0 && strcmp(text, "false") != 0) {
        return schema_refuse(s, key, text, "yes or no");
    }
    return OK;
}

/* The key may stay while durable mode is off, so that switching that does not change the rule. */
enum err cas_policy_get_downtime(const struct schema *s, const char *text, struct cas_policy *to)
{
    if (text == NULL) {
        to->counts_downtime = to->is_durable;
        return OK;
    }
    return get_switch(s, "expire_while_off", text, &to->counts_downtime);
}

enum err cas_policy_get_workers(const struct schema *s, const char *text, struct cas_policy *to)
{
    if (text == NULL) {
        return OK;
    }
    return get_switch(s, "choose_workers", text, &to->chooses_workers);
}

enum err cas_policy_get_durable(const struct schema *s, const char *durable, const char *interval,
                                struct cas_policy *to)
{
    if (durable == NULL) {
        return interval == NULL
                   ? OK
                   : schema_refuse(s, "flush_interval", interval, "only beside `durable`");
    }
    TRY(get_switch(s, "durable", durable, &to->is_durable));
    if (interval != NULL && !read_interval(interval, &to->flush_ms)) {
        return schema_refuse(s, "flush_interval", interval, "0, or 100ms to 1s");
    }
    return OK;
}
