// SPDX-License-Identifier: Apache-2.0
/*
 * The commands that do the same to each match of one type. With `$`, the reply is a list with null
 * for matches of other types. With a legacy path it is about one match: the first for a read, and
 * the last one that has the type for a write.
 */
#include "gateway/commands/json/job.h"
#include "gateway/json/compare.h"
#include "gateway/resp/number.h"

#include <math.h>
#include <stdckdint.h>

enum { MATCH_STEPS = 20 };

struct operation;

struct task {
    struct json_job job;
    const struct operation *operation;
    struct reply *reply;
    bool is_list;
    bool is_text;       /* The list is JSON text, which job.result collects. */
    int64_t numbers[2]; /* from the arguments */
    size_t values_n;
};

/* An error that is nullptr stands for a reply of null. */
struct operation {
    enum json_type type;
    bool takes_any_type;
    size_t argc_max; /* 0: any number */
    const char *no_key;
    const char *legacy_no_key, *legacy_no_match, *legacy_wrong_type;
    /* Reads the arguments behind the path. May be nullptr. */
    bool (*prepare)(struct task *t);
    /* Replies for one match, and adds its splices to the edit. */
    bool (*apply)(struct task *t, struct bytes value);
};

#define EXPECTED(type) "WRONGTYPE wrong type of path value - expected " type
#define NO_PATH_OR(problem) "ERR Path does not exist or " problem
/* The errors of an operation that writes. */
#define WRITE_ERRORS(problem)                                                                      \
    .no_key = JSON_NO_KEY, .legacy_no_key = JSON_NO_KEY, .legacy_no_match = NO_PATH_OR(problem)

static bool writes(const struct task *t)
{
    return (t->job.call->command->flags & COMMAND_WRITE) != 0;
}

static bool reply_nothing(struct task *t, const char *error)
{
    if (error != nullptr) {
        return job_fail(&t->job, error);
    }
    reply_null(t->reply);
    return false;
}

static bool has_type(const struct task *t, struct bytes value)
{
    return t->operation->takes_any_type || json_type_of(value) == t->operation->type;
}

static bool apply_to_list(struct task *t)
{
    struct json_job *j = &t->job;

    if (t->is_text) {
        json_put_byte(&j->result, '[');
    } else {
        reply_array(t->reply, job_matches_n(j));
    }
    for (size_t i = 0; i < job_matches_n(j); i++) {
        if (t->is_text && i > 0) {
            json_put_byte(&j->result, ',');
        }
        if (has_type(t, job_match(j, i)->value)) {
            if (!t->operation->apply(t, job_match(j, i)->value)) {
                return false;
            }
        } else if (t->is_text) {
            buffer_append(&j->result, word_of("null"));
        } else {
            reply_null(t->reply);
        }
        if (!work_spend(&j->work, MATCH_STEPS) || !job_reply_fits(j, &t->reply->buffer)) {
            return false;
        }
    }
    if (t->is_text) {
        json_put_byte(&j->result, ']');
        reply_bulk(t->reply, buffer_bytes(&j->result));
    }
    return true;
}

static bool apply_to_one(struct task *t)
{
    const struct operation *op = t->operation;
    struct json_job *j = &t->job;
    const size_t n = writes(t) ? job_matches_n(j) : job_matches_n(j) > 0;
    bool has_applied = false;

    for (size_t i = 0; i < n && work_spend(&j->work, MATCH_STEPS); i++) {
        if (has_type(t, job_match(j, i)->value)) {
            buffer_clear(&t->reply->buffer);
            has_applied = true;
            if (!op->apply(t, job_match(j, i)->value)) {
                return false;
            }
        }
    }
    return has_applied ||
           reply_nothing(t, n == 0 || writes(t) ? op->legacy_no_match : op->legacy_wrong_type);
}

static bool perform(struct task *t, struct bytes path)
{
    const struct operation *op = t->operation;
    struct json_job *j = &t->job;
    struct call *c = j->call;
    size_t splices_n;

    if (op->argc_max != 0 && c->argc > op->argc_max) {
        call_fail_arity(c);
        return false;
    }
    if (!job_parse_path(j, path)) {
        return false;
    }
    t->is_list = !j->is_legacy;
    if ((op->prepare != nullptr && !op->prepare(t)) || !job_load(j, call_cell(c, 0))) {
        return false;
    }
    if (j->document.n == 0) {
        return reply_nothing(t, j->is_legacy ? op->legacy_no_key : op->no_key);
    }
    return job_find(j) && (t->is_list ? apply_to_list(t) : apply_to_one(t)) &&
           job_apply_edit(j, &splices_n) &&
           (splices_n == 0 || job_store(j, 0, buffer_bytes(&j->result), c->command->name));
}

static void run_at(struct call *c, const struct operation *op, struct bytes path)
{
    struct task t = {.operation = op, .reply = &c->reply};

    job_begin(&t.job, c);
    (void)perform(&t, path);
    job_end(&t.job);
}

static void run(struct call *c, const struct operation *op)
{
    run_at(c, op, call_json_path(c));
}

/* ---- types and lengths ---- */

static bool reply_type(struct task *t, struct bytes value)
{
    static const char *const names[] = {[JSON_NULL] = "null",     [JSON_BOOLEAN] = "boolean",
                                        [JSON_NUMBER] = "number", [JSON_STRING] = "string",
                                        [JSON_ARRAY] = "array",   [JSON_OBJECT] = "object"};
    const enum json_type type = json_type_of(value);

    reply_text(t->reply, type == JSON_NUMBER && json_is_integer(value) ? "integer" : names[type]);
    return true;
}

/* In RESP3, Redis puts the reply into a further list. */
void cmd_json_type(struct call *c)
{
    struct buffer inner = {.memory = c->reply.buffer.memory};

    run(c, &(struct operation){.takes_any_type = true, .argc_max = 3, .apply = reply_type});
    if (c->reply.resp3 && !word_has_prefix(buffer_bytes(&c->reply.buffer), word_of("-"))) {
        buffer_move(&inner, &c->reply.buffer);
        reply_array(&c->reply, 1);
        buffer_move(&c->reply.buffer, &inner);
    }
}

static int64_t length_of(struct task *t, struct bytes value)
{
    if (json_type_of(value) != JSON_STRING) {
        return (int64_t)json_count_items(value, &t->job.work);
    }
    (void)work_spend(&t->job.work, value.n);
    return (int64_t)json_unquoted_length(value);
}

static bool reply_length(struct task *t, struct bytes value)
{
    reply_integer(t->reply, length_of(t, value));
    return true;
}

void cmd_json_strlen(struct call *c)
{
    run(c, &(struct operation){JSON_STRING, .argc_max = 3, .no_key = JSON_NO_KEY,
                               .legacy_no_match = JSON_NO_PATH,
                               .legacy_wrong_type = EXPECTED("string"), .apply = reply_length});
}

void cmd_json_arrlen(struct call *c)
{
    run(c, &(struct operation){
               JSON_ARRAY, .argc_max = 3, .no_key = JSON_NO_KEY, .legacy_no_match = JSON_NO_PATH,
               .legacy_wrong_type = NO_PATH_OR("not an array"), .apply = reply_length});
}

void cmd_json_objlen(struct call *c)
{
    run(c, &(struct operation){JSON_OBJECT, .argc_max = 3, .no_key = NO_PATH_OR("not an object"),
                               .legacy_wrong_type = EXPECTED("object"), .apply = reply_length});
}

static bool reply_names(struct task *t, struct bytes object)
{
    struct json_items members = json_items_of(object, &t->job.work);

    reply_array(t->reply, (size_t)length_of(t, object));
    for (struct json_item member; json_items_next(&members, &member);) {
        reply_bulk_begin(t->reply, json_unquoted_length(member.name));
        json_unquote(member.name, &t->reply->buffer);
        reply_bulk_end(t->reply);
    }
    return true;
}

void cmd_json_objkeys(struct call *c)
{
    run(c, &(struct operation){JSON_OBJECT, .argc_max = 3, .no_key = JSON_NO_KEY,
                               .legacy_wrong_type = NO_PATH_OR("not an object"),
                               .apply = reply_names});
}

/* ---- booleans, strings and numbers ---- */

static bool toggle(struct task *t, struct bytes value)
{
    const bool is_true = value.p[0] == 'f';
    const struct bytes text = word_of(is_true ? "true" : "false");

    json_edit_replace(&t->job.edit, value, json_edit_add_text(&t->job.edit, text));
    if (t->is_list) {
        reply_integer(t->reply, is_true);
    } else {
        reply_bulk(t->reply, text);
    }
    return true;
}

void cmd_json_toggle(struct call *c)
{
    run(c, &(struct operation){JSON_BOOLEAN, WRITE_ERRORS("not a bool"), .apply = toggle});
}

static bool read_suffix(struct task *t)
{
    struct json_job *j = &t->job;

    if (!job_parse_value(j, j->call->argv[j->call->argc - 1], &j->value)) {
        return false;
    }
    if (json_type_of(buffer_bytes(&j->value)) != JSON_STRING) {
        return job_fail(j, EXPECTED("string"));
    }
    t->numbers[0] = length_of(t, buffer_bytes(&j->value));
    buffer_append(&j->edit.texts, json_inside(buffer_bytes(&j->value)));
    return true;
}

static bool append_suffix(struct task *t, struct bytes string)
{
    json_edit_append(&t->job.edit, string, json_edit_part_from(&t->job.edit, 0));
    reply_integer(t->reply, length_of(t, string) + t->numbers[0]);
    return true;
}

void cmd_json_strappend(struct call *c)
{
    run_at(c,
           &(struct operation){JSON_STRING, .argc_max = 4, WRITE_ERRORS("not a string"),
                               .prepare = read_suffix, .apply = append_suffix},
           c->argc > 3 ? c->argv[2] : word_of("."));
}

/* RESP3 has a list of numbers for any path, and RESP2 has JSON text. */
static bool read_operand(struct task *t)
{
    struct json_job *j = &t->job;

    t->is_text = t->is_list && !t->reply->resp3;
    t->is_list |= t->reply->resp3;
    return job_parse_value(j, j->call->argv[3], &j->value) &&
           (json_type_of(buffer_bytes(&j->value)) == JSON_NUMBER ||
            job_fail(j, "ERR bad input number"));
}

/* Appends the result to the edit's texts. Two integers give an integer, and all else a double. */
static bool append_result(struct task *t, struct bytes number)
{
    const bool multiplies = (t->job.call->command->flags & JSON_MULTIPLIES) != 0;
    const struct bytes operand = buffer_bytes(&t->job.value);
    struct buffer *to = &t->job.edit.texts;
    uint8_t room[NUMBER_DOUBLE_MAX];
    int64_t a, b, whole;

    if (word_to_integer(number, &a) && word_to_integer(operand, &b)) {
        if (multiplies ? ckd_mul(&whole, a, b) : ckd_add(&whole, a, b)) {
            return job_fail(&t->job, "ERR numeric overflow");
        }
        buffer_append(to, word_from_integer(whole, room));
        return true;
    }
    const double x = json_to_double(number), y = json_to_double(operand);
    const double result = multiplies ? x * y : x + y;
    const struct bytes text = number_from_double(result, room);

    buffer_append(to, text);
    buffer_append(to, word_of(json_is_integer(text) ? ".0" : ""));
    return isfinite(result) || job_fail(&t->job, "ERR result is not a number");
}

static bool calculate(struct task *t, struct bytes number)
{
    enum { CALCULATION_STEPS = 200 };
    struct json_edit *edit = &t->job.edit;
    const size_t at = buffer_length(&edit->texts);
    int64_t whole;

    if (!append_result(t, number) || !work_spend(edit->work, CALCULATION_STEPS) ||
        !job_is_good(&t->job)) {
        return false;
    }
    const struct json_part part = json_edit_part_from(edit, at);
    const struct bytes text = {edit->texts.p + at, part.n};

    json_edit_replace(edit, number, part);
    if (t->is_text) {
        buffer_append(&t->job.result, text);
    } else if (!t->is_list) {
        reply_bulk(t->reply, text);
    } else if (word_to_integer(text, &whole)) {
        reply_integer(t->reply, whole);
    } else {
        reply_double(t->reply, json_to_double(text));
    }
    return true;
}

void cmd_json_calculate(struct call *c)
{
    run(c, &(struct operation){JSON_NUMBER, WRITE_ERRORS("does not contains a number"),
                               .prepare = read_operand, .apply = calculate});
}

/* ---- arrays ---- */

/* Reads the arguments from `first` on into `numbers`, as far as there are any. */
static bool read_numbers(struct task *t, size_t first)
{
    struct call *c = t->job.call;

    for (size_t i = first; i < c->argc; i++) {
        if (!call_integer(c, c->argv[i], &t->numbers[i - first])) {
            return false;
        }
    }
    return true;
}

/* A negative index counts from the end. The result is the nearest index of an array with n > 0
 * elements. */
static int64_t nearest_index(int64_t index, int64_t n)
{
    if (index < 0) {
        return index < -n ? 0 : n + index;
    }
    return index < n ? index : n - 1;
}

/* The index is one that the array has. */
static struct json_item element_at(struct task *t, struct bytes array, int64_t index)
{
    struct json_items elements = json_items_of(array, &t->job.work);
    struct json_item element;

    for (int64_t i = 0; i <= index; i++) {
        if (!json_items_next(&elements, &element)) { /* The work has stopped. */
            return (struct json_item){.value = array};
        }
    }
    return element;
}

/* The edit's texts become the values with a comma before, between and behind them. */
static bool read_values(struct task *t, size_t first)
{
    struct json_job *j = &t->job;

    t->values_n = j->call->argc - first;
    for (size_t i = first; i < j->call->argc; i++) {
        json_put_byte(&j->edit.texts, ',');
        if (!job_parse_value(j, j->call->argv[i], &j->edit.texts)) {
            return false;
        }
    }
    json_put_byte(&j->edit.texts, ',');
    return true;
}

static bool read_appended(struct task *t)
{
    return read_values(t, 3);
}

static bool read_inserted(struct task *t)
{
    return call_integer(t->job.call, t->job.call->argv[3], &t->numbers[0]) && read_values(t, 4);
}

static bool insert(struct task *t, struct bytes array)
{
    struct json_edit *edit = &t->job.edit;
    const size_t length = buffer_length(&edit->texts);
    const int64_t n = length_of(t, array);
    int64_t index = t->numbers[0] < 0 ? t->numbers[0] + n : t->numbers[0];

    index = t->operation->prepare == read_appended ? n : index;
    if (index < 0 || index > n) {
        return job_fail(&t->job, "ERR index out of bounds");
    }
    if (index < n) {
        json_edit_replace(edit, (struct bytes){element_at(t, array, index).value.p, 0},
                          (struct json_part){1, length - 1});
    } else {
        json_edit_append(edit, array,
                         n > 0 ? (struct json_part){0, length - 1}
                               : (struct json_part){1, length - 2});
    }
    reply_integer(t->reply, n + (int64_t)t->values_n);
    return true;
}

void cmd_json_arrappend(struct call *c)
{
    run(c, &(struct operation){JSON_ARRAY, WRITE_ERRORS("not an array"), .prepare = read_appended,
                               .apply = insert});
}

void cmd_json_arrinsert(struct call *c)
{
    run(c, &(struct operation){JSON_ARRAY, WRITE_ERRORS("not an array"), .prepare = read_inserted,
                               .apply = insert});
}

static bool read_popped(struct task *t)
{
    t->numbers[0] = -1;
    return read_numbers(t, 3);
}

static bool pop(struct task *t, struct bytes array)
{
    const int64_t n = length_of(t, array);

    if (n == 0) {
        reply_null(t->reply);
        return true;
    }
    const struct json_item element = element_at(t, array, nearest_index(t->numbers[0], n));

    json_edit_remove(&t->job.edit, &element, &element);
    reply_bulk(t->reply, element.value);
    return true;
}

void cmd_json_arrpop(struct call *c)
{
    run(c, &(struct operation){JSON_ARRAY, .argc_max = 4, WRITE_ERRORS("not an array"),
                               .prepare = read_popped, .apply = pop});
}

static bool read_kept(struct task *t)
{
    return read_numbers(t, 3);
}

/* Removes the elements from `first` to before `end`. */
static void remove_elements(struct task *t, struct bytes array, int64_t first, int64_t end)
{
    if (first < end) {
        const struct json_item from = element_at(t, array, first),
                               to = element_at(t, array, end - 1);

        json_edit_remove(&t->job.edit, &from, &to);
    }
}

static bool trim(struct task *t, struct bytes array)
{
    const int64_t n = length_of(t, array);
    const int64_t first = t->numbers[0] >= n ? n : nearest_index(t->numbers[0], n);
    const int64_t end = n == 0 ? 0 : nearest_index(t->numbers[1], n) + 1;

    remove_elements(t, array, 0, first < end ? first : n);
    remove_elements(t, array, first < end ? end : n, n);
    reply_integer(t->reply, first < end ? end - first : 0);
    return true;
}

void cmd_json_arrtrim(struct call *c)
{
    run(c, &(struct operation){JSON_ARRAY, WRITE_ERRORS("not an array"), .prepare = read_kept,
                               .apply = trim});
}

static bool read_wanted(struct task *t)
{
    return read_numbers(t, 4) && job_parse_value(&t->job, t->job.call->argv[3], &t->job.value);
}

/* Here Redis tells an integer from an equal number with a fraction. */
static bool is_wanted(struct task *t, struct bytes value)
{
    const struct bytes wanted = buffer_bytes(&t->job.value);

    return json_compare(value, wanted, &t->job.work) == JSON_EQUAL &&
           (json_type_of(value) != JSON_NUMBER ||
            json_is_integer(value) == json_is_integer(wanted));
}

static bool reply_index(struct task *t, struct bytes array)
{
    struct json_items elements = json_items_of(array, &t->job.work);
    const int64_t n = length_of(t, array), first = nearest_index(t->numbers[0], n);
    const int64_t end = t->numbers[1] > 0 ? t->numbers[1] : n + t->numbers[1];
    struct json_item element;

    for (int64_t i = 0; i < end && json_items_next(&elements, &element); i++) {
        if (i >= first && is_wanted(t, element.value)) {
            reply_integer(t->reply, i);
            return true;
        }
    }
    reply_integer(t->reply, -1);
    return true;
}

void cmd_json_arrindex(struct call *c)
{
    run(c, &(struct operation){JSON_ARRAY, .argc_max = 6, .no_key = JSON_NO_PATH,
                               .legacy_no_key = JSON_NO_PATH, .legacy_no_match = JSON_NO_PATH,
                               .legacy_wrong_type = EXPECTED("array"), .prepare = read_wanted,
                               .apply = reply_index});
}
