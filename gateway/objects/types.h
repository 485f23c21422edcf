// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_OBJECTS_TYPES_H
#define GATEWAY_OBJECTS_TYPES_H

/*
 * One row for each kind of value. TYPE, OBJECT, DUMP, RESTORE, keyspace events, the check of an
 * opened root, the importer, exports and `avocado get` work from it, so a type that consists of
 * elements needs no code in any of them. Only streams, which have groups beside their entries, and
 * JSON documents have their own there. Pure.
 */

#include "gateway/objects/collection_layout.h"
#include "gateway/objects/long_key.h"

/* What an element has beside its name. */
enum element_extra { EXTRA_NONE, EXTRA_VALUE, EXTRA_SCORE };

struct data_type {
    const char *name;                      /* as TYPE says it */
    const char *stored_name;               /* in exports, and in the output of `avocado` */
    const char *element_label;             /* the JSON key of an element's name in `avocado get` */
    const char *encoding, *paged_encoding; /* the nearest of Redis, without and with pages */
    enum element_extra extra;
    char event_class;  /* its letter in notify-keyspace-events */
    uint8_t rdb_type;  /* the encoding that DUMP writes (enum rdb_type) */
    bool is_sequence;  /* The order of its elements is data, and they may repeat. */
    bool may_be_empty; /* Otherwise the key goes with its last element. */
    /* These are NULL unless it is an object of elements. False: there is none at that rank. */
    bool (*element_at)(const struct collection *s, uint64_t rank, struct element *ret);
    bool (*add)(const struct collection *s, const struct element *e); /* True: it is new. */
};

enum { DATA_TYPES = KIND_ALIASED + 1 };

/* By kind. A kind from the network or a file has been checked by its decoder. */
extern const struct data_type data_types[DATA_TYPES];

static inline bool kind_is_string(enum avo_kind kind)
{
    return kind == AVO_STRING || kind == AVO_LARGE_STRING;
}

#endif
