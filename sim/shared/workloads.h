// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_SHARED_WORKLOADS_H
#define SIM_SHARED_WORKLOADS_H

/* What the clients of shared.h send. The names of all keys begin with "s". */

#include "common/prng.h"
#include "gateway/resp/reply.h"
#include "sim/shared/tally.h"

enum workload_kind {
    WORKLOAD_QUEUE,       /* LPUSH and BRPOP in turn, on a list of 1,000 */
    WORKLOAD_LEADERBOARD, /* ZINCRBY and ZREVRANGE in turn, among 10,000 members */
    WORKLOAD_LIMITER,     /* A script that increments a key with a time to live. */
    WORKLOAD_GROUP,       /* XADD, XREADGROUP and XACK */
    WORKLOAD_ZIPF,        /* The limiter, on 1,000 keys that are drawn by Zipf's law. */
    WORKLOAD_PRODUCERS,   /* The queue, with even clients that push and odd ones that pop. */
    WORKLOAD_HANDOFF,     /* Likewise on an empty list, with twice as many that pop. */
    WORKLOAD_COUNTER,     /* INCR, which native clients can send too */
    WORKLOAD_BULLMQ,      /* Jobs by scripts with many keys, some of them computed. */
    WORKLOAD_SIDEKIQ,     /* Jobs by MULTI and BRPOP. */
    WORKLOAD_UNSHARED,    /* The limiter, on a key for each client. */
    WORKLOAD_TWO_KEYS,    /* The limiter, which also increments a second key. */
    WORKLOAD_TAGS,        /* The limiter, on keys with 24 hash tags. */
    WORKLOAD_ROAMING,     /* The same, with a random tag for each request. */
    WORKLOAD_MIXED_TAGS,  /* Some of its scripts also increment a key without a tag. */
    WORKLOAD_COUNTERS,    /* INCR of one of 32 keys, drawn at random. */
    WORKLOADS_N,
};

#define WORKLOAD_COUNTER_KEY "s:count:0"

enum { WORKLOAD_HANDLE_MAX = 48 };

struct workload_client {
    uint32_t number;
    uint32_t step;                    /* Its position in the workload's cycle. */
    unsigned sent_scripts;            /* It sends a script as text once, and then by its hash. */
    char handle[WORKLOAD_HANDLE_MAX]; /* The id of the entry or job that it has taken. */
    bool has_taken;                   /* Its last reply had an element. */
};

/* One pipeline. Its outcome is that of its last reply. */
struct workload_request {
    uint32_t replies_n;
    struct tally_effect effect;
    bool follows_work; /* The client runs a job for one round trip before it sends this. */
    bool ends_job;
};

/* Where a request is written, and what it is made from. */
struct workload_writer {
    struct reply *to;
    struct tally *tally;
    struct prng *prng;
    struct workload_client *client;
    struct workload_request request;
};

struct workload {
    const char *name;
    bool has_jobs;                            /* Its rate is one of jobs, not of requests. */
    void (*fill)(struct workload_writer *w);  /* Writes the first data. It may be NULL. */
    void (*next)(struct workload_writer *w);  /* Writes the client's next request. */
    void (*audit)(struct workload_writer *w); /* Its last reply is for tally_close. */
};

extern const struct workload workloads[WORKLOADS_N];

/* Writes one command of the request. Blanks separate its arguments. */
__attribute__((format(printf, 2, 3))) void workload_command(struct workload_writer *w,
                                                            const char *format, ...);
/* Notes what the client's next request depends on. A request that has failed has an empty reply. */
void workload_take_reply(struct workload_client *c, struct bytes reply);

#endif
