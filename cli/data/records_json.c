// SPDX-License-Identifier: Apache-2.0
/* Reads records that are JSON objects, one in each line. */
#include "admin/escape.h"
#include "cli/data/records_internal.h"
#include "os/json_field.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <strings.h>

static json_t *load(struct bytes line, json_error_t *error)
{
    return json_loadb((const char *)line.p, line.n, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, error);
}

static bool has_key(const json_t *object)
{
    return json_object_get(object, "key") != NULL || json_object_get(object, "key_hex") != NULL;
}

bool records_is_json(struct bytes line)
{
    json_t *object = load(line, NULL);
    const bool is = has_key(object) && (json_object_get(object, "value") != NULL ||
                                        json_object_get(object, "value_hex") != NULL);

    json_decref(object);
    return is;
}

void records_forget_json(struct records *r)
{
    json_decref(r->object);
    free(r->owned[0]);
    free(r->owned[1]);
    r->object = NULL;
    r->owned[0] = r->owned[1] = NULL;
}

/* The string `name`, or the bytes of `name_hex`. */
static enum err take_member(struct records *r, const char *name, void **owned, const void **ret,
                            size_t *ret_n, struct explain *why)
{
    const json_t *text = json_object_get(r->object, name), *hex;
    char hex_name[16];

    if (json_is_string(text)) {
        *ret = json_string_value(text);
        *ret_n = json_string_length(text);
        return OK;
    }
    (void)snprintf(hex_name, sizeof(hex_name), "%s_hex", name);
    hex = json_object_get(r->object, hex_name);
    *ret = *owned = json_is_string(hex) ? from_hex(json_string_value(hex), ret_n) : NULL;
    if (*ret != NULL) {
        return OK;
    }
    if (hex != NULL) {
        explain(why, "%s must be a string of hexadecimal digits, two for a byte", hex_name);
    } else if (text != NULL) {
        explain(why, "the %s must be a string: put it in quotes, or use jq's tojson", name);
    } else {
        explain(why, "a key without a value: scan with --values");
    }
    return ERR_MALFORMED;
}

/* The last line of a scan. */
static enum err take_end(struct records *r, struct explain *why)
{
    const char *status = json_string_value(json_object_get(r->object, "status"));
    const char *error = json_string_value(json_object_get(r->object, "error"));
    const json_t *count = json_object_get(r->object, "count");
    uint64_t n = r->n;

    if (status == NULL || (strcmp(status, "OK") == 0 && !json_is_integer(count))) {
        return records_fault(why,
                             "neither a record with key and value, nor the last line of a scan");
    }
    if (strcmp(status, "OK") != 0) {
        explain(why, "the scan that wrote this ended with %s%s%s", status,
                error == NULL ? "" : ": ", error == NULL ? "" : error);
        return ERR_MALFORMED;
    }
    r->n = 0;
    if ((uint64_t)json_integer_value(count) != n) {
        explain(why,
                "lines are missing or too many: the scan had %" JSON_INTEGER_FORMAT
                " keys, and %" PRIu64 " stand above; if that is meant, remove this line",
                json_integer_value(count), n);
        return ERR_MALFORMED;
    }
    return ERR_NOT_FOUND;
}

/* Whether the value of a member that is named like a time to live says that there is none. */
static bool means_no_end(const json_t *member)
{
    static const char *const texts[] = {"", "0", "-1", "never", "none", "null"};

    for (size_t i = 0; json_is_string(member) && i < countof(texts); i++) {
        if (strcasecmp(json_string_value(member), texts[i]) == 0) {
            return true;
        }
    }
    return json_is_null(member) || json_is_false(member) ||
           (json_is_number(member) && json_number_value(member) <= 0);
}

/* Returns the name of a member that says when the key expires, in whatever form, or NULL. */
static const char *find_ttl(json_t *object)
{
    const char *name;
    json_t *member;

    json_object_foreach(object, name, member)
    {
        if (records_names_ttl((struct bytes){(const uint8_t *)name, strlen(name)}) &&
            !means_no_end(member)) {
            return name;
        }
    }
    return NULL;
}

/* Other members are ignored, but a key that was meant to expire must not stay for ever. */
static enum err take_ttl(struct records *r, struct record *to, struct explain *why)
{
    const json_t *ttl = json_object_get(r->object, "ttl_ms");
    const json_t *date = json_object_get(r->object, RECORDS_DATE);
    const char *name, *ignored;
    json_t *member;

    if (ttl != NULL && (!json_is_integer(ttl) || json_integer_value(ttl) < 0)) {
        return records_fault(why, "ttl_ms must be a whole number of milliseconds, or 0 for no end");
    }
    if (date != NULL && (!json_is_integer(date) || json_integer_value(date) < 0)) {
        return records_fault(why, RECORDS_DATE " must be a whole number of milliseconds since "
                                               "1970, or 0 for no end");
    }
    to->ttl_ms = (uint64_t)json_integer_value(ttl);
    to->expires_at_ms = (uint64_t)json_integer_value(date);
    if (to->ttl_ms != 0 || to->expires_at_ms != 0) {
        return OK;
    }
    ignored = find_ttl(r->object);
    json_object_foreach(r->object, name, member)
    {
        if (ignored == NULL && json_is_object(member)) { /* as in "meta": {"ttl": 60} */
            ignored = find_ttl(member);
        }
    }
    if (ignored != NULL && !r->options.allows_unread_ttl) {
        explain(why,
                "'%.40s' would be ignored, and the key would never expire; write ttl_ms, as "
                "milliseconds from now and not as a date, or give --allow-unread-ttl to ignore it",
                ignored);
        return ERR_MALFORMED;
    }
    return OK;
}

/* Tools such as RIOT write a collection as a JSON value, and name its type. */
static bool is_redis_collection(const json_t *object)
{
    static const char *const types[] = {"hash", "list", "set", "zset", "stream"};
    const json_t *value = json_object_get(object, "value");
    bool is_typed = false;

    for (size_t i = 0; i < countof(types); i++) {
        is_typed |= field_is(object, "type", types[i]);
    }
    return is_typed && (json_is_object(value) || json_is_array(value));
}

enum err records_take_json(struct records *r, struct bytes line, struct record *ret,
                           struct explain *why)
{
    json_error_t error;

    records_forget_json(r);
    r->object = load(line, &error);
    if (!json_is_object(r->object)) {
        explain(why,
                r->lines.is_array
                    ? "no valid JSON object begins on this line (%s)"
                    : "no whole JSON object on this line (%s); 'jq -c .' puts each on a line",
                r->object == NULL ? error.text : "another value");
        return ERR_MALFORMED;
    }
    if (!has_key(r->object)) {
        return take_end(r, why);
    }
    if (json_object_get(r->object, "kind") != NULL && json_object_get(r->object, "value") == NULL &&
        json_object_get(r->object, "value_hex") == NULL) {
        return records_fault(why, "the key holds no string; 'avocado export' writes such keys");
    }
    if (is_redis_collection(r->object)) {
        explain(why,
                "the key holds a %s, but JSON records can only be strings; import from Redis "
                "itself, with redis://HOST:PORT or its RDB file in place of this file",
                field_text(r->object, "type"));
        return ERR_MALFORMED;
    }
    TRY(take_member(r, "key", &r->owned[0], &ret->key, &ret->key_len, why));
    TRY(take_member(r, "value", &r->owned[1], &ret->value, &ret->value_len, why));
    r->n++;
    return take_ttl(r, ret, why);
}
