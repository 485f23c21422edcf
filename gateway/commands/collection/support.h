// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_COLLECTION_SUPPORT_H
#define GATEWAY_COMMANDS_COLLECTION_SUPPORT_H

/* What the commands of hashes, sets and sorted sets share: keys, arguments and replies. A function
 * that returns false has replied with the error, and the handler just returns. */

#include "gateway/engine/pages/large.h"
#include "gateway/objects/elements.h"
#include "gateway/objects/types.h"
#include "gateway/pubsub/events.h"

/* The flags of commands that write: their keys, only their first, or a key named by an option. */
enum {
    CHANGES = COMMAND_READ | COMMAND_WRITE,
    STORES = CHANGES | COMMAND_KEEPS_OTHERS,
    MAY_STORE = CHANGES | COMMAND_KEEPS_FIRST | COMMAND_OPENS,
};

/* ---- keys, named by their index among the arguments ---- */

/* `rights` are checked here if the command's row does not declare the key. NULL: it has replied. */
struct cell *key_cell(struct call *c, size_t key, unsigned rights);
bool collection_of(struct call *c, struct cell *cell, enum avo_kind kind, struct collection *ret);
bool open_collection(struct call *c, size_t key, enum avo_kind kind, struct collection *ret);
/* Creates the collection if the key is missing. */
bool make_collection(struct call *c, size_t key, enum avo_kind kind, struct collection *ret);

static inline enum event_class event_class_of(enum avo_kind kind)
{
    return (enum event_class)data_types[kind].event_class;
}

/* Announces a change, and the end of the key if nothing is left. */
void notify_change(struct call *c, size_t key, const struct collection *s, const char *event);
/* Replaces the key, whatever it holds, and replies with the number of elements. */
void store_elements(struct call *c, size_t key, enum avo_kind kind, struct elements *list,
                    const char *event);

/* ---- arguments ---- */

/* Replies with "ERR " and the text. */
bool refuse(struct call *c, const char *text);
bool refuse_syntax(struct call *c);
bool read_at_least(struct call *c, struct bytes word, int64_t least, const char *error,
                   uint64_t *ret);
bool read_count(struct call *c, struct bytes word, uint64_t *ret);
/* `error` may be NULL. */
bool read_double(struct call *c, struct bytes word, const char *error, double *ret);

/* ---- replies ---- */

enum shape {
    NAMES,
    FLAT_PAIRS, /* names, each followed by its value or score */
    PAIRS,      /* the same in RESP2; an array for each pair in RESP3 */
    NESTED_PAIRS,
};

void reply_elements_head(struct call *c, uint64_t n, enum shape shape);
void reply_element(struct call *c, enum avo_kind kind, const struct element *e, enum shape shape);
/* The elements without a head. */
void reply_each(struct call *c, enum avo_kind kind, const struct elements *list, enum shape shape);
/* The same for a walk of any length. */
void reply_walk(struct call *c, struct collection_walk *w, enum shape shape);
/* All elements of a hash or set of any size, without a head. */
void reply_whole(struct call *c, const struct collection *s, bool has_names, bool has_values);

/* collection_expect for every `step`th argument, from the one behind the key on. */
void expect_arguments(const struct call *c, const struct collection *s, size_t step);

static inline struct elements no_elements(struct call *c)
{
    return (struct elements){.memory = &c->session->memory, .poll = call_poll, .context = c};
}

/* ---- commands that differ only in the kind ---- */

static inline enum avo_kind family_kind(const struct call *c)
{
    return c->row->family->kind;
}

command_handler cmd_count_elements, cmd_find_elements, cmd_remove_elements, cmd_scan_elements,
    cmd_random_elements;
/* Adds n different elements, or all, each with the same chance. */
void sample(struct call *c, const struct collection *s, uint64_t n, struct elements *list);

/* zsets.c: ZADD behind its parser. */
struct zadd_options {
    bool nx, xx, gt, lt, ch, incr;
};
void zadd_elements(struct call *c, const struct zadd_options *o, const struct elements *list);

#endif
