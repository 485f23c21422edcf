// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_GROUP_CAS_GROUP_INTERNAL_H
#define TRUSTED_CAS_GROUP_CAS_GROUP_INTERNAL_H

/*
 *   cas_group.c         messages, elections, and what a follower does
 *   cas_group_lead.c    what the leader does: copying the state, changing seats
 *   cas_group_desk.c    requests: handing them on, and holding answers back
 *   cas_group_disks.c   durable mode: quorums of disks, and disks that were set back
 *   cas_group_moves.c   members at new addresses
 *   cas_group_pace.c    the clock of all timeouts, which slows down with the members
 */

#include "common/prng.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/cas/group/cas_group.h"

/* These count by the group's own clock (QRM-38). */
enum {
    GROUP_BEAT_MS = 200,
    GROUP_SILENT_MS = 700, /* after this a member no longer counts as heard */
    GROUP_ANSWER_MS = 2000,
    GROUP_DESERTED_MS = 3000,   /* a leader without a quorum gives up */
    GROUP_DISKS_WAIT_MS = 5000, /* a majority of disks waits so long for the others */
};

enum group_role { GROUP_FOLLOWS, GROUP_PROBES, GROUP_CAMPAIGNS, GROUP_LEADS };

/* What a candidate or leader knows of another seat. It is forgotten with every change of role. */
struct group_peer {
    struct cas_id seat;
    bool was_asked;        /* in this role; only then its answer counts */
    struct cas_id process; /* that granted the vote, or answered the leader last */
    uint64_t heard_ms, beat_ms, retry_ms;
    uint64_t version; /* of its state, */
    uint8_t mark[CAS_MARK_LEN];
    bool is_known;  /* unless a message was lost since */
    uint64_t round; /* that `process` has confirmed */
    /* What is on its way there: */
    uint64_t sent_round, sent_version;
    struct mbytes copy;
    size_t copied;
    struct cas_id copy_id;
    struct cas_id ticket; /* for the next request that it hands on, QRM-8 */
};

/* Where a member is said to be, if the state has another address. */
struct group_move {
    struct cas_id seat;
    char address[CAS_SEAT_ADDRESS_MAX];
    bool is_tried, has_answered;
};

/* How slow the members are at present. Times are real. */
struct group_pace {
    uint64_t real_ms;                 /* of the last event */
    uint64_t fraction;                /* of a millisecond, which the group's clock is still owed */
    uint32_t delay_ms[CAS_SEATS_MAX]; /* the smoothed round trip to each place */
    struct {
        uint64_t sent_ms;
        uint32_t timeout_ms, timeouts_n; /* of the last message, and how many ran out in a row */
    } lane[CAS_LANES];
};

struct group_job;

struct cas_group {
    struct cas *c;
    struct cas_group_io io;
    struct cas_now now; /* `ms` is the group's own clock */
    struct group_pace pace;
    struct prng random;
    enum group_role role;
    uint64_t role_ms;     /* since when */
    uint64_t campaign_ms; /* when to try */
    struct cas_id leader; /* its seat */
    uint64_t led_ms;      /* when a leader was heard, or as one a quorum */
    /* QRM-4: a round begins with each commit or answer of the leader. */
    uint64_t round, seats_round, refuted_round;
    struct group_peer peer[CAS_SEATS_MAX];
    struct group_move move[CAS_SEATS_MAX];
    uint64_t majority_ms; /* since when a majority of seats, but no quorum, is for us; 0: none */
    json_t *acknowledged; /* the newest state that we know an answer came from; may be NULL */
    struct cas_id nonce[CAS_LANES]; /* of the message on its way; none: the lane is free */
    struct mbytes arriving;         /* the parts of a copy that have come */
    struct cas_id arriving_id;
    struct group_job *jobs; /* oldest first */
    bool is_removed;
    bool is_expelled;   /* ROS-6 */
    bool is_superseded; /* our root key, QRM-28 */
};

/* cas_group.c */
int group_place(const struct cas_group *g);
/* False: the process ends. */
bool group_survives(struct cas_group *g, enum err err, const struct explain *why);
void group_become(struct cas_group *g, enum group_role role);
/* Lane i is for the seat at place i, lane CAS_SEATS_MAX + i for requests that go there. Takes
 * `message` over. False: out of memory. */
bool group_send(struct cas_group *g, unsigned lane, json_t *message, uint32_t timeout_ms);
/* Answers the message with this nonce. Takes `answer` over. */
void group_reply(struct cas_group *g, void *request, const struct cas_id *nonce, json_t *answer);

/* cas_group_lead.c */
void lead_begin(struct cas_group *g);
void lead_step(struct cas_group *g);
void lead_hear(struct cas_group *g, struct group_peer *p, const json_t *answer);
bool lead_is_confirmed(const struct cas_group *g, uint64_t round);
/* QRM-16: every counted member that is not silent has confirmed the round. */
bool lead_is_confirmed_by_all(const struct cas_group *g, uint64_t round);
bool lead_hears_quorum(const struct cas_group *g);
bool lead_hears_seat(const struct cas_group *g, int place);
/* Lets the handlers of requests know who answers. */
void lead_tell_attendance(const struct cas_group *g);

/* cas_group_disks.c */
bool group_is_durable(const struct cas_group *g);
enum cas_quorum group_quorum(const struct cas_group *g);
/* `yes` have granted the present probe; `is_final`: no further answer to it will count. */
void group_count_disks(struct cas_group *g, const struct cas_id yes[static CAS_SEATS_MAX],
                       bool is_final);
void group_load_acknowledged(struct cas_group *g);
/* `state` is as of cas_state_json, and may be NULL. */
void group_note_acknowledged(struct cas_group *g, json_t *state);
/* The member has an acknowledged state that we lack, and nobody has been told yet. */
bool group_has_missed(struct cas_group *g, const struct group_peer *p, const json_t *answer);

/* cas_group_pace.c */
/* Advances g->now. Every event begins with it. */
void pace_advance(struct cas_group *g, struct cas_now now);
/* A message leaves. Returns its timeout in real time. */
uint32_t pace_note_sent(struct cas_group *g, unsigned lane, uint32_t timeout_ms);
void pace_note_answer(struct cas_group *g, unsigned lane, bool is_answered);
/* Only the leader measures round trips all the time, so its pushes tell the others. */
void pace_tell(const struct cas_group *g, json_t *push);
void pace_follow(struct cas_group *g, const json_t *push);

/* cas_group_moves.c */
/* Where messages for the seat go; and where it is known to be. */
const char *group_address(const struct cas_group *g, int place);
const char *group_proven_address(const struct cas_group *g, int place);
void group_learn_address(struct cas_group *g, const struct cas_id *seat, const char *address);
void group_tell_addresses(const struct cas_group *g, json_t *answer);
/* The answer to a message for this place; NULL: there was none. */
void group_hear_addresses(struct cas_group *g, int place, const json_t *answer);

/* cas_group_desk.c */
void desk_add(struct cas_group *g, const struct cas_request *r, void *request);
void desk_on_knock(struct cas_group *g, const json_t *message, json_t *answer);
/* False: the request that is handed on is not taken, and the caller replies. */
bool desk_on_request(struct cas_group *g, const json_t *message, void *request);
void desk_hear(struct cas_group *g, unsigned lane, const json_t *answer);
void desk_step(struct cas_group *g);
/* The answers that are held will never be confirmed. */
void desk_depose(struct cas_group *g);
void desk_close(struct cas_group *g);

#endif
