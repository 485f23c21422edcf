// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_MEMBERSHIP_LEDGER_H
#define TRUSTED_MEMBERSHIP_LEDGER_H

/*
 * What the CAS knows of the disks of durable members, and what it decides from that: which disk is
 * read, which is refused, when a return ends, and whether writes were lost. A value and functions
 * over it, so that the simulator runs the same decisions. docs/internals/protocol/durable.md
 */

#include "common/marks.h"
#include "common/plant.h"
#include "trusted/membership/register.h"

enum { LEDGER_KEY_LEN = 32, LEDGER_KEPT_MAX = 2 * CLUSTER_MAX, LEDGER_GAPS_MAX = 2 * CLUSTER_MAX };

struct ledger_key {
    uint8_t bytes[LEDGER_KEY_LEN];
    uint64_t number;   /* ledger.keys_drawn when it was drawn; 0: it was stored below level 6 */
    bool is_inherited; /* An earlier process has held it too. */
};

/* DUR-41: the former key stays until the node reports that no block needs it. */
struct ledger_keys {
    struct ledger_key present, former;
    bool has_former;
};

struct ledger_disk {
    uint32_t node, incarnation; /* whose memory it holds, or who is to load it */
    uint32_t flush_ms;          /* of the policy when its process joined */
    uint32_t writer, writer_ms; /* while closed: the last incarnation that served, its interval */
    bool is_inherited;
    bool is_closed; /* its heir has not served yet */
    struct ledger_keys keys;
    /* Not stored. */
    bool is_loaded, is_refused, is_given_up;
    uint64_t ended; /* the mark at which the loaded journal ended; 0: the heir has not said */
};

/* A journal that a return did without. Its node moves it aside (DUR-12). */
struct ledger_kept {
    uint32_t node, id;
    bool is_aside;
    struct ledger_keys keys;
};

/* The key of the journal that a node's next process will find, and may use as a cache (DUR-30). */
struct ledger_cache {
    uint32_t node;
    struct ledger_keys keys;
};

/* The marks between the end of a loaded journal and its heir's first. None was ever written,
 * unless the disk was old (DUR-13). */
struct ledger_gap {
    uint32_t node, heir;
    uint64_t ended;
};

/* The epochs in which losses were announced; 0: none, or the owner has dismissed it. */
struct ledger_losses {
    uint64_t unflushed_epoch, old_disk_epoch;
    uint32_t old_disk_node;
    bool is_unannounced;
};

struct ledger {
    uint32_t disks_n, kept_n, gaps_n, caches_n;
    struct ledger_disk disk[CLUSTER_MAX];
    struct ledger_kept kept[LEDGER_KEPT_MAX]; /* oldest first */
    struct ledger_gap gap[LEDGER_GAPS_MAX];   /* oldest first */
    struct ledger_cache cache[CLUSTER_MAX];
    struct ledger_losses losses;
    struct marks marks;
    uint64_t keys_drawn, marks_key_number; /* Keys are numbered in the order of their drawing. */
    /* What the keeper must store, and then clear, before it answers anybody. */
    bool has_changed, has_new_marks;
    /* Not stored. */
    bool is_waiting;
    uint64_t waiting_since_ms;
    uint64_t plants;
};

enum ledger_plant {
    LEDGER_PLANT_MARKS_UNSTORED = PLANTS_OF_SIM + 0x80,
    LEDGER_PLANT_WITNESS_IGNORED,
    LEDGER_PLANT_LATE_LOADS,
    LEDGER_PLANT_LATE_ERASED,
    LEDGER_PLANT_CUT_UNTOLD,
    LEDGER_PLANT_WAITS_FOR_FULL,
    LEDGER_PLANT_REKEY_ENDS_EARLY,
    LEDGER_PLANT_HEIR_KEEPS_KEY,
};

/* A member that has joined, as the keeper sees it. */
struct ledger_member {
    uint32_t incarnation;
    bool lacks_space;    /* its copy waits for disk space or memory */
    bool is_ready;       /* it reports, and can be copied from */
    bool is_quiet;       /* it has not been heard for some time */
    bool is_unreachable; /* quiet, and the members that report miss it too */
    bool is_advancing;   /* it has lately loaded or copied something */
    uint64_t left_ms;    /* an estimate for that work; 0: there is none */
};

struct ledger_view {
    uint64_t now_ms;
    /* How long a majority waits for the rest: for members that are quiet or have not joined, and
     * for those that are seen to load or copy. */
    uint64_t absent_ms, busy_ms;
    uint64_t advancing_ms; /* It waits on for a member that advances, and will be done by then. */
    uint32_t flush_ms;     /* of the policy */
    uint32_t members_n;
    struct ledger_member member[CLUSTER_MAX];
};

/* What a step has done, for the audit log. */
struct ledger_events {
    uint32_t heirs;    /* that were named */
    uint32_t old_node; /* whose loaded disk was refused; 0: none */
    uint32_t left_out; /* voters without which a return has ended */
    bool has_ended, has_lost_unflushed, has_lost_old;
};

/* NULL: the member has none. */
struct ledger_disk *ledger_find(struct ledger *l, uint32_t incarnation);
/* The disk of a member that joins. The caller draws its key. */
struct ledger_disk *ledger_add(struct ledger *l, const struct config_register *r,
                               const struct cluster_member *m, uint32_t flush_ms);
/* Marks from anybody who can prove them. */
void ledger_take_marks(struct ledger *l, const struct marks *shown);
/* A member's report: its last mark, and where its journal ended if it has loaded one. */
void ledger_hear(struct ledger *l, struct ledger_disk *d, uint64_t mark, uint64_t ended);

/* DUR-42: the caller has drawn a key for the marks. All disks then need a new key too. */
void ledger_note_marks_key(struct ledger *l);
/* DUR-41: whether the disk still needs a key that is inherited, or older than that of the marks. */
bool ledger_is_rekeying(const struct ledger *l, const struct ledger_disk *d);
/* Returns true if the disk gets its next key now. The caller then draws keys.present.bytes. */
bool ledger_begin_rekey(struct ledger *l, const struct config_register *r, struct ledger_disk *d);
/* The disk's process has reported that the present key opens its whole journal. */
void ledger_end_rekey(struct ledger *l, struct ledger_disk *d);

static inline const struct ledger_key *ledger_oldest_key(const struct ledger_disk *d)
{
    return d->keys.has_former ? &d->keys.former : &d->keys.present;
}

/* NULL: the node has no former journal. */
const struct ledger_cache *ledger_find_cache(const struct ledger *l, uint32_t node);
void ledger_forget_cache(struct ledger *l, uint32_t node);

/* The id under which the node is to set its journal aside before it writes a new one; 0: none. */
uint32_t ledger_to_keep(const struct ledger *l, uint32_t node);
/* The node writes a new journal, and has kept that with this id; 0: it had none. */
void ledger_hear_kept(struct ledger *l, uint32_t node, uint32_t id);
struct ledger_kept *ledger_find_kept(struct ledger *l, uint32_t id);
void ledger_discard(struct ledger *l, struct ledger_kept *k);

/* At most one step of a return, or the announcement of a loss. Call it before register_advance. */
struct ledger_events ledger_step(struct ledger *l, struct config_register *r,
                                 const struct ledger_view *v);
/* DUR-40: the groups that have no majority even if every good disk returns. */
uint32_t ledger_groups_lost(struct ledger *l, const struct config_register *r);
/* DUR-40: the voters with a good disk that no process has taken over, in groups that have no
 * majority without them. The result and `joined` are places of `current`. */
uint32_t ledger_disks_needed(struct ledger *l, const struct config_register *r, uint32_t joined);
/* Before register_accept_loss: heirs that have not joined count as lost. */
void ledger_give_up(struct ledger *l, struct config_register *r, const struct ledger_view *v);
/* After the register has changed. A former member's disk is no more than a cache from then on. */
void ledger_forget_former(struct ledger *l, const struct config_register *r);

/* For ledger_return.c. */
void ledger_remove(struct ledger *l, struct ledger_disk *d, bool keeps);
void ledger_open(struct ledger *l, struct ledger_disk *d);

#endif
