// SPDX-License-Identifier: Apache-2.0
/* The FT commands that read: searches, aggregations and descriptions. */
#include "common/reached.h"
#include "gateway/commands/search/indexes.h"
#include "gateway/commands/server/access_log.h"
#include "gateway/engine/batch.h"
#include "gateway/engine/hooks.h"

struct search {
    struct call *call;
    struct open_index open;
};

/* ---- FT.SEARCH and FT.AGGREGATE ---- */

static bool fetch(void *context, const struct bytes *keys, size_t keys_n,
                  const struct bytes *fields, size_t fields_n, struct document **ret)
{
    const struct search *s = context;
    const struct document_query query = {s->open.index->copy->mirror.query.type, fields, fields_n,
                                         SIZE_MAX};
    struct memory *memory = batch_memory(s->call->batch);
    struct key_read *reads = memory_take(memory, keys_n * sizeof(*reads));
    bool is_good = reads != nullptr;

    for (size_t i = 0; is_good && i < keys_n; i++) {
        reads[i] = (struct key_read){.name = keys[i]};
    }
    is_good = is_good && documents_read(s->call, &query, reads, keys_n);
    for (size_t i = 0; i < keys_n; i++) {
        ret[i] = is_good ? reads[i].document : nullptr;
    }
    memory_give(memory, reads, keys_n * sizeof(*reads));
    return is_good;
}

/* SRCH-6 */
static void note_revealed(void *context, struct bytes key)
{
    struct call *c = ((struct search *)context)->call;

    if (access_log_is_on(c)) {
        recorder_of(c)->opening(c, 0, key);
    }
}

/* The search has ended without a result. */
static void explain_failure(struct search *s, const struct work *work)
{
    struct call *c = s->call;

    if (buffer_length(&c->reply.buffer) > 0 || call_has_failed(c)) {
        return;
    }
    if (work_is_over_limit(work)) {
        work_refuse(work, &c->reply);
    } else if (c->session->user->indexes->cursor_memory.failed) {
        cursor_begin(c, s->open.index, nullptr, (struct search_cursor_options){});
    } else {
        copy_refuse_memory(c, s->open.index->copy);
    }
}

static void answer(struct search *s, const struct search_host *host,
                   const struct search_request *request)
{
    struct call *c = s->call;
    struct index *index = s->open.index;
    struct search_cursor_options options;
    const bool has_cursor = search_wants_cursor(request, &options);
    struct search_result *result = search_run(
        host, index->copy->rows, request,
        has_cursor ? &c->session->user->indexes->cursor_memory : host->memory, &c->reply);

    if (result == nullptr) {
        explain_failure(s, host->work);
    } else if (!index_allows(index, c->session, 0)) { /* It may have waited for long. */
        search_result_free(result);
        (void)index_is_usable(c, &(struct open_index){}, nullptr);
    } else if (has_cursor) {
        cursor_begin(c, index, result, options);
    } else {
        REACHED("search");
        host->work->steps_max = UINT64_MAX;
        (void)search_result_reply(result, SIZE_MAX, host->work, &c->reply);
        search_result_free(result);
    }
}

static void note_search(struct call *c, const struct open_index *o)
{
    size_t n;
    const struct bytes *prefixes = schema_prefixes(o->index->schema, &n);

    if (access_log_is_on(c)) {
        access_log_note_subject(c, definition_name(o->key), prefixes, n);
    }
}

void cmd_ft_search(struct call *c)
{
    const struct engine *e = c->session->engine;
    const struct search_limits limits = search_limits_of(e);
    struct work work = work_of_call(c, (uint64_t)e->options->query_work * WORK_STEPS_PER_UNIT);
    struct search s = {.call = c};
    const struct search_host host = {batch_memory(c->batch), &limits, &work, &s, fetch,
                                     note_revealed};
    struct search_request *request = nullptr;

    if (index_open(c, c->argv[1], true, &s.open) && index_is_usable(c, &s.open, nullptr)) {
        note_search(c, &s.open);
        request =
            search_parse(&host, s.open.index->schema, (c->command->flags & COMMAND_VARIANT_A) != 0,
                         c->argv + 2, c->argc - 2, &c->reply);
        if (request == nullptr && work_is_over_limit(&work)) {
            explain_failure(&s, &work);
        }
    }
    if (request != nullptr && copy_refresh(c, &s.open)) {
        answer(&s, &host, request);
    }
    search_request_free(request);
    index_close(c, &s.open);
}

/* ---- FT.INFO and FT._LIST ---- */

static void reply_number_pair(struct reply *r, const char *name, double value)
{
    reply_text(r, name);
    reply_double(r, value);
}

/* node-redis 4 reads the pairs by their positions, up to `cursor_stats`. So those of structures
 * that Avocado does not have are there, as zeros. */
static void describe(struct call *c, const struct open_index *o)
{
    static const char *const absent[] = {"num_terms",
                                         "num_records",
                                         "inverted_sz_mb",
                                         "vector_index_sz_mb",
                                         "total_inverted_index_blocks",
                                         "offset_vectors_sz_mb",
                                         "doc_table_size_mb",
                                         "sortable_values_size_mb",
                                         "key_table_size_mb",
                                         "records_per_doc_avg",
                                         "bytes_per_record_avg",
                                         "offsets_per_term_avg",
                                         "offset_bits_per_record_avg"};
    enum { OWN_PAIRS = 10 };
    const struct copy_of_index *copy = o->index->copy;
    struct reply *r = &c->reply;

    reply_map(r, OWN_PAIRS + SCHEMA_DESCRIPTION_PAIRS + countof(absent));
    reply_text(r, "index_name");
    reply_bulk(r, definition_name(o->key));
    schema_describe(o->index->schema, r);
    reply_integer_pair(r, "num_docs", (int64_t)rows_count(copy->rows));
    reply_integer_pair(r, "max_doc_id", (int64_t)rows_count(copy->rows));
    for (size_t i = 0; i < countof(absent); i++) {
        reply_integer_pair(r, absent[i], 0);
    }
    reply_integer_pair(r, "hash_indexing_failures", (int64_t)copy->unfit_n);
    reply_integer_pair(r, "indexing", 0);
    reply_number_pair(r, "percent_indexed", 1);
    reply_text(r, "gc_stats");
    reply_map(r, 0);
    reply_text(r, "cursor_stats");
    reply_map(r, 0);
    reply_number_pair(r, "total_index_memory_sz_mb", (double)copy->memory.used / (1 << 20));
    reply_text(r, "Index Errors");
    reply_map(r, 2);
    reply_integer_pair(r, "indexing failures", (int64_t)copy->unfit_n);
    reply_pair(r, "last indexing error", copy->unfit_n > 0 ? copy->last_unfit_reason : "N/A");
}

void cmd_ft_info(struct call *c)
{
    struct open_index o;

    if (index_open(c, c->argv[1], true, &o) && index_is_usable(c, &o, "Unknown index name") &&
        copy_refresh(c, &o)) {
        describe(c, &o);
    }
    index_close(c, &o);
}

void cmd_ft_list(struct call *c)
{
    struct reply names = {.buffer.memory = &c->session->memory};
    struct open_index none;
    size_t n = 0;

    if (index_open(c, (struct bytes){}, false, &none)) {
        for (const struct mirror_entry *entry = nullptr;
             (entry = catalog_next_visible(c->session, entry)) != nullptr;) {
            if (catalog_target_of(entry).n == 0) {
                reply_bulk(&names, definition_name(mirror_key(entry)));
                n++;
            }
        }
        reply_set(&c->reply, n);
        buffer_move(&c->reply.buffer, &names.buffer);
    }
    index_close(c, &none);
}
