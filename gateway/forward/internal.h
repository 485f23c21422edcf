// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_FORWARD_INTERNAL_H
#define GATEWAY_FORWARD_INTERNAL_H

/* What the files of this folder share. forward.h lists them. */

#include "gateway/engine/batch.h"
#include "gateway/forward/tunnel.h"

/* A request about the pool or a whole tunnel. */
struct control_call {
    struct relay_call call; /* first, so that the call leads back here */
    void *owner;
    uint8_t body[TUNNEL_HEAD_MAX];
};

/* What one voter has said about the pool. */
struct pool_voter {
    struct control_call find; /* first */
    struct pool_member oldest;
    struct pool_list for_tags;
    uint64_t mixed_tags;
    uint64_t asked_us, answered_ms;
    uint64_t asked_joined; /* what the last question said of this user */
    uint32_t node;
    bool is_mute; /* It has refused the last question, or could not be asked. */
};

/* FWD-13: masks of the hash tags whose keys were used together with other keys. */
struct mixed_tags {
    uint64_t recent, earlier; /* at this gateway, in this period and the one before */
    uint64_t ages_at_ms;
    uint64_t of_pool; /* as the voters say */
};

struct pool {
    /* The label stands for these two. */
    struct command_mask denied;
    bool has_default_timeout;
    struct access access;
    uint8_t secret[SIPHASH_KEY_LEN];
    struct pool_label label;
    struct pool_member self;     /* `joined` is its rank, or 0 while the user is no member. */
    uint64_t last_rank;          /* It rises with each join, so that no rank is used twice. */
    struct pool_member executor; /* for the steps that have no executor of their tag */
    struct pool_list for_tags;
    struct mixed_tags mixed;
    struct pool_member silent; /* It is being reported to the voters. */
    struct pool_list avoided;  /* All that were silent lately, which may be several at once. */
    uint64_t avoided_until_ms;
    uint64_t takes_tags_from_ms;
    uint64_t member_until_ms, asked_ms, ask_at_ms;
    uint64_t search_began_us;         /* when it has joined, or has reported the executor */
    uint32_t near;                    /* the places of the voters in its zone */
    const struct pool_voter *nearest; /* or NULL */
    struct pool_voter voters[CLUSTER_MAX];
};

/* The state of one user. */
struct forwarding {
    struct engine *engine;
    struct user *user;
    /* It stands still while this process does, so that a pause is not blamed on other gateways. */
    uint64_t clock_ms, clock_read_ms;
    struct pool pool;
    LIST_HEAD(, tunnel) tunnels;
    TAILQ_HEAD(, tunnel) due;

    LIST_HEAD(, outgoing) current; /* Those that take new steps, at most one for each executor. */
    uint64_t open_at_ms;           /* After a failure, no tunnel is opened before this. */
    uint64_t forwarded_n;          /* These three are only for struct pool_status. */
    size_t last_key_n;
    uint8_t last_key[WORD_QUOTED_MAX];

    size_t incoming_n;
    uint64_t claims_made;
    TAILQ_HEAD(, claim) claims;
    TAILQ_HEAD(, session) woken_remotes;
};

/* ---- forward.c ---- */

RESULT relay_call_start(struct forwarding *f, uint32_t place, struct bytes request,
                        struct relay_call *call);
void relay_call_cancel(struct forwarding *f, struct relay_call *call);
/* A failure to start it is reported through its `done`. */
void control_call_start(struct forwarding *f, uint32_t place, const struct tunnel_request *m,
                        struct control_call *call);
/* FWD-1: how long a step waits for each of the voters' answers and the tunnel. */
uint64_t forwarding_search_us(const struct forwarding *f);
/* FWD-8 */
uint64_t forwarding_patience_ms(const struct forwarding *f);
/* A number that no other gateway can guess, and never 0. */
uint64_t forwarding_draw(struct forwarding *f);
/* Has the tunnels looked at within a few milliseconds. */
void forwarding_tick_soon(struct forwarding *f);

/* ---- pool.c ---- */

/* Makes the user a member, or keeps it one for longer. */
void pool_stay(struct forwarding *f);
/* The executor may have changed. */
void pool_refresh(struct forwarding *f);
void pool_report_silent(struct forwarding *f, struct pool_member m);
/* Whether answers are still expected after the user has joined, or has reported the executor. */
bool pool_is_searching(const struct forwarding *f);
/* The place of the executor's relay, or CLUSTER_MAX. */
uint32_t pool_choose_relay(const struct forwarding *f, struct pool_member executor);
/* NULL: this member executes nothing at present. */
const struct pool_member *pool_find_executor(const struct pool *p, uint64_t id);
/* Whether the user may forward, and its label is still right. */
bool pool_is_current(const struct forwarding *f);
void pool_leave(struct forwarding *f);
void pool_tick(struct forwarding *f);
void pool_fini(struct forwarding *f);

static inline bool pool_has_other_executor(const struct pool *p)
{
    return p->executor.id != 0 && p->executor.id != p->self.id;
}

/* ---- tags.c ---- */

/* The hash tags of keys that are used together. All keys without a tag count as one more tag. */
struct tag_set {
    struct bytes last;
    uint64_t hash, mask; /* of the last tag, and of all */
    bool has_keys, is_mixed;
};

void tags_add_key(const struct forwarding *f, struct tag_set *set, struct bytes stored);
void tags_add_step(const struct forwarding *f, struct tag_set *set, const struct call *c);
/* If the set has several tags, the pool gives them up to its common executor for a while. */
void tags_note_use(struct forwarding *f, const struct tag_set *set);
uint64_t tags_mixed_here(struct forwarding *f);
/* For a shared step. It may be this user, or nobody. */
struct pool_member tags_executor_of(struct forwarding *f, const struct call *c);

/* ---- sender.c and recovery.c ---- */

enum { SEQUENCE_BUCKETS = 64 };

/* A sequence: consecutive steps of one connection. Further ones join it until all have ended. */
struct forwarded {
    LIST_ENTRY(forwarded) bucket_link;
    TAILQ_ENTRY(forwarded) link;
    struct outgoing *tunnel;
    struct session *session;
    uint32_t id, n, left, room;
    bool is_recalled;
    struct call **steps; /* NULL once it has its reply */
};

/* A CLAIM whose OUTCOME has not come. */
struct open_claim {
    struct ask inquiry; /* first, so that the ask leads back here */
    LIST_ENTRY(open_claim) link;
    struct outgoing *tunnel;
    uint64_t number;
    unsigned inquiries_n;
    struct bytes receipt, entries; /* Their bytes follow. */
};

enum outgoing_state {
    OUTGOING_OPENING,
    OUTGOING_OPEN,
    OUTGOING_CLOSED,    /* It acknowledges nothing more, but may have records left to read. */
    OUTGOING_INQUIRING, /* Its open claims are being resolved. */
};

/* A tunnel to an executor. */
struct outgoing {
    struct tunnel tunnel; /* first */
    struct pool_member executor;
    enum outgoing_state state;
    bool is_current;
    LIST_ENTRY(outgoing) current_link;
    uint64_t opened_us, used_ms;
    struct control_call control;
    uint32_t sequences_made; /* A tunnel is replaced long before this runs over. */
    TAILQ_HEAD(forwarded_list, forwarded) sequences;
    LIST_HEAD(, forwarded) buckets[SEQUENCE_BUCKETS];
    LIST_HEAD(, open_claim) claims;

    bool has_withdrawn_step; /* It is to be closed before it acknowledges anything more. */
    uint64_t closed_ms;
    bool must_close;  /* The relay has yet to be told. */
    bool is_in_doubt; /* It may lack a claim that it has acknowledged. */
};

void sender_free(struct outgoing *o);
/* It takes no new steps, and is closed when its steps have ended. */
void sender_retire(struct outgoing *o);
/* Retires the tunnels to former executors, and opens one to the common executor. */
void sender_follow_pool(struct forwarding *f);
/* Reads a tunnel that is due. False: it is to be freed. */
bool sender_serve(struct outgoing *o);
/* NULL: there is none. */
struct forwarded *sender_find(const struct outgoing *o, uint32_t id);
/* Ends a step that has its reply. This may free the sequence. */
void sender_finish_step(struct forwarded *q, uint32_t index);
/* Frees the sequence, and lets its steps without a reply start again. */
void sender_take_back(struct forwarded *q, enum step_route route);
/* Calls results_apply unless the outcome is AVO_CONFLICT, and frees the claim. */
bool sender_end_claim(struct open_claim *claim, enum avo_status outcome);
/* These are members of `forwarder`. */
uint64_t sender_searches_until_us(const struct call *shared);
bool sender_may_forward(struct call *c);
bool sender_may_accompany(struct call *c);
bool sender_may_continue(const struct call *next);
bool sender_forward(const struct call *shared, size_t n);
void sender_recall(struct call *c);

/* Sends no more steps through it, and finds out what became of those that it has. */
void recovery_close(struct outgoing *o);
/* Has the tunnel of this step closed in its next turn (FWD-14). */
void recovery_withdraw(struct call *c);
/* For a tunnel that is closed. False: it is to be freed. */
bool recovery_advance(struct outgoing *o);

/* ---- executor.c and claims.c ---- */

/* A tunnel from a sender. */
struct incoming {
    struct tunnel tunnel; /* first */
    LIST_HEAD(, remote) remotes;
    uint32_t spoiled_id; /* the highest of a sequence that was returned, or has failed */
    size_t claims_n;     /* that point to it */
    uint64_t member_id;  /* that this user had when the tunnel was opened */
    uint64_t used_ms;    /* on the engine's clock */
    uint64_t tell_at_ms; /* It gets no further MOVED before this. */
    /* While claims.c writes a record to several tunnels. */
    struct incoming *next_listed;
    bool is_listed;
    size_t record_at;
    bool is_silent;          /* The sender has not been heard for the patience (FWD-8). */
    bool is_far;             /* The sender is in another zone. */
    int64_t clock_offset_ms; /* The sender's wall clock less ours (FWD-10). */
};

/* A session for one sequence of a sender's steps. */
struct remote {
    struct session session; /* first */
    LIST_ENTRY(remote) link;
    struct incoming *tunnel;
    uint32_t id, left;     /* steps that have not ended */
    enum step_route route; /* of the steps that it returns */
    bool returns_steps, has_long_reply;
};

static inline struct remote *remote_of(const struct call *c)
{
    return (struct remote *)c->session;
}

void executor_accept(struct forwarding *f, uint64_t id, uint32_t place);
/* As sender_serve. */
bool executor_serve(struct incoming *in);
void executor_free(struct incoming *in);
void executor_advance_remotes(struct forwarding *f);
/* These are members of `forwarder`. */
bool executor_may_evaluate(struct call *c);
void executor_wake(struct session *s);
void executor_finish_step(struct call *c);
struct claim *claims_make(struct forwarding *f, struct batch *b, struct receipt *receipt,
                          struct bytes bytes, bool is_transaction);
void claims_conclude(struct forwarding *f, const struct batch *b, struct claim *claim,
                     const struct failure *failure);
/* Goes on with the claims that their senders have acknowledged, or never will. */
void claims_advance(struct forwarding *f);

/* ---- steps.c ---- */

bool steps_can_travel(struct call *c);
/* Whether this gateway has the scripts that the step calls by their hashes. */
bool steps_have_scripts(struct call *c);
/* Encodes those from position `first` on. */
void steps_encode(struct buffer *to, const struct forwarded *q, uint32_t first);
/* Dispatches the steps in the remote session. False: the bytes are malformed. */
bool steps_dispatch(struct remote *rs, struct reader *r, uint32_t first);

/* ---- results.c ---- */

/* These append an entry for a step of a remote session. */
void results_encode_reply(struct buffer *to, const struct call *c);
void results_encode_effect(struct buffer *to, const struct effect *effect, struct bytes data);
/* With AVO_OK it runs the effects and answers the steps. With AVO_INDETERMINATE it fails the steps.
 * False: the entries are malformed. */
bool results_apply(struct outgoing *o, struct bytes entries, enum avo_status outcome,
                   struct bytes receipt);
/* Fails a step whose commit may have happened, and ends it. */
void results_fail_in_doubt(struct forwarded *q, uint32_t index);

#endif
