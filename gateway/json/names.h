// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_JSON_NAMES_H
#define GATEWAY_JSON_NAMES_H

/* A hash table for the names of one object. Its hash has no secret, but collisions count as work,
 * so chosen names cost no more than a costly path may. Pure. */

#include "gateway/json/work.h"

struct json_name {
    bool is_used;
    struct bytes name;
    union { /* for the caller; zero at first */
        struct bytes text;
        void *pointer;
    };
};

struct json_names {
    struct memory *memory;
    struct work *work;
    struct json_name *slots;
    size_t slots_n;
};

/* Makes a table for up to n names. Returns false if the memory has failed. */
bool json_names_init(struct json_names *t, struct memory *memory, struct work *work, size_t n);
void json_names_fini(struct json_names *t);
/* Returns nullptr if the name is absent. */
struct json_name *json_names_find(const struct json_names *t, struct bytes name);
/* Adds the name unless it is there. Its bytes must outlast the table. */
struct json_name *json_names_add(const struct json_names *t, struct bytes name);

#endif
