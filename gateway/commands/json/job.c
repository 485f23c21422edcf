// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/json/job.h"

#include "gateway/engine/pages/large.h"
#include "gateway/json/parse.h"
#include "gateway/pubsub/events.h"

/* The parser holds a copy of the text, its values and the compact text. */
enum { PARSER_BYTES_PER_BYTE = 5 };

static uint32_t depth_max(const struct json_job *j)
{
    return (uint32_t)j->call->session->engine->options->nesting_depth;
}

void job_begin(struct json_job *j, struct call *c)
{
    /* Working copies lie in the memory of their batch, which admission control watches. */
    struct memory *memory = call_cell(c, 0)->value.memory;

    *j = (struct json_job){.call = c,
                           .work = {.steps_max = (uint64_t)c->session->engine->options->query_work *
                                                 WORK_STEPS_PER_UNIT,
                                    .poll = call_poll_long,
                                    .context = c},
                           .matches.memory = memory,
                           .value.memory = memory,
                           .result.memory = memory};
    json_edit_init(&j->edit, memory, &j->work);
}

void job_reset(struct json_job *j)
{
    json_path_free(j->path);
    j->path = nullptr;
    json_edit_clear(&j->edit);
    buffer_clear(&j->matches);
    buffer_clear(&j->value);
    buffer_clear(&j->result);
}

void job_end(struct json_job *j)
{
    struct call *c = j->call;

    job_reset(j);
    if (work_is_over_limit(&j->work)) {
        buffer_clear(&c->reply.buffer);
        work_refuse(&j->work, &c->reply);
        call_note_limit(c);
    }
}

bool job_is_good(const struct json_job *j)
{
    return !j->work.has_stopped && !call_has_failed(j->call);
}

bool job_fail(struct json_job *j, const char *error)
{
    buffer_clear(&j->call->reply.buffer);
    reply_error(&j->call->reply, "%s", error);
    return false;
}

bool job_reply_fits(struct json_job *j, const struct buffer *reply)
{
    if (buffer_length(reply) > STEP_BYTES_MAX) {
        call_refuse_long_reply(j->call);
    }
    return job_is_good(j);
}

bool job_load(struct json_job *j, struct cell *cell)
{
    return call_expect_kind(j->call, cell, KIND_JSON) && document_read(j->call, cell, &j->document);
}

bool job_parse_path(struct json_job *j, struct bytes text)
{
    enum { STEPS_PER_BYTE = 32 };
    bool is_limit;

    json_path_free(j->path);
    j->is_legacy = json_path_is_legacy(text);
    j->path = json_path_read(j->result.memory, text, depth_max(j), &j->call->reply, &is_limit);
    if (is_limit) {
        call_note_limit(j->call);
    }
    return j->path != nullptr && work_spend(&j->work, text.n * STEPS_PER_BYTE);
}

bool job_parse_value(struct json_job *j, struct bytes text, struct buffer *to)
{
    enum json_outcome outcome;

    if (!call_may_allocate(j->call, text.n * PARSER_BYTES_PER_BYTE)) {
        return false;
    }
    outcome = json_parse(text, depth_max(j), &j->work, to, &j->call->reply);
    if (outcome == JSON_OVER_LIMIT) {
        call_note_limit(j->call);
    }
    return outcome == JSON_PARSED;
}

bool job_find(struct json_job *j)
{
    buffer_clear(&j->matches);
    json_path_collect(j->path, j->document, &j->work, &j->matches);
    return job_is_good(j);
}

/* Only an edit that inserts an array or an object can deepen the document. */
static bool is_too_deep(struct json_job *j)
{
    const struct bytes texts = buffer_bytes(&j->edit.texts);

    return texts.n > 0 &&
           (memchr(texts.p, '[', texts.n) != nullptr || memchr(texts.p, '{', texts.n) != nullptr) &&
           json_depth(buffer_bytes(&j->result), &j->work) > depth_max(j);
}

bool job_apply_edit(struct json_job *j, size_t *ret_splices_n)
{
    struct call *c = j->call;
    size_t length;

    *ret_splices_n = json_edit_prepare(&j->edit, j->document, &length);
    if (!job_is_good(j) || *ret_splices_n == 0) {
        return job_is_good(j);
    }
    buffer_clear(&j->result);
    if ((length > j->document.n && !document_fits(c, length)) || !call_may_allocate(c, length) ||
        !buffer_resize(&j->result, length)) {
        return false;
    }
    json_edit_apply(&j->edit, j->document, &j->result);
    if (is_too_deep(j)) {
        buffer_clear(&c->reply.buffer);
        json_refuse_depth(depth_max(j), &c->reply);
        call_note_limit(c);
        return false;
    }
    return job_is_good(j);
}

bool job_store(struct json_job *j, size_t i, struct bytes text, const char *event)
{
    struct call *c = j->call;

    if (!job_is_good(j) || !document_write(c, call_cell(c, i), text)) {
        return false;
    }
    call_notify(c, EVENT_MODULE, event, call_key(c, i));
    return true;
}

bool document_restore(struct call *c, struct cell *cell, struct bytes json)
{
    struct json_job j;
    bool is_good;

    job_begin(&j, c);
    is_good = job_parse_value(&j, json, &j.result) && document_fits(c, buffer_length(&j.result)) &&
              (cell == nullptr || document_write(c, cell, buffer_bytes(&j.result)));
    job_end(&j);
    return is_good;
}
