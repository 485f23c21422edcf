// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/report_queue.h"

#include <jansson.h>
#include <openssl/crypto.h>
#include <stdlib.h>

enum { HOT_KEYS_SHOWN = 16 };

struct report_asker {
    struct report_asker *next;
    uint32_t stream;
    bool with_keys;
};

void report_queue_add(struct report_queue *q, const struct control_action *ask)
{
    struct report_asker *a = calloc(1, sizeof(*a));

    if (a != NULL) {
        *a = (struct report_asker){q->next, ask->stream, ask->with_keys};
        q->next = a;
    }
}

static bool has_asker(const struct report_asker *a, bool with_keys)
{
    while (a != NULL && a->with_keys != with_keys) {
        a = a->next;
    }
    return a != NULL;
}

static void free_askers(struct report_asker **list)
{
    while (*list != NULL) {
        struct report_asker *a = *list;

        *list = a->next;
        free(a);
    }
}

void report_queue_begin(struct report_queue *q, struct node *n)
{
    bool with_keys = has_asker(q->next, true);

    *q = (struct report_queue){.waiting = q->next};
    for (uint32_t i = 0; i < n->shards_n; i++) {
        const struct shard_command c = {.kind = SHARD_REPORT,
                                        .log_size = n->log_size,
                                        .hot = with_keys ? &n->shards[i].hot : NULL};

        node_post(n, i, &c);
    }
}

/* Removes the hottest key of all shards from their counts. NULL: there is none. */
static json_t *take_hottest(struct node *n)
{
    struct hot_key *hottest = NULL;
    char hex[2 * HOT_KEY_BYTES + 1] = "";
    double most = 0;

    for (uint32_t i = 0; i < n->shards_n; i++) {
        struct hot_keys *h = &n->shards[i].hot;

        for (struct hot_key *k = h->keys; k < h->keys + HOT_KEYS_N; k++) {
            double rate = (double)hot_key_uses(k) * 1e9 / (double)(h->until_ns - h->since_ns + 1);

            if (rate > most) {
                hottest = k;
                most = rate;
            }
        }
    }
    if (hottest == NULL) {
        return NULL;
    }
    hottest->count = 0;
    (void)OPENSSL_buf2hexstr_ex(hex, sizeof(hex), NULL, hottest->key, hottest->n, '\0');
    return json_pack("{s:s,s:f}", "key_hex", hex, "per_s", most);
}

static json_t *take_hot_keys(struct node *n)
{
    json_t *list = json_array();

    while (json_array_size(list) < HOT_KEYS_SHOWN &&
           json_array_append_new(list, take_hottest(n)) == 0) {
    }
    for (uint32_t i = 0; i < n->shards_n; i++) {
        wipe(&n->shards[i].hot, sizeof(n->shards[i].hot));
    }
    return list;
}

/* With many shards the connections may not fit into a message; the counters must. */
static char *text_of(json_t *report)
{
    const json_t *shards = json_object_get(report, "shards");
    char *text = json_dumps(report, JSON_COMPACT);

    if (text == NULL || strlen(text) <= CONTROL_REPORT_MAX) {
        return text;
    }
    free(text);
    for (size_t i = 0; i < json_array_size(shards); i++) {
        (void)json_array_clear(json_object_get(json_array_get(shards, i), "connections"));
    }
    return json_dumps(report, JSON_COMPACT);
}

static void answer(const struct report_asker *a, bool with_keys, struct node *n,
                   struct control *control)
{
    json_t *report;
    char *text;

    if (!has_asker(a, with_keys)) {
        return;
    }
    report = node_report(n, control);
    if (with_keys) {
        (void)json_object_set_new(report, "hot_keys", take_hot_keys(n));
    }
    text = text_of(report);
    for (; a != NULL && text != NULL && strlen(text) <= CONTROL_REPORT_MAX; a = a->next) {
        if (a->with_keys == with_keys) {
            control_report(control, a->stream, (struct bytes){(const uint8_t *)text, strlen(text)});
        }
    }
    free(text);
    json_decref(report);
}

void report_queue_answer(struct report_queue *q, struct node *n, struct control *control)
{
    answer(q->waiting, false, n, control);
    answer(q->waiting, true, n, control);
    free_askers(&q->waiting);
}

void report_queue_free(struct report_queue *q)
{
    free_askers(&q->next);
    free_askers(&q->waiting);
}
