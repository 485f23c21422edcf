// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_REPLICA_REPORT_QUEUE_H
#define DAEMONS_REPLICA_REPORT_QUEUE_H

/* The clients that wait for a node's report. Reports are made in rounds over all shards. */

#include "daemons/replica/node.h"

struct report_queue {
    struct report_asker *next;    /* wait for the next round */
    struct report_asker *waiting; /* wait for the round under way */
};

void report_queue_add(struct report_queue *q, const struct control_action *ask);
/* Asks every shard for its report. */
void report_queue_begin(struct report_queue *q, struct node *n);
/* Once all shards have reported. */
void report_queue_answer(struct report_queue *q, struct node *n, struct control *control);
void report_queue_free(struct report_queue *q);

#endif
