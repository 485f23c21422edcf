// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_DISKS_H
#define TRUSTED_CAS_CAS_DISKS_H

/* What the CAS knows of the disks of durable members. DUR-6, DUR-7, DUR-9 */

#include "trusted/crypto/key.h"
#include "trusted/register/register.h"

#include <jansson.h>

struct cas_disk {
    uint32_t node, incarnation; /* whose memory it holds, or who is to load it */
    uint64_t mark;              /* the greatest that it is known to have reached */
    uint32_t flush_ms;          /* of the policy when its process joined */
    bool is_inherited;
    struct secret key;
    bool is_refused, has_asked; /* not stored */
};

struct cas_disks {
    uint32_t n;
    struct cas_disk disk[CLUSTER_MAX];
    struct secret marks_key;
    /* Not stored; times are clock.steady_s. */
    bool is_changed;
    uint64_t store_at_s, wait_until_s;
};

struct cas;
struct cas_turn;
struct cas_batch;

bool cas_disks_read(struct cas_disks *d, const json_t *row);

/* Before the register advances: lets lost voters return in `next` if their groups need them. */
void cas_disks_return(struct cas_turn *t, struct config_register *next, struct cas_batch *b);
/* False while a loss may be the beginning of a power cut. */
bool cas_disks_may_advance(struct cas *c, const struct config_register *next);
/* Adds the row if it is due, or if the batch is committed anyway. */
void cas_disks_put(struct cas *c, const struct config_register *next, struct cas_batch *b);

/* The three steps of a join. False: it has to wait, and the answer is given. */
bool cas_disks_admit(struct cas_turn *t, const struct cluster_member *m);
void cas_disks_create(struct cas *c, const struct cluster_member *m, struct cas_batch *b);
void cas_disks_grant(struct cas *c, uint32_t incarnation, json_t *to);

/* A member's report, and the answer to it. */
void cas_disks_hear(struct cas_turn *t, struct config_register *next, struct cas_batch *b);
void cas_disks_add_marks(const struct cas *c, json_t *to);

/* For accept-loss: voters that were to return and have not come count as lost. */
void cas_disks_give_up(struct cas *c, struct config_register *next);
/* Corrects `health`, `what` and `advice` of an answer while the cluster depends on disks. */
void cas_disks_advise(const struct cas *c, json_t *to);
void cas_disks_describe(const struct cas *c, json_t *to);

#endif
