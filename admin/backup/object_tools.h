// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_OBJECT_TOOLS_H
#define ADMIN_BACKUP_OBJECT_TOOLS_H

/* Connects admin/objects with this process: its temporary files, snapshots and messages. */

#include "admin/backup/backup_file.h"
#include "admin/objects/object_check.h"

#include <jansson.h>

/* `timeout_ms` is that of one operation; 0: the default. */
struct tool_client tool_client_of(struct avo_client *client, uint64_t timeout_ms);
/* The word of --prefix, which may be NULL, into a head. USAGE */
enum err backup_read_prefix(const char *word, bool is_hex, struct backup_head *to,
                            struct explain *why);

/* The key as its user knows it, escaped and perhaps shortened: 'cart' in database 1. */
struct key_label {
    char text[448];
};
struct key_label key_label_of(const struct stored_record *r);
/* The same in full, as "key" and "db". */
json_t *key_json_of(const struct stored_record *r);

/* The broken objects that a command has met. All zero is an empty list. */
struct broken_list {
    uint64_t n;
    json_t *keys;
};

/* A broken_object_fn. It names the object on standard error at once. */
void broken_list_add(void *list, const struct stored_record *root);
/* Sets "broken" to an array with the "key" and "db" of each. */
void broken_list_to_json(const struct broken_list *l, json_t *to);
void broken_list_clear(struct broken_list *l);

/* A check that shows its progress on a terminal, and adds to this list. */
struct object_check object_check_for(struct broken_list *l);
/* Reads a snapshot of the keys with this prefix into the check, and verifies it. */
enum avo_status object_check_cluster(struct object_check *c, struct tool_client *t,
                                     struct bytes prefix);

#endif
