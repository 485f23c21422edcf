// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_DISKS_H
#define TRUSTED_CAS_CAS_DISKS_H

/* Connects the ledger of disks, which decides, with requests and with the stored state. */

#include "trusted/crypto/key.h"
#include "trusted/membership/ledger.h"

#include <jansson.h>

struct cas_disks {
    struct ledger ledger;
    bool has_marks_key;
    struct secret marks_key;
};

struct cas;
struct cas_turn;
struct cas_batch;

/* ---- cas_disks_row.c ---- */

bool cas_disks_read(struct cas_disks *d, const json_t *row);
/* Adds the row if it has changed, or if the batch is committed anyway. */
void cas_disks_put(struct cas *c, const struct config_register *next, struct cas_batch *b);
/* A key in hex. */
json_t *cas_disks_key_json(const uint8_t key[static LEDGER_KEY_LEN]);

/* Sets "key", and "former_key" if there is one, each with this prefix. Returns -1 on failure. */
int cas_disks_add_keys(json_t *to, const char *prefix, const struct ledger_keys *keys);

/* DUR-6: marks change with every report, so they are stored outside the history. */
void cas_marks_load(struct cas *c);
/* As `disk_marks`, for a replica or another member of the CAS. */
void cas_marks_add(const struct cas *c, json_t *to);
/* Takes those of a request or message, and stores all new ones. False: the CAS is broken. */
bool cas_marks_take(struct cas *c, const json_t *from);

/* ---- cas_disks.c ---- */

/* Before the register advances: the next step of a return in `next`. */
void cas_disks_return(struct cas_turn *t, struct config_register *next, struct cas_batch *b);
/* False while a loss may be the beginning of a power cut. */
bool cas_disks_may_advance(struct cas *c, const struct config_register *next);

/* The three steps of a join. False: the answer is given. */
bool cas_disks_admit(struct cas_turn *t);
void cas_disks_create(struct cas *c, const struct cluster_member *m, struct cas_batch *b);
void cas_disks_grant(struct cas *c, uint32_t incarnation, json_t *to);

/* A member's report, and the answer to it. */
void cas_disks_hear(struct cas_turn *t, struct config_register *next, struct cas_batch *b);
void cas_disks_answer(struct cas_turn *t, json_t *to);

/* DUR-42: draws a key for the marks, and thereby makes the keys of all disks due. */
void cas_disks_draw_marks_key(struct cas *c);

/* For accept-loss: voters that were to return and have not come count as lost. */
void cas_disks_give_up(struct cas *c, struct config_register *next);

/* ---- cas_disks_owner.c ---- */

/* Whether the member has ended, and the cluster needs what its disk holds. */
bool cas_disks_is_awaited(struct cas *c, const struct cluster_member *m);
/* Corrects `health`, `what` and `advice` of an answer while the cluster depends on disks. */
void cas_disks_advise(struct cas *c, json_t *to);
void cas_disks_describe(struct cas *c, json_t *to);
/* Adds how far the keys of journals and marks are replaced to the "rotation" of the health. */
void cas_disks_describe_keys(const struct cas *c, json_t *to);
void cas_on_journal(struct cas_turn *t);

#endif
