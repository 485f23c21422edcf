// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_STATES_H
#define GATEWAY_ENGINE_STATES_H

/*
 * The states of a command, of a batch, and of a connection's place among the engines. states.c
 * lists the transitions and checks each one. "The life of a Redis command" in
 * docs/internals/architecture.md draws the first two machines, and GW-70 has the third.
 */

struct batch;
struct call;
struct session;

enum call_state {
    CALL_RECEIVED,  /* It is parsed, and waits until the commands before it let it start. */
    CALL_RUNNING,   /* It is being checked, or its handler runs outside of any batch. */
    CALL_QUEUED,    /* It belongs to a MULTI, and is answered with QUEUED. */
    CALL_READY,     /* It is a step that waits for the earlier steps of its connection. */
    CALL_DIRECT,    /* It is a step that has gone to the store without a batch. */
    CALL_BATCHED,   /* It is a step of a batch. */
    CALL_FORWARDED, /* It is a step that has gone to the executor. */
    CALL_PARKED,    /* It is a blocking command that waits for a key to change. */
    CALL_DONE,      /* It has its reply. */
};

enum batch_state {
    BATCH_WAITING,    /* It waits for the locks of its keys. Steps can still join it. */
    BATCH_READING,    /* The reads of its keys are under way. */
    BATCH_VALIDATING, /* A long reader has its reads validated before it is evaluated. */
    BATCH_RUNNABLE,   /* It waits for a fiber, or for its fiber to be resumed. */
    BATCH_EVALUATING, /* Its steps run. */
    BATCH_SUSPENDED,  /* A step waits for a page, a scan or a further key. */
    BATCH_PAUSED,     /* A step lets other connections run. */
    BATCH_WRITING,    /* Its writes go to the store, or into its transaction. */
    BATCH_COMMITTING, /* Its transaction commits, if it has one. */
    BATCH_RESTARTING, /* An attempt has failed. The next one keeps the locks. */
    BATCH_REQUEUING,  /* An attempt has met a conflict. The next one waits for the locks again. */
    BATCH_ENDING,     /* It has released its locks, and its transaction is being freed. */
};

enum place_state {
    PLACE_AT_MAIN,   /* It runs any command. */
    PLACE_LEAVING,   /* It finishes its commands and its MULTI, and then goes to an extra engine. */
    PLACE_AT_EXTRA,  /* It runs the commands whose effects lie in the store. */
    PLACE_RETURNING, /* It starts no step, and goes to the main engine once none is running. */
};

void place_enter(struct session *s, enum place_state next);
void call_enter(struct call *c, enum call_state next);
void batch_enter(struct batch *b, enum batch_state next);

#endif
