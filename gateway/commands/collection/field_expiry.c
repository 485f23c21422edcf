// SPDX-License-Identifier: Apache-2.0
/* HFE-2, HFE-3: a batch that writes removes due fields itself. Any other waits for a purge, and
 * then runs again. Fields that could not be removed are hidden. */
#include "gateway/commands/collection/field_expiry.h"

#include "common/level.h"
#include "gateway/engine/dates.h"
#include "gateway/engine/internal_call.h"
#include "gateway/engine/zone_reads.h"

enum { PURGE_BYTES_UNITS = 4 }; /* of call_large_bytes: the pages that one command may touch */

/* ---- purges ---- */

struct purge {
    struct internal_call call; /* first */
    purge_done *done;
    void *arg;
};

/* Reads the number on the next line of a reply, which must be of this type. */
static bool take_number(struct bytes *reply, uint8_t type, int64_t *ret)
{
    const uint8_t *end = reply->n == 0 ? NULL : memchr(reply->p, '\n', reply->n);
    const struct bytes line = {reply->p, end == NULL ? 0 : (size_t)(end - reply->p) + 1};

    if (line.n <= strlen(":\r\n") || line.p[0] != type) {
        return false;
    }
    *reply = (struct bytes){line.p + line.n, reply->n - line.n};
    return word_to_integer((struct bytes){line.p + 1, line.n - strlen(":\r\n")}, ret);
}

static void on_purge_reply(struct internal_call *call, struct bytes reply)
{
    const struct purge *p = (struct purge *)call;
    struct purge_result result = {0};
    int64_t n;

    result.has_succeeded = take_number(&reply, '*', &n) &&
                           take_number(&reply, ':', &result.removed_n) &&
                           take_number(&reply, ':', &result.next_ms);
    p->done(p->arg, &result);
}

bool field_expiry_purge(struct engine *e, struct user *u, struct bytes key, purge_done *done,
                        void *arg)
{
    struct purge *p = (struct purge *)internal_call_start(e, u, "avocado.hpurge", key, sizeof(*p));

    if (p != NULL) {
        p->call.done = on_purge_reply;
        p->done = done;
        p->arg = arg;
    }
    return p != NULL;
}

/* ---- in a batch that writes ---- */

static uint64_t removals_max(const struct call *c, const struct collection *s)
{
    const uint64_t budget = PURGE_BYTES_UNITS * call_large_bytes(c), bytes = collection_bytes(s);

    return bytes <= budget ? UINT64_MAX
                           : 1 + budget / (OBJECT_PAGE_BYTES + bytes / (collection_count(s) + 1));
}

static void remove_due_fields(struct call *c, struct cell *cell, const struct collection *s,
                              int64_t now_ms)
{
    const struct bytes key = cell_key(cell);
    const uint64_t due_n = hash_count_due(s, now_ms), most = removals_max(c, s);
    const bool is_whole = due_n == collection_count(s);
    const uint64_t n = is_whole || due_n <= most ? due_n : most;

    if (!is_whole) {
        hash_remove_earliest(s, n);
        cell->hidden_until_ms = n < due_n ? now_ms : 0;
        object_ignore_growth(s->object); /* OBJ-7 */
        field_expiry_expect(c, s);
    }
    (void)batch_count_expired_fields(c->batch, n);
    call_notify_in(c, key_space_of(key), EVENT_HASH, "hexpired", key_name(key));
    if (is_whole) {
        cell_delete(cell);
        call_notify_in(c, key_space_of(key), EVENT_GENERIC, "del", key_name(key));
    }
}

/* ---- in any other batch ---- */

static bool may_purge(const struct user *u, struct bytes key)
{
    return u->replicas != 0 &&
           access_lacks_key(&u->copied.access, ACCESS_READ | ACCESS_WRITE, key_name(key)) == 0;
}

/* Prefers the session's own user. NULL: no user of this gateway may write the key. */
static struct user *find_writer(const struct session *s, struct bytes key)
{
    struct user *u = s->user;

    if (!may_purge(u, key)) {
        LIST_FOREACH (u, &s->engine->users, link) {
            if (!u->is_leaving && may_purge(u, key)) {
                break;
            }
        }
    }
    return u;
}

static void on_purged(void *batch, const struct purge_result *result)
{
    /* After a failure the fields are still there, and the batch hides them. But a purge that finds
     * none due has run by the clock of an executor, which would go on showing them. */
    for (struct call *c = batch_first_step(batch); c != nullptr; c = TAILQ_NEXT(c, step_link)) {
        if (result->has_succeeded && result->removed_n == 0 && result->next_ms > 1 &&
            result->next_ms <= c->fields_date_ms) {
            c->fields_date_ms = result->next_ms - 1;
        }
    }
    batch_interrupt(batch);
    batch_note_answer(batch, AVO_OK);
}

/* False: there can be none. */
static bool await_purge(struct call *c, struct bytes key)
{
    struct user *u = find_writer(c->session, key);

    if (u == NULL || !batch_may_await_write(c->batch) ||
        !field_expiry_purge(c->session->engine, u, key, on_purged, c->batch)) {
        return false;
    }
    batch_await_write(c->batch);
    return true;
}

static bool removes_by_itself(const struct call *c, struct cell *cell)
{
    return batch_writes(c->batch) && may_purge(c->session->user, cell_key(cell));
}

void field_expiry_check(struct call *c, struct cell *cell, const struct collection *s)
{
    const int64_t now_ms = call_cluster_date_ms(c);

    if (hash_next_deadline(s) > now_ms) {
        return;
    }
    if (removes_by_itself(c, cell)) {
        remove_due_fields(c, cell, s, now_ms);
    } else {
        cell->hidden_until_ms = now_ms;
    }
}

/* A field that has become due since the step's first evaluation was alive during that step. It is
 * shown, or steady deadlines would make the step wait for one purge after the other. */
int64_t field_expiry_hidden_until(struct call *c, const struct cell *cell)
{
    const int64_t now_ms = call_cluster_date_ms(c);
    struct call *step = call_step(c);

    if (step->fields_date_ms == 0 || now_ms < step->fields_date_ms) { /* Clocks can step back. */
        step->fields_date_ms = now_ms;
    }
    return cell->hidden_until_ms < step->fields_date_ms ? cell->hidden_until_ms
                                                        : step->fields_date_ms;
}

void field_expiry_hide(struct call *c, struct cell *cell, struct collection *s)
{
    s->hidden_until_ms = field_expiry_hidden_until(c, cell);
    if (hash_next_deadline(s) > s->hidden_until_ms || removes_by_itself(c, cell) ||
        planted(c->session->engine->plants, GATEWAY_PLANT_FIELDS_ONLY_HIDDEN)) {
        return;
    }
    /* The nearest replica may miss the purge. */
    if (zone_reads_fall_back(c->batch) || await_purge(c, cell_key(cell))) {
        cell->hidden_until_ms = 0; /* The batch runs again, and one purge serves all its steps. */
    }
}

/* Opening the hash does the work. */
static void cmd_hpurge(struct call *c)
{
    const uint64_t before = batch_count_expired_fields(c->batch, 0);
    struct collection s = {0};

    if (call_cell(c, 0)->kind != AVO_HASH || open_collection(c, 1, AVO_HASH, &s)) {
        reply_array(&c->reply, 2);
        reply_integer(&c->reply, (int64_t)(batch_count_expired_fields(c->batch, 0) - before));
        reply_integer(&c->reply, hash_next_deadline(&s));
    }
}

static const struct command rows[] = {
    {"avocado.hpurge", 2, KEYS_FIRST, CHANGES, CAT_HASH, cmd_hpurge, "key",
     "Removes expired fields now. Returns their number, and when the next field expires or 0."},
};

const struct family field_expiry_family = {"hash", FAMILY_COMMANDS(rows)};
