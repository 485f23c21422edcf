// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_JSON_JOB_H
#define GATEWAY_COMMANDS_JSON_JOB_H

/*
 * What the JSON commands share. A job holds the document, the path and the edit of one command on
 * copies, and counts its work. A function that returns false has replied with an error, or has left
 * that to job_end.
 */

#include "gateway/commands/json/stored.h"
#include "gateway/json/edit.h"
#include "gateway/json/path.h"

struct json_job {
    struct call *call;
    struct work work;
    struct bytes document; /* empty: there is none */
    struct json_path *path;
    bool is_legacy;
    struct buffer matches; /* of struct json_item */
    struct json_edit edit;
    struct buffer value;  /* an argument, as compact text */
    struct buffer result; /* the new document, or the text of a reply */
};

void job_begin(struct json_job *j, struct call *c);
/* Frees the path and empties the buffers, for the next key or path of a command. */
void job_reset(struct json_job *j);
void job_end(struct json_job *j);
bool job_is_good(const struct json_job *j);
/* Replaces the reply with an error, and returns false. */
bool job_fail(struct json_job *j, const char *error);
/* Refuses a reply that has become too long. */
bool job_reply_fits(struct json_job *j, const struct buffer *reply);

/* Sets the document. A key of another type is an error. */
bool job_load(struct json_job *j, struct cell *cell);
bool job_parse_path(struct json_job *j, struct bytes text);
/* Appends the compact text. */
bool job_parse_value(struct json_job *j, struct bytes text, struct buffer *to);
/* Sets the matches of the path in the document. */
bool job_find(struct json_job *j);

static inline size_t job_matches_n(const struct json_job *j)
{
    return buffer_length(&j->matches) / sizeof(struct json_item);
}

static inline const struct json_item *job_match(const struct json_job *j, size_t i)
{
    return (const struct json_item *)(const void *)j->matches.p + i;
}

/* Makes the edited document the result, and says how many splices count. Without any, the result
 * stays as it is. */
bool job_apply_edit(struct json_job *j, size_t *ret_splices_n);
/* Writes a document to key i of the command, and sends its keyspace event. */
bool job_store(struct json_job *j, size_t i, struct bytes text, const char *event);

/* The path in argument 2, which is the root if the command ends before it. */
static inline struct bytes call_json_path(const struct call *c)
{
    return c->argc > 2 ? c->argv[2] : word_of(".");
}

static const char JSON_NO_KEY[] =
    "ERR could not perform this operation on a key that doesn't exist";
static const char JSON_NO_PATH[] = "ERR Path does not exist";

/* get.c */
command_handler cmd_json_get, cmd_json_mget;
/* set.c */
command_handler cmd_json_clear, cmd_json_del, cmd_json_merge, cmd_json_mset, cmd_json_set;
/* operations.c */
command_handler cmd_json_arrappend, cmd_json_arrindex, cmd_json_arrinsert, cmd_json_arrlen,
    cmd_json_arrpop, cmd_json_arrtrim, cmd_json_calculate, cmd_json_objkeys, cmd_json_objlen,
    cmd_json_strappend, cmd_json_strlen, cmd_json_toggle, cmd_json_type;

enum { JSON_MULTIPLIES = COMMAND_VARIANT_A };

#endif
