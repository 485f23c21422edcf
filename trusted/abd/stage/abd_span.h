// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_STAGE_ABD_SPAN_H
#define TRUSTED_ABD_STAGE_ABD_SPAN_H

/*
 * A commit whose keys lie in several shards is one stage in the lead, as any other commit. What a
 * stage does to the store is done by a job instead (shard_jobs.h), which is called a span. Its part
 * in one shard is a branch. STG-40 to STG-47.
 *
 *   CHECK --> [RECORD] --> APPLY --> [FLUSH --> ERASE] --> END        in brackets: only with disks
 *    |  ^
 *    WAIT           The other steps are described below.
 *
 * A span outlives its stage, because it has to release the branches. At a member that has not
 * staged the commit, it has no stage at all.
 */

#include "trusted/abd/abd_spans.h"
#include "trusted/abd/stage/abd_stage.h"

enum span_step : uint8_t {
    SPAN_CHECK,     /* Each branch evaluates its items, and holds their keys (STG-2, STG-4). */
    SPAN_WAIT,      /* All release their keys, and some wait for another commit (STG-42). */
    SPAN_RECHECK,   /* The second check of a commit that only reads (STG-11). */
    SPAN_RECORD,    /* The lead waits until its journal has the whole commit (STG-45). */
    SPAN_APPLY,     /* Each branch stores its results, and releases its keys. */
    SPAN_FOLLOW,    /* CHECK and APPLY at once, for a member that needs no record. */
    SPAN_FLUSH,     /* Each branch waits until its own journal has its results (STG-46). */
    SPAN_ERASE,     /* The lead waits until its journal has the end of the commit. */
    SPAN_HAND_OVER, /* Each branch becomes a stage that fetches its keys (STG-44). */
    SPAN_END,       /* Each branch is closed. */
};

/* What the lead's journal says of the commit. */
enum span_record : uint8_t { RECORD_NONE, RECORD_ACCEPTED, RECORD_DECIDED };

struct abd_branch {
    struct shard_task task; /* first, so that it leads back to the branch */
    struct stage_size size;
    struct bytes items;
    uint8_t *request; /* If its role asks: the items as the others get them, of that length. */
    struct mbytes results;
    struct store_hold *holds;
    uint32_t asked_stamp; /* of the member that has sent the commit (COL-2) */

    /* What a task reports to the lead. */
    enum err status;
    bool is_open;       /* It needs the step END. */
    bool is_fenced;     /* with BUSY (TXN-23) */
    uint32_t stamp;     /* of its shard, while it is open (COL-3) */
    uint64_t blocker;   /* the commit that it should wait for, or 0 */
    uint64_t seen_ts;   /* The commit's tag must be above this (STG-43). */
    size_t applied_len; /* of the results */

    /* Its shard uses these between tasks too, so the lead never touches them. */
    struct abd *part; /* NULL unless it is open and its group still exists */
    uint64_t number;  /* the owner of its holds */
    uint64_t chain;
    uint64_t epoch, staged_ns, skipped_ms;
    size_t held_bytes;
    uint32_t holds_n;
    enum stage_role role;
    uint8_t home;
    struct stage_waiters waiters;
    bool is_applied;
    uint8_t appliers;        /* The members that were known to have applied the commit, */
    uint64_t appliers_epoch; /* and the configuration of which those are places. */
};

struct abd_span {
    struct shard_job job;          /* first, so that it leads back to the span */
    struct abd *lead;              /* NULL: its group has been closed. */
    struct abd_span *next, **link; /* among the spans of that group */
    struct abd_op *op;             /* of its stage, or NULL */
    struct write_name name;
    struct tag tag;
    struct bytes request;   /* If its role asks: the name and the items, sorted by shard. */
    struct mbytes results;  /* the name and the results */
    struct mbytes stamps;   /* of all shards, for the questions of this replica */
    struct bytes ancestors; /* of a link; they follow the name in `request` and `results` */
    uint64_t chain;
    uint64_t waits_until_ns;
    struct abd_question_id asker;
    uint32_t connection; /* of the client */
    uint32_t wait_ms;    /* How long the present step may wait for other commits. */
    uint32_t keys_n, writes_n;
    enum stage_role role;
    enum span_step step;
    enum span_record record;
    struct stage_route route;
    uint8_t appliers; /* as in a branch */
    bool has_asker;   /* A peer's question waits for the end of a step. */
    bool has_several_tags;
    bool awaits_parent; /* Its CHECK begins when that of its parent has ended. */
    bool is_continuing; /* abd_span_continue is using it, so it must not be freed. */
    bool is_of_return;  /* It applies a note after a return from disks (STG-47). */
    bool is_applied;    /* All branches have stored their results, */
    bool is_flushed;    /* and their journals have them. */
    uint8_t branches_n;
    struct shard_task own_task; /* for RECORD and ERASE */
    struct abd_branch branches[];
};

enum { BRANCHES_MAX = 4096, SPAN_STAMP_LEN = 4 };

/* The memory that a group needs once it leads or takes part in a span. */
struct abd_span_tables {
    struct abd_branch *open[BRANCHES_MAX]; /* by the quotient of their numbers and OPS_MAX */
    uint32_t open_n;
    /* These two are used only within abd_span_open. */
    struct stage_size sizes[SHARDS_MAX];
    uint8_t shard_of[COMMIT_KEYS_MAX];
};

static inline bool abd_span_is_running(const struct abd_span *s)
{
    return s->job.away_n != 0;
}

/* A commit never gets a second tag, so this writes nothing while branches read it (JOB-1). */
static inline void abd_span_set_tag(struct abd_span *s, struct tag tag)
{
    if (tag_compare(s->tag, tag) != 0) {
        s->tag = tag;
    }
}

/* The question of this step is answered when the span's next step has ended. */
static inline void abd_span_answer_later(struct abd_span *s, const struct abd_in *in,
                                         struct abd_out *out)
{
    s->asker = *in->asker;
    s->has_asker = true;
    out->have_answer = false;
}

static inline struct bytes abd_span_results(const struct abd_span *s)
{
    return (struct bytes){s->results.p + COMMIT_NAME_LEN, s->results.n - COMMIT_NAME_LEN};
}

/* ---- abd_span_open.c: the memory of a span ---- */

/* Whether this group may have commits across shards. */
bool abd_may_span(const struct abd *a);
/* NULL: there is no memory. */
struct abd_span_tables *abd_span_tables(struct abd *a, struct abd_out *out);

/* A commit as it has arrived. */
struct span_commit {
    enum stage_role role;
    const struct write_name *name;
    struct bytes items;
    struct bytes stamps; /* of a peer's question, or empty */
};

/* Divides the items among their shards. *ret is NULL if all lie in this one, unless the commit
 * is to be staged as a link. MALFORMED, TOO_BIG, ENCLAVE_MEMORY, COMMIT_DECLINED. */
enum err abd_span_open(struct abd *a, struct span_commit commit, struct abd_out *out,
                       struct abd_span **ret);
/* After a CHECK: joins the results of all branches, and notes their stamps and timestamps. */
void abd_span_collect(struct abd *a, struct abd_span *s);
/* Posts the tasks of this step. Returns false if no branch has anything to do in it. */
bool abd_span_post(struct abd_span *s, struct shard_jobs *jobs, enum span_step step);
/* Takes the span off the list of its group. */
void abd_span_unlink(struct abd_span *s);

/* ---- abd_span.c: its steps at the lead ---- */

/* Gives the operation a stage for this span, and begins the CHECK. ENCLAVE_MEMORY, USAGE,
 * COMMIT_DECLINED; the span is then freed, at the latest with the operation. */
enum err abd_span_stage(struct abd *a, struct abd_span *s, struct abd_op *op, uint32_t wait_ms,
                        struct abd_out *out);
/* Begins the CHECK if that has waited for the parent's. */
void abd_span_resume_check(struct abd *a, struct abd_span *s);
/* Applies a decided commit that this replica has not staged. */
void abd_span_follow(struct abd *a, struct abd_span *s, struct tag tag, bool needs_record);
/* Begins to apply the commit of a stage, unless that is under way. */
void abd_span_apply(struct abd *a, struct abd_span *s);
/* Its stage ends. */
void abd_span_detach(struct abd *a, struct abd_span *s);

/* ---- abd_span_disk.c ---- */

/* STG-45: records the whole commit in the lead's journal, unless that says as much already. */
void abd_span_record(struct abd *a, struct abd_span *s, enum span_record record);
/* The same, but a commit that needs no flush gets no record (STG-30). */
void abd_span_record_unless_plain(struct abd *a, struct abd_span *s, enum span_record record);
/* Records that the commit has ended here, in whichever way. */
void abd_span_erase(struct abd *a, struct abd_span *s);
/* Records all of them again, for a snapshot. */
void abd_spans_record_again(struct abd *a);
/* STG-14: a return pauses this replica, and a note takes the place of the span. */
void abd_span_keep_for_return(struct abd *a, struct abd_span *s, bool is_decided);
/* The same for the spans that have no stage, or whose stage is applied. */
void abd_spans_keep_for_return(struct abd *a);
/* STG-47: begins to apply the results of such a note, unless they all lie in this shard. */
enum err abd_span_apply_note(struct abd *a, const struct write_name *name, struct tag tag,
                             struct bytes results, struct abd_out *scratch, bool *ret_has_begun);
void abd_span_end_return(struct abd *a, struct abd_span *s, enum err status);

/* ---- abd_branch.c: the tasks ---- */

/* The branch that holds keys under this number, or NULL. */
struct abd_branch *abd_branch_find(const struct abd *a, uint64_t number);
/* Closes all branches in this group. Their further tasks fail. */
void abd_branches_abandon(struct abd *a);
/* As abd_stages_stop_copy. */
bool abd_branches_stop_copy(const struct abd *a, uint8_t copier);

#endif
