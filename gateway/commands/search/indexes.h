// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_SEARCH_INDEXES_H
#define GATEWAY_COMMANDS_SEARCH_INDEXES_H

/*
 * What the files of the FT commands share: docs/internals/protocol/search.md. Each user has a
 * catalog, which mirrors the definitions that it may read, and a copy of each index that it
 * searches. All commands are steps, and wait on their fibers. A function that returns false has
 * replied, or the batch has failed.
 */

#include "gateway/commands/search/definition.h"
#include "gateway/commands/search/mirror.h"
#include "gateway/search/search.h"

/* One for each different definition, whichever names it has. */
struct index {
    LIST_ENTRY(index) link;
    struct schema *schema;
    struct copy_of_index *copy; /* or NULL */
    size_t names_n;             /* in the catalog */
    size_t references;          /* by commands and cursors */
    size_t value_len;
    uint8_t value[] __attribute__((counted_by(value_len)));
};

struct copy_of_index {
    struct mirror mirror; /* first */
    struct memory memory;
    struct rows *rows;
    size_t commands_n;
    uint64_t used_ms;
    size_t unfit_n;
    const char *last_unfit_reason;
    bool is_dropped; /* It is being freed, in slices. */
};

struct user_indexes {
    struct mirror catalog; /* first */
    struct memory memory;  /* of the catalog and the schemas */
    LIST_HEAD(, index) indexes;
    uint64_t due_ms; /* of the next look for what is unused */
    struct memory cursor_memory;
    LIST_HEAD(, search_cursor) cursors;
    size_t cursors_n;
};

/* An index that a command has found by its name or an alias. */
struct open_index {
    struct index *index; /* NULL: its stored definition is malformed */
    bool exists, holds_copy;
    uint64_t pass;    /* of the copy's mirror; 0: none was demanded yet */
    struct bytes key; /* of the definition, in `room` */
    uint8_t room[DEFINITION_KEY_MAX];
};

/* ---- catalog.c ---- */

/* SRCH-3: brings the catalog up to date, and looks the name up. With `wants_copy`, the copy of the
 * index that had this name so far is refreshed in the same round trip. Call index_close in any
 * case. */
bool index_open(struct call *c, struct bytes name, bool wants_copy, struct open_index *ret);
/* For a command that needs the schema. Clients compare the error for a missing index, which differs
 * from command to command. NULL stands for that of FT.SEARCH. */
bool index_is_usable(struct call *c, const struct open_index *o, const char *missing);
void index_close(struct call *c, struct open_index *o);
/* SRCH-2: the first asks for some prefix, and the second for all of the index. */
bool user_may_search(const struct user *u);
bool index_allows(const struct index *index, const struct session *s, unsigned rights);
/* Walks the names that the session sees in the catalog as it is, from NULL on. */
const struct mirror_entry *catalog_next_visible(const struct session *s,
                                                const struct mirror_entry *after);
/* The index of such an entry, or NULL. */
struct index *catalog_index_of(const struct mirror_entry *entry);
/* The name of the index for which it is an alias; empty if it is none. */
struct bytes catalog_target_of(const struct mirror_entry *entry);
struct search_limits search_limits_of(const struct engine *e);
/* Frees what has not been used for a while. */
void indexes_tick(struct engine *e);
void indexes_end_user(struct engine *e, struct user *u);
/* Makes indexes_tick look at this user no later than that. */
void indexes_wake_at(struct user_indexes *all, uint64_t ms);

/* ---- copies.c ---- */

/* What the copies of all users may take together. */
static inline size_t copies_memory_max(const struct engine *e)
{
    return e->memory_max / 2;
}

/* Keeps an existing copy, and demands its refresh. */
void copy_hold(struct open_index *o);
/* SRCH-4: makes the copy if there is none, and waits until it is current. */
bool copy_refresh(struct call *c, struct open_index *o);
void copy_release(struct user_indexes *all, struct open_index *o);
void copy_refuse_memory(struct call *c, struct copy_of_index *copy);
/* Frees a slice of a copy that has been idle for long enough. Returns when to call it again. */
uint64_t copy_tick(struct index *index);
void copy_free(struct index *index); /* at once; it may have none */

/* ---- cursors.c ---- */

/* Replies with the first records of a result in `cursor_memory`, and keeps or frees that. */
void cursor_begin(struct call *c, struct index *index, struct search_result *result,
                  struct search_cursor_options options);
/* Frees those that have been idle for too long by this time. Returns when to call it again. */
uint64_t cursors_expire(struct user_indexes *all, uint64_t now_ms);
command_handler cmd_ft_cursor_read, cmd_ft_cursor_del;

/* ---- searches.c and index_changes.c ---- */

command_handler cmd_ft_search, cmd_ft_info, cmd_ft_list;
command_handler cmd_ft_create, cmd_ft_alter, cmd_ft_dropindex, cmd_ft_aliasadd, cmd_ft_aliasdel;

#endif
