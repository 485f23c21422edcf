// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_policy_backup.h"

enum { KEEP_DEFAULT = 7, KEEP_MAX = 10000 };

#define TEXT(key, flags)                                                                           \
    CYAML_FIELD_STRING_PTR(#key, CYAML_FLAG_POINTER | (flags), struct raw_backup, key, 0,          \
                           CYAML_UNLIMITED)

const cyaml_schema_field_t cas_backup_fields[] = {
    TEXT(folder, CYAML_FLAG_OPTIONAL),
    TEXT(command, CYAML_FLAG_OPTIONAL),
    TEXT(every, 0),
    TEXT(keep, CYAML_FLAG_OPTIONAL),
    CYAML_FIELD_END,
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

RESULT cas_policy_get_backup(const struct schema *s, const struct raw_backup *raw,
                             struct cas_policy *to)
{
    struct cas_backup_rules *b = &to->backup;

    if (raw == NULL) {
        return OK;
    }
    if (raw->folder == NULL && raw->command == NULL) {
        return schema_refuse(s, "backup", "no destination", "folder, command or both");
    }
    if (raw->folder == NULL && raw->keep != NULL) {
        return schema_refuse(s, "keep", raw->keep, "only with a folder");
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
    to->level = to->level < LEVEL_0_2 ? LEVEL_0_2 : to->level;
    b->keep = raw->folder == NULL ? 0 : KEEP_DEFAULT;
    return schema_get_u32(s, &(struct schema_number){"keep", raw->keep, 1, KEEP_MAX, false},
                          &b->keep);
}
