// SPDX-License-Identifier: Apache-2.0
/* JSON.GET and JSON.MGET, which answer with JSON text. */
#include "gateway/commands/json/job.h"
#include "gateway/engine/string_limits.h"

/* Appends the first match, or a list of all, to the result. */
static bool append_matches(struct json_job *j, bool is_list)
{
    if (!is_list) {
        buffer_append(&j->result, job_match(j, 0)->value);
        return job_reply_fits(j, &j->result);
    }
    json_put_byte(&j->result, '[');
    for (size_t i = 0; i < job_matches_n(j); i++) {
        if (i > 0) {
            json_put_byte(&j->result, ',');
        }
        buffer_append(&j->result, job_match(j, i)->value);
        if (!work_spend(&j->work, job_match(j, i)->value.n) || !job_reply_fits(j, &j->result)) {
            return false;
        }
    }
    json_put_byte(&j->result, ']');
    return true;
}

/* ---- JSON.GET ---- */

struct get_options {
    struct json_style style;
    size_t paths_n;
    bool has_lists; /* One path with `$` makes all of them answer with lists. */
};

/* Returns how many arguments the option at i has, with its name, or 0 for a path. */
static size_t read_option(const struct call *c, size_t i, struct json_style *style)
{
    const struct bytes argument = i + 1 < c->argc ? c->argv[i + 1] : (struct bytes){};

    if (word_is(c->argv[i], "indent")) {
        style->indent = argument;
    } else if (word_is(c->argv[i], "newline")) {
        style->newline = argument;
    } else if (word_is(c->argv[i], "space")) {
        style->space = argument;
    } else {
        return word_is(c->argv[i], "noescape"); /* It has no effect in Redis either. */
    }
    return 2;
}

static bool read_options(struct json_job *j, struct get_options *ret)
{
    struct call *c = j->call;
    size_t i = 2;

    *ret = (struct get_options){};
    while (i < c->argc) {
        const size_t n = read_option(c, i, &ret->style);

        if (word_is(c->argv[i], "format")) {
            reply_error(&c->reply,
                        "ERR FORMAT is not supported; write a member of that name as .format");
            call_note_limit(c);
            return false;
        }
        ret->paths_n += n == 0;
        ret->has_lists |= n == 0 && !json_path_is_legacy(c->argv[i]);
        i += n == 0 ? 1 : n;
    }
    if (i > c->argc) {
        call_fail_arity(c);
    }
    return i == c->argc;
}

static bool append_path(struct json_job *j, struct bytes path, bool is_list)
{
    if (!job_parse_path(j, path) || !job_find(j)) {
        return false;
    }
    if (!is_list && job_matches_n(j) == 0) {
        return job_fail(j, JSON_NO_PATH);
    }
    return append_matches(j, is_list);
}

/* Several paths make an object with a member for each. */
static bool append_paths(struct json_job *j, const struct get_options *o)
{
    const struct call *c = j->call;
    struct json_style ignored;

    if (o->paths_n == 0) {
        return append_path(j, word_of("."), false);
    }
    for (size_t i = 2, n; i < c->argc; i += n == 0 ? 1 : n) {
        n = read_option(c, i, &ignored);
        if (n == 0 && o->paths_n > 1) {
            json_put_byte(&j->result, buffer_length(&j->result) == 0 ? '{' : ',');
            json_quote(c->argv[i], &j->result);
            json_put_byte(&j->result, ':');
        }
        if (n == 0 && !append_path(j, c->argv[i], o->has_lists)) {
            return false;
        }
    }
    if (o->paths_n > 1) {
        json_put_byte(&j->result, '}');
    }
    return true;
}

static void get_parts(struct json_job *j)
{
    struct reply *r = &j->call->reply;
    struct buffer *text = &j->result;
    struct get_options o;

    if (!read_options(j, &o) || !job_load(j, call_cell(j->call, 0))) {
        return;
    }
    if (j->document.n == 0) {
        reply_null(r);
        return;
    }
    if (!append_paths(j, &o)) {
        return;
    }
    if (o.style.indent.n + o.style.newline.n + o.style.space.n > 0) {
        text = &j->value;
        json_format(buffer_bytes(&j->result), &o.style, STEP_BYTES_MAX, &j->work, text);
    }
    if (job_reply_fits(j, text)) {
        reply_bulk(r, buffer_bytes(text));
    }
}

static bool wants_list(const struct call *c)
{
    return !json_path_is_legacy(call_json_path(c));
}

static void then_whole(struct call *c, const struct avo_result *result)
{
    struct bytes text;

    if (result->status != AVO_OK) {
        reply_null(&c->reply);
    } else if (result->kind != KIND_JSON) {
        call_fail(c, AVO_WRONG_KIND);
    } else if (flat_root_text(result_value(result), &text)) {
        document_reply_text(&c->reply, text, wants_list(c));
    } else {
        string_retry_in_batch(c);
    }
}

/* A whole document is one request of the store, like GET. Pages and paths need a batch, in which
 * the command can wait and pause. */
void cmd_json_get(struct call *c)
{
    const bool is_whole = c->argc <= 3 && json_path_is_root(call_json_path(c));
    struct json_job j;

    if (!c->is_on_copies && is_whole) {
        call_request(c, AVO_GET)->flags = AVO_ANY_KIND;
        call_ask(c, then_whole);
    } else if (!c->is_on_copies) {
        string_retry_in_batch(c);
    } else if (is_whole && cell_holds_document(call_cell(c, 0))) {
        document_reply(c, call_cell(c, 0), wants_list(c));
    } else {
        job_begin(&j, c);
        get_parts(&j);
        job_end(&j);
    }
}

/* ---- JSON.MGET ---- */

static bool get_from_key(struct json_job *j, struct cell *cell)
{
    struct reply *r = &j->call->reply;

    buffer_clear(&j->result);
    if (!document_read(j->call, cell, &j->document) || (j->document.n > 0 && !job_find(j))) {
        return false;
    }
    if (j->document.n == 0 || (j->is_legacy && job_matches_n(j) == 0)) {
        reply_null(r);
    } else if (append_matches(j, !j->is_legacy)) {
        reply_bulk(r, buffer_bytes(&j->result));
    }
    return job_reply_fits(j, &r->buffer);
}

void cmd_json_mget(struct call *c)
{
    struct json_job j;

    job_begin(&j, c);
    if (job_parse_path(&j, c->argv[c->argc - 1])) {
        reply_array(&c->reply, c->keys.n);
        for (size_t i = 0; i < c->keys.n && get_from_key(&j, call_cell(c, i)); i++) {
        }
    }
    job_end(&j);
}
