// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_RESTORE_REWIND_H
#define CLI_RESTORE_REWIND_H

/*
 * What `avocado restore --to` adds to a restore (BAK-18). It compares the keys of a prefix with a
 * backup, shows what will change, and removes the keys that the backup lacks. The restore then
 * writes the backup's keys.
 */

#include "admin/backup/object_tools.h"
#include "admin/cli.h"

enum rewind_change {
    REWIND_CREATE,
    REWIND_REVERT,
    REWIND_REMOVE,
    REWIND_UNCHANGED,
    REWIND_CHANGES
};
enum { REWIND_EXAMPLES = 5 };

struct rewind {
    /* Set by the caller. */
    struct tool_client tool;
    struct bytes prefix;
    /* Returns the backup's next record of the prefix that has not expired, or NOT_FOUND. */
    enum err (*next)(void *from, struct backup_record *ret, struct explain *why);
    void *from;
    /* The plan for a full store (BAK-23): it removes the keys that differ from the backup, and no
     * others, and lists what has to be written afterwards. */
    bool frees_memory;

    uint64_t keys_n[REWIND_CHANGES];
    json_t *examples; /* of each change, as objects with "change", "key", "db" and "label" */
    struct record_spool to_remove, to_write;
    struct record_spool undecided; /* Records that need pages to be compared, and all pages. */
};

/* Reads the backup to its end, and writes nothing. */
enum err rewind_plan(struct rewind *w, struct explain *why);
/* Adds the plan to `object` with --json, and prints it otherwise. */
void rewind_describe(const struct rewind *w, json_t *object);
/* Asks the user if there is a terminal. */
bool rewind_is_confirmed(const struct cli *c);
enum err rewind_remove_keys(struct rewind *w, struct explain *why);
/* With frees_memory: whether this record of the backup has to be written. */
bool rewind_lacks(struct rewind *w, const struct backup_record *b);
void rewind_close(struct rewind *w);

#endif
