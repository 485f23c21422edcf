// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_SIM_RESTORE_WORLD_H
#define TESTS_SIM_RESTORE_WORLD_H

/*
 * A simulated cluster of five nodes, four groups and two shards, with a gateway and two processes
 * that run the tools of admin/objects. A Redis client keeps rotating and reading some lists with
 * tiny pages. Every read must find a list absent, or with all of its elements in their order.
 */

#include "admin/objects/tool_client.h"
#include "sim/gateway/sim_client.h"
#include "sim/zones/trips.h"

enum { WORLD_LISTS = 6, WORLD_STRINGS = 8, WORLD_LEASE_MS = 400 };

/* Each list has had this element. */
#define WORLD_REMOVED_ELEMENT "removed-element"

struct tool_process {
    struct sim_client_system system; /* It comes first, so that it leads back here. */
    struct restore_world *world;
    struct tool_client tool;
    uint8_t end;
    /* The process stands still while this runs, once, at the first wait after that time. */
    void (*interruption)(struct restore_world *w);
    uint64_t interrupt_at_ns;
};

struct restore_world {
    struct trips *trips;
    struct run *run;
    struct prng prng;
    struct proxy *gateway;
    struct tool_process restorer, checker;
    bool has_load, is_reading, awaits_reply;
    uint32_t list;         /* of the command in flight */
    uint32_t whole_n;      /* reads that have found a whole list */
    const char *violation; /* the first one */
};

/* Returns with the lists and strings written, and without load. */
void world_open_lists(struct restore_world *w, uint64_t seed, bool is_durable, unsigned plants);
void world_close_lists(struct restore_world *w);
void world_require(struct restore_world *w, bool holds, const char *violation);

/* Makes the following calls of libavocado those of this process. */
struct tool_client *world_enter(struct tool_process *p);
/* Appends all records of a snapshot to an empty spool. */
void world_snapshot(struct tool_process *p, struct record_spool *to);
/* The same with a single attempt. False: it has failed. */
bool world_try_snapshot(struct tool_process *p, struct record_spool *to);

void world_pass(struct restore_world *w, uint64_t ms);
void world_set_load(struct restore_world *w, bool has_load);
/* These three need the load to be off. The last returns how many lists are whole. */
void world_write_large_list(struct restore_world *w, uint32_t elements_n);
void world_flush_all(struct restore_world *w);
uint32_t world_read_lists(struct restore_world *w);

/* These return once the cluster is healthy again. */
void world_cut_power(struct restore_world *w);
void world_lose_groups(struct restore_world *w);

#endif
