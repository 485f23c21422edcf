// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/field.h"

#include "gateway/json/text.h"
#include "gateway/resp/number.h"
#include "gateway/search/text.h"

struct finding {
    struct job *job;
    span_array matches;
};

static bool add_match(void *context, struct bytes value)
{
    struct finding *f = context;

    ARRAY_ADD(f->job, &f->matches, value);
    return !f->job->has_failed;
}

span_array document_find(struct job *job, const struct document *d, struct bytes name,
                         const struct json_path *path)
{
    struct finding f = {.job = job};

    if (path != nullptr && !json_path_find(path, d->json, job->work, add_match, &f)) {
        job_stop(job);
    }
    for (size_t i = 0; i < d->fields_n && f.matches.n == 0 && job_spend(job, 4); i++) {
        if (bytes_equal(d->fields[i].name, name)) {
            add_match(&f, d->fields[i].value.n == 0 ? word_of("") : d->fields[i].value);
        }
    }
    return f.matches;
}

span_array json_flatten(struct job *job, span_array matches)
{
    span_array values = {};

    for (size_t i = 0; i < matches.n && !job->has_failed; i++) {
        const bool is_array = json_type_of(matches.items[i]) == JSON_ARRAY;
        struct json_items items = json_items_of(matches.items[i], job->work);
        struct json_item item = {.value = matches.items[i]};

        for (bool has_more = !is_array || json_items_next(&items, &item);
             job_spend(job, 10) && has_more;
             has_more = is_array && json_items_next(&items, &item)) {
            if (json_type_of(item.value) != JSON_NULL) {
                ARRAY_ADD(job, &values, item.value);
            }
        }
    }
    return values;
}

struct bytes json_characters(struct job *job, struct bytes string)
{
    struct buffer characters = {.memory = job->memory};

    if (string.n >= 2 && memchr(string.p, '\\', string.n) == nullptr) {
        return (struct bytes){string.p + 1, string.n - 2};
    }
    /* The characters are no longer than their escapes, so appending them cannot fail. */
    if (buffer_resize(&characters, string.n + 8)) {
        json_unquote(string, &characters);
    } else {
        job_stop(job);
    }
    const struct bytes copy = job_copy(job, buffer_bytes(&characters));

    buffer_clear(&characters);
    return copy;
}

bool point_from_text(struct job *job, struct bytes text, struct point *ret)
{
    struct bytes rest = text_trim(text, word_of(" "));
    const struct bytes longitude = text_split(job, &rest, word_of(", "));

    return number_to_double(longitude, &ret->longitude) &&
           number_to_double(text_trim(rest, word_of(", ")), &ret->latitude) && point_is_valid(*ret);
}
