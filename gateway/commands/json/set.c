// SPDX-License-Identifier: Apache-2.0
/* The commands that place or remove values of any type. */
#include "gateway/commands/json/job.h"
#include "gateway/json/names.h"
#include "gateway/pubsub/events.h"

enum place_mode { PLACE_ALWAYS, PLACE_IF_ABSENT, PLACE_IF_PRESENT, PLACE_MERGED };

/* ---- placing a value ---- */

/* A path without a match may name a new member of an object. */
static bool add_member(struct json_job *j)
{
    struct json_item parent;

    if (!json_path_is_singular(j->path)) {
        return job_fail(j, "ERR wrong static path");
    }
    if (job_matches_n(j) > 0) {
        return true;
    }
    parent = json_path_parent(j->path, j->document, &j->work);
    if (parent.name.n == 0) {
        return job_fail(j, "ERR array index out of range");
    }
    if (json_type_of(parent.value) != JSON_OBJECT) {
        return true;
    }
    buffer_append(&j->edit.texts, word_of(json_inside(parent.value).n > 0 ? "," : ""));
    if (!job_parse_value(j, parent.name, &j->edit.texts)) { /* It may be no UTF-8. */
        return false;
    }
    json_put_byte(&j->edit.texts, ':');
    buffer_append(&j->edit.texts, buffer_bytes(&j->value));
    json_edit_append(&j->edit, parent.value, json_edit_part_from(&j->edit, 0));
    return true;
}

static void replace_matches(struct json_job *j, enum place_mode how)
{
    const struct bytes value = buffer_bytes(&j->value);
    struct json_part part =
        how == PLACE_MERGED ? (struct json_part){} : json_edit_add_text(&j->edit, value);

    for (size_t i = 0; i < job_matches_n(j) && job_is_good(j); i++) {
        if (how == PLACE_MERGED) {
            const size_t at = buffer_length(&j->edit.texts);

            json_merge(job_match(j, i)->value, value, &j->work, &j->edit.texts);
            part = json_edit_part_from(&j->edit, at);
        }
        json_edit_replace(&j->edit, job_match(j, i)->value, part);
    }
}

/* Makes the new document the result, which stays empty if nothing changes. */
static bool place_within(struct json_job *j, struct bytes path, enum place_mode how)
{
    size_t splices_n;

    if (!job_parse_path(j, path) || !job_find(j)) {
        return false;
    }
    if (job_matches_n(j) > 0 && how != PLACE_IF_ABSENT) {
        replace_matches(j, how);
    } else if (how != PLACE_IF_PRESENT && !add_member(j)) {
        return false;
    }
    return job_apply_edit(j, &splices_n);
}

/* The same for any path. `pending` is what the command has already made of the cell's document, or
 * is empty. To replace the root, it does not need the old value. */
static bool place(struct json_job *j, struct cell *cell, struct bytes pending,
                  const struct bytes path_and_value[static 2], enum place_mode how)
{
    const struct bytes path = path_and_value[0];
    const bool exists = cell->exists || pending.n > 0;

    if (!call_expect_kind(j->call, cell, KIND_JSON) ||
        !job_parse_value(j, path_and_value[1], &j->value)) {
        return false;
    }
    if (exists && (!json_path_is_root(path) || how == PLACE_MERGED)) {
        j->document = pending;
        return (pending.n > 0 || job_load(j, cell)) && place_within(j, path, how);
    }
    if (how == (exists ? PLACE_IF_ABSENT : PLACE_IF_PRESENT)) {
        return true;
    }
    if (!json_path_is_root(path)) {
        return job_fail(j, "ERR new objects must be created at the root");
    }
    buffer_move(&j->result, &j->value);
    return document_fits(j->call, buffer_length(&j->result));
}

static void place_and_store(struct call *c, enum place_mode how)
{
    struct json_job j;

    job_begin(&j, c);
    if (place(&j, call_cell(c, 0), (struct bytes){}, c->argv + 2, how)) {
        if (buffer_length(&j.result) == 0) {
            reply_null(&c->reply);
        } else if (job_store(&j, 0, buffer_bytes(&j.result), c->command->name)) {
            reply_ok(&c->reply);
        }
    }
    job_end(&j);
}

static void refuse_options(struct call *c)
{
    for (size_t i = 4; i < c->argc; i++) {
        if (word_is(c->argv[i], "format") || word_is(c->argv[i], "fpha")) {
            reply_error(&c->reply, "ERR %.*s is not supported", WORD_QUOTE(c->argv[i]));
            call_note_limit(c);
            return;
        }
    }
    call_fail_syntax(c);
}

void cmd_json_set(struct call *c)
{
    if (c->argc == 4) {
        place_and_store(c, PLACE_ALWAYS);
    } else if (c->argc == 5 && word_is(c->argv[4], "nx")) {
        place_and_store(c, PLACE_IF_ABSENT);
    } else if (c->argc == 5 && word_is(c->argv[4], "xx")) {
        place_and_store(c, PLACE_IF_PRESENT);
    } else {
        refuse_options(c);
    }
}

void cmd_json_merge(struct call *c)
{
    if (c->argc == 4) {
        place_and_store(c, PLACE_MERGED);
    } else {
        refuse_options(c);
    }
}

/* ---- JSON.MSET ---- */

/* Leaves the new document of each key in `texts`, at the index of the key's first use. */
static bool place_all(struct json_job *j, struct buffer *texts)
{
    struct call *c = j->call;
    struct json_names keys;
    bool is_good = json_names_init(&keys, j->result.memory, &j->work, c->keys.n);

    for (size_t i = 0; is_good && i < c->keys.n; i++) {
        struct json_name *key = json_names_add(&keys, call_key(c, i));

        key->pointer = key->pointer != nullptr ? key->pointer : &texts[i];
        is_good = place(j, call_cell(c, i), buffer_bytes(key->pointer),
                        c->argv + key_place(c->keys, i) + 1, PLACE_ALWAYS);
        if (buffer_length(&j->result) > 0) {
            buffer_clear(key->pointer);
            buffer_move(key->pointer, &j->result);
        }
        job_reset(j);
    }
    json_names_fini(&keys);
    return is_good;
}

/* An error must leave all keys as they were, so nothing is written before the end. */
static void set_all(struct json_job *j)
{
    struct call *c = j->call;
    struct memory *memory = j->result.memory;
    struct buffer *texts = memory_take(memory, c->keys.n * sizeof(*texts));
    bool is_good;

    if (texts == nullptr) {
        return;
    }
    for (size_t i = 0; i < c->keys.n; i++) {
        texts[i] = (struct buffer){.memory = memory};
    }
    is_good = place_all(j, texts);
    for (size_t i = 0; i < c->keys.n; i++) {
        if (is_good && buffer_length(&texts[i]) > 0) {
            is_good = job_store(j, i, buffer_bytes(&texts[i]), c->command->name);
        }
        buffer_clear(&texts[i]);
    }
    memory_give(memory, texts, c->keys.n * sizeof(*texts));
    if (is_good) {
        reply_ok(&c->reply);
    }
}

void cmd_json_mset(struct call *c)
{
    struct json_job j;

    if (c->keys.n == 0) {
        call_fail_arity(c);
        return;
    }
    job_begin(&j, c);
    set_all(&j);
    job_end(&j);
}

/* ---- removing ---- */

static void delete_key(struct call *c, size_t deleted_n)
{
    cell_delete(call_cell(c, 0));
    call_notify(c, EVENT_MODULE, "json.del", call_key(c, 0));
    reply_integer(&c->reply, (int64_t)deleted_n);
}

static void delete_matches(struct json_job *j)
{
    struct call *c = j->call;
    size_t n;

    if (!job_load(j, call_cell(c, 0)) || !job_parse_path(j, c->argv[2]) || !job_find(j)) {
        return;
    }
    for (size_t i = 0; i < job_matches_n(j); i++) {
        json_edit_remove(&j->edit, job_match(j, i), job_match(j, i));
    }
    if (!job_apply_edit(j, &n)) {
        return;
    }
    /* As in Redis 8, the key goes with the last item of its root. */
    if (n > 0 && json_inside(buffer_bytes(&j->result)).n == 0) {
        delete_key(c, n);
    } else if (n == 0 || job_store(j, 0, buffer_bytes(&j->result), "json.del")) {
        reply_integer(&c->reply, (int64_t)n);
    }
}

void cmd_json_del(struct call *c)
{
    struct json_job j;

    if (c->argc > 3) {
        call_fail_arity(c);
    } else if (!call_cell(c, 0)->exists) {
        reply_integer(&c->reply, 0);
    } else if (!json_path_is_root(call_json_path(c))) {
        job_begin(&j, c);
        delete_matches(&j);
        job_end(&j);
    } else if (call_expect_kind(c, call_cell(c, 0), KIND_JSON)) {
        delete_key(c, 1);
    }
}

static bool clear_matches(struct json_job *j, size_t *ret_n)
{
    struct call *c = j->call;

    if (!job_load(j, call_cell(c, 0))) {
        return false;
    }
    if (j->document.n == 0) {
        return job_fail(j, JSON_NO_KEY);
    }
    if (!job_parse_path(j, call_json_path(c)) || !job_find(j)) {
        return false;
    }
    const struct json_part zero = json_edit_add_text(&j->edit, word_of("0"));

    for (size_t i = 0; i < job_matches_n(j); i++) {
        const struct bytes value = job_match(j, i)->value;
        const enum json_type type = json_type_of(value);

        if ((type == JSON_ARRAY || type == JSON_OBJECT) && json_inside(value).n > 0) {
            json_edit_replace(&j->edit, json_inside(value), (struct json_part){});
        } else if (type == JSON_NUMBER && json_to_double(value) != 0) {
            json_edit_replace(&j->edit, value, zero);
        }
    }
    return job_apply_edit(j, ret_n) &&
           (*ret_n == 0 || job_store(j, 0, buffer_bytes(&j->result), c->command->name));
}

void cmd_json_clear(struct call *c)
{
    struct json_job j;
    size_t n = 0;

    job_begin(&j, c);
    if (c->argc > 3) {
        call_fail_arity(c);
    } else if (clear_matches(&j, &n)) {
        reply_integer(&c->reply, (int64_t)n);
    }
    job_end(&j);
}
