// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_FORWARD_INTERNAL_H
#define GATEWAY_FORWARD_INTERNAL_H

/* What the files of this folder share. forward.h lists them. */

#include "gateway/engine/batch.h"
#include "gateway/forward/ledger.h"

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
    uint64_t asked_us, answered_ms, took_us;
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
    uint64_t common_executor_id;   /* that the pool had when these tunnels were last looked at */
    uint64_t open_at_ms;           /* After a failure, no tunnel is opened before this. */
    uint64_t forwarded_n;          /* These three are only for struct pool_status. */
    size_t last_key_n;
    uint8_t last_key[WORD_QUOTED_MAX + 1]; /* The last byte only shows that the key is cut. */

    LIST_HEAD(, lease_ledger) ended_ledgers; /* Their keys are being deleted. */
    uint64_t create_at_ms; /* After a failure, no ledger is created before this. */

    size_t incoming_n;
    uint64_t commits_made;
    TAILQ_HEAD(, ledger_commit) commits; /* that are under way */
    TAILQ_HEAD(, session) woken_remotes;
};

/* ---- forward.c ---- */

enum err relay_call_start(struct forwarding *f, uint32_t place, struct bytes request,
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

/* ---- leases.c ---- */

enum ledger_state {
    LEDGER_CREATING,
    LEDGER_OPEN,
    /* These are the steps of recovery.c. */
    LEDGER_CLOSING,
    LEDGER_READING,
    LEDGER_CHECKING,
};

/* Which steps use a ledger. */
struct ledger_home {
    uint32_t rule; /* of the user, under whose prefix its keys lie */
    uint32_t part; /* of the store */
};

struct ledger_ask {
    struct ask ask; /* first, so that the ask leads back here */
    struct lease_ledger *ledger;
    unsigned failures_n;
};

struct slot_ask {
    struct ledger_ask ask; /* first */
    struct buffer entries; /* that were found in the slot, and that the tunnel has not brought */
    uint8_t key[LEDGER_KEY_MAX];
};

/* A ledger at its sender, which owns the lease. */
struct lease_ledger {
    struct reply_ledger ledger;
    LIST_ENTRY(lease_ledger) link; /* in its tunnel, the newest first */
    struct forwarding *forwarding;
    struct outgoing *tunnel; /* NULL: its keys are being deleted. */
    struct memory memory;
    struct ledger_home home;
    enum ledger_state state;
    bool is_announced, has_successor;
    bool is_in_doubt; /* It may lack the replies of a commit. */
    size_t steps_n;   /* that are at the executor */
    uint32_t last_serial;
    uint64_t created_us;

    size_t awaited;
    uint64_t since_ms; /* for the timeout of its requests */
    struct ledger_ask lease_ask;
    struct slot_ask *slot_asks; /* one for each slot; NULL while it takes steps */
};

uint64_t lease_life_ms(const struct forwarding *f);
/* Returns the ledger for a step, which may still be LEDGER_CREATING, and creates one if that is
 * due. Returns NULL if there is none, for example because the store is full. */
struct lease_ledger *leases_find_for_step(struct outgoing *o, const struct call *c);
/* NULL: the tunnel has no such ledger. */
struct lease_ledger *leases_find(const struct outgoing *o, uint32_t id);
/* Writes the records that the executor needs before n further steps. */
void lease_add_steps(struct lease_ledger *l, size_t n);
/* Deletes the ledgers that have no steps and take no more. */
void leases_drop_unused(struct outgoing *o);
/* Takes a ledger without steps from its tunnel, deletes its keys, and then frees it. */
void lease_delete(struct lease_ledger *l);
/* Its requests must have ended, or never be answered. */
void lease_free(struct lease_ledger *l);
/* A request without a key is for the lease. `done` has to call lease_note_answer. */
void lease_send(struct lease_ledger *l, struct ledger_ask *a, const struct avo_request *request,
                void (*done)(struct ask *a, const struct avo_result *result));
struct lease_ledger *lease_note_answer(struct ask *a);
/* Fills in `slot_asks`. Returns false if there is no memory. */
bool lease_take_slot_asks(struct lease_ledger *l);

/* ---- sender.c and recovery.c ---- */

enum { SEQUENCE_BUCKETS = 64 };

/* A sequence: consecutive steps of one connection. Further ones join it until all have ended. */
struct forwarded {
    LIST_ENTRY(forwarded) bucket_link;
    TAILQ_ENTRY(forwarded) link;
    struct outgoing *tunnel;
    struct lease_ledger *ledger;
    struct session *session;
    uint32_t id, n, left, room;
    bool is_recalled;
    struct call **steps; /* NULL once it has its reply */
};

enum outgoing_state {
    OUTGOING_OPENING,
    OUTGOING_OPEN,
    OUTGOING_CLOSED,     /* It acknowledges nothing more, but may have records left to read. */
    OUTGOING_RECOVERING, /* Its ledgers are being closed and read. */
};

/* A tunnel to an executor. */
struct outgoing {
    struct tunnel tunnel; /* first */
    struct pool_member executor;
    enum outgoing_state state;
    bool is_current;
    LIST_ENTRY(outgoing) current_link;
    uint64_t opened_us, used_ms;
    uint64_t answered_ms; /* when the executor was first heard */
    struct control_call control;
    uint32_t sequences_made; /* A tunnel is replaced long before this runs over. */
    TAILQ_HEAD(forwarded_list, forwarded) sequences;
    LIST_HEAD(, forwarded) buckets[SEQUENCE_BUCKETS];
    LIST_HEAD(, lease_ledger) ledgers;
    uint32_t ledgers_made;

    bool has_withdrawn_step; /* It is to be closed in its next turn. */
    uint64_t closed_ms;
    bool must_close; /* The relay has yet to be told. */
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

/* ---- executor.c ---- */

/* A ledger at the executor. */
struct sender_ledger {
    struct reply_ledger ledger;
    LIST_ENTRY(sender_ledger) link;
    struct incoming *tunnel;
    size_t references; /* by remote sessions, and by the sender until it ends the ledger */
    bool has_ended;
};

/* A tunnel from a sender. */
struct incoming {
    struct tunnel tunnel; /* first */
    LIST_HEAD(, remote) remotes;
    uint32_t spoiled_id; /* the highest of a sequence that was returned, or has failed */
    LIST_HEAD(, sender_ledger) ledgers;
    size_t ledgers_n;
    /* FWD-17: by the id of a sequence, the end of its last result that no slot has. */
    uint64_t unstored_ends[SEQUENCE_BUCKETS];
    uint64_t member_id;  /* that this user had when the tunnel was opened */
    uint64_t used_ms;    /* on the engine's clock */
    uint64_t tell_at_ms; /* It gets no further MOVED before this. */
    /* FWD-14: the sender's age of the tunnel starts at about this time of the engine's clock. */
    uint64_t began_ms;
    bool is_given_up;
    int64_t clock_offset_ms; /* The sender's wall clock less ours (FWD-10). */
};

/* A session for one sequence of a sender's steps. */
struct remote {
    struct session session; /* first */
    LIST_ENTRY(remote) link;
    struct incoming *tunnel;
    struct sender_ledger *ledger;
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
/* Sends the reply of a step that no slot has. */
void executor_send_unstored(const struct call *c);
/* Returns all steps of the tunnel from now on, and tells the sender to open another. */
void executor_give_up(struct incoming *in);

/* ---- commits.c ---- */

/* These two are members of `forwarder`. */
struct ledger_commit *commits_prepare(struct forwarding *f, struct batch *b);
void commits_conclude(struct forwarding *f, struct batch *b, struct ledger_commit *commit,
                      const struct failure *failure);
/* FWD-14: cancels the commits that have a step of a sender that has fallen silent. */
void commits_withdraw_orphans(struct forwarding *f);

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
/* Runs the effects and answers the steps. `proof` is that of their commit (TXN-28), or 0. Returns
 * false if the entries are malformed. */
bool results_apply(struct outgoing *o, struct bytes entries, uint64_t proof);
/* Fails a step whose commit may have happened, and ends it. */
void results_fail_in_doubt(struct forwarded *q, uint32_t index);

#endif
