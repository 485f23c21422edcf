// SPDX-License-Identifier: Apache-2.0
/* Replicates from a Redis, in such a way that the server never relies on this replica (ADR 290). */
#include "admin/redis/primary.h"
#include "os/clock.h"

#include <stdlib.h>

constexpr uint64_t TICK_MS = 1000;
constexpr uint64_t FIRST_TICK_MS = 50;
constexpr unsigned ATTEMPTS_MAX = 60;
constexpr size_t ANSWER_MAX = 64 << 10;
constexpr size_t MARK_LEN = 40;

/* ---- samples ---- */

/* The skew is a whole number of seconds, so that machines with good clocks copy dates exactly, and
 * a later check finds the same skew. */
static void update_skew(struct primary *s, const struct primary *top)
{
    constexpr int64_t TOLERANCE_MS = 600;
    int64_t nearest_ms = s->skew_ms < top->skew_least_ms ? top->skew_least_ms : s->skew_ms;

    nearest_ms = nearest_ms > top->skew_most_ms ? top->skew_most_ms : nearest_ms;
    if (llabs(nearest_ms - s->skew_ms) > TOLERANCE_MS) {
        s->skew_ms = (nearest_ms + (nearest_ms < 0 ? -500 : 500)) / 1000 * 1000;
    }
}

static void add_sample(struct primary *s, const struct primary *top)
{
    const struct server_info *info = &top->info;

    s->samples.queue.memory = &s->outcome->memory;
    samples_add(&s->samples,
                &(struct sample){.offset = info->offset,
                                 .source_ms = info->earliest_ms,
                                 .local_ms = info->earliest_ms + top->skew_most_ms,
                                 .asked_ms = top->asked_ms,
                                 .counters = info->counters,
                                 .continues = strcmp(s->sampled_run_id, info->run_id) == 0,
                                 .counts_execs = info->major_version < 7});
    /* The stream lacks the commands before the snapshot, so no count may begin before that. */
    if (s->history[0] != '\0') {
        memcpy(s->sampled_run_id, info->run_id, sizeof(s->sampled_run_id));
    }
}

bool primary_sample(struct primary *s, struct outcome *why)
{
    if (!lineage_read(s, why)) {
        return false;
    }
    update_skew(s, lineage_top(s));
    if (s->is_followed) {
        add_sample(s, lineage_top(s));
    }
    return true;
}

/* ---- the handshake ---- */

/* A server may refuse these options. Sentinel ignores a replica whose port is invalid, and Valkey
 * sends one of unknown version no hash fields that expire. */
static void introduce(struct primary *s)
{
    struct outcome unused = {};

    (void)primary_request(s, &s->stream, nullptr, &unused,
                          WORDS(word_of("REPLCONF"), word_of("listening-port"), word_of("-1")));
    (void)primary_request(s, &s->stream, nullptr, &unused,
                          WORDS(word_of("REPLCONF"), word_of("version"), word_of("9.1.0")));
}

/* The reply is "FULLRESYNC HISTORY OFFSET" or "CONTINUE HISTORY". */
static bool take_psync_reply(struct primary *s, struct bytes reply)
{
    const struct bytes kind = cut_part(&reply, ' ');
    const struct bytes history = cut_part(&reply, ' ');
    int64_t offset = s->received;

    if (history.n != SERVER_ID_LEN || !word_is(kind, s->is_streaming ? "continue" : "fullresync") ||
        (!s->is_streaming &&
         (!word_to_integer(reply, &offset) || offset < 0 || offset > INT64_MAX / 2))) {
        return false;
    }
    memcpy(s->history, history.p, SERVER_ID_LEN);
    s->received = offset;
    return true;
}

static bool synchronize(struct primary *s, struct outcome *why)
{
    struct buffer text = {.memory = &s->outcome->memory};
    uint8_t digits[WORD_INTEGER_MAX];
    bool is_good;

    if (!primary_log_in(s, &s->stream, why) ||
        !primary_request(s, &s->stream, nullptr, why,
                         WORDS(word_of("REPLCONF"), word_of("capa"), word_of("eof"),
                               word_of("capa"), word_of("psync2")))) {
        return false;
    }
    introduce(s);
    is_good =
        primary_request(s, &s->stream, &text, why,
                        WORDS(word_of("PSYNC"), word_of(s->is_streaming ? s->history : "?"),
                              word_from_integer(s->is_streaming ? s->received + 1 : -1, digits))) &&
        text.p != nullptr && take_psync_reply(s, word_of((const char *)text.p));
    buffer_clear(&text);
    s->heard_ms = clock_now_ms();
    return is_good || outcome_fail(why, AVO_USAGE,
                                   s->is_streaming ? "%s no longer has the writes that were missed"
                                                   : "%s does not answer PSYNC as Redis does",
                                   s->name);
}

/* ---- the snapshot ---- */

/* Reads "$LENGTH", or "$EOF:MARK" for one that ends with the mark; *ret_length is then -1. */
static bool read_snapshot_head(struct primary *s, int64_t *ret_length,
                               uint8_t mark[static MARK_LEN])
{
    struct link *l = &s->stream;
    const uint8_t *end = NULL;
    struct bytes line;

    for (;;) {
        link_drop_newlines(l);
        line = buffer_bytes(&l->in);
        end = line.n == 0 ? NULL : memchr(line.p, '\n', line.n);
        if (end != NULL || line.n > ANSWER_MAX || !primary_receive(s, l)) {
            break;
        }
    }
    line.n = end == NULL ? 0 : (size_t)(end - line.p) - 1;
    if (word_has_prefix(line, word_of("$EOF:")) && line.n == strlen("$EOF:") + MARK_LEN) {
        memcpy(mark, line.p + strlen("$EOF:"), MARK_LEN);
        *ret_length = -1;
    } else if (!word_has_prefix(line, word_of("$")) ||
               !word_to_integer((struct bytes){line.p + 1, line.n - 1}, ret_length) ||
               *ret_length < 0) {
        return outcome_fail(s->outcome, AVO_UNAVAILABLE, "%s sends no snapshot: %s; see its log",
                            s->name, l->broken != NULL ? l->broken : excerpt_of(line, 160).text);
    }
    buffer_drop(&l->in, line.n + 2);
    return true;
}

/* True: the snapshot is complete. After a mark Redis sends nothing until it is acknowledged. */
static bool take_snapshot_bytes(struct primary *s, struct spool *to, int64_t length,
                                const uint8_t *mark)
{
    struct bytes in = buffer_bytes(&s->stream.in);
    const bool has_mark =
        length < 0 && in.n >= MARK_LEN && memcmp(in.p + in.n - MARK_LEN, mark, MARK_LEN) == 0;

    if (length < 0) {
        in.n = in.n > MARK_LEN ? in.n - MARK_LEN : 0;
    } else if (in.n > (uint64_t)length - to->length) {
        in.n = (uint64_t)length - to->length;
    }
    spool_write(to, s->outcome, in);
    buffer_drop(&s->stream.in, in.n + (has_mark ? MARK_LEN : 0));
    return has_mark || to->length == (uint64_t)length;
}

/* FAILOVER chooses a replica that has acknowledged the primary's offset. The import acknowledges 0,
 * so a primary that has replicated nothing yet is given a message to replicate. */
static void leave_offset_zero(struct primary *s)
{
    struct outcome unused = {};

    if (s->received == 0 && !s->info.is_replica) {
        (void)primary_request(
            s, &s->questions, nullptr, &unused,
            WORDS(word_of("PUBLISH"), word_of("avocado:import"), word_of("has connected")));
    }
}

bool primary_request_snapshot(struct primary *s, struct outcome *why)
{
    s->history[0] = '\0';
    if (!primary_sample(s, why)) {
        return false;
    }
    if (s->info.offset < 0) {
        return outcome_fail(why, AVO_UNAVAILABLE, "%s tells no offset of replication", s->name);
    }
    if (!synchronize(s, why)) {
        return false;
    }
    s->applied = s->received;
    leave_offset_zero(s);
    return true;
}

bool primary_receive_snapshot(struct primary *s, struct spool *to)
{
    uint8_t mark[MARK_LEN] = {0};
    int64_t length = 0;

    if (!read_snapshot_head(s, &length, mark)) {
        return false;
    }
    while (!take_snapshot_bytes(s, to, length, mark) && outcome_is_good(s->outcome)) {
        if (!primary_receive(s, &s->stream)) {
            return outcome_fail(s->outcome, AVO_UNAVAILABLE,
                                "the snapshot of %s is incomplete: %s; see its log", s->name,
                                s->stream.broken);
        }
    }
    s->heard_ms = clock_now_ms();
    s->is_streaming = true;
    s->ticked_ms = 0; /* Redis waits for the first acknowledgement. */
    return outcome_is_good(s->outcome);
}

/* ---- the stream ---- */

static void acknowledge(struct primary *s, int64_t offset)
{
    uint8_t digits[WORD_INTEGER_MAX];

    if (s->stream.broken == nullptr) {
        link_send(&s->stream,
                  WORDS(word_of("REPLCONF"), word_of("ACK"), word_from_integer(offset, digits)));
    }
}

void primary_acknowledge_all(struct primary *s)
{
    acknowledge(s, s->received);
    (void)link_move(&s->stream);
}

/* If the server does not tell its setting, the usual one is assumed. */
static int64_t ask_min_replicas(struct primary *s)
{
    struct outcome refusal = {};
    int64_t n;

    if (s->hides_min_replicas) {
        return 1;
    }
    link_send(&s->questions,
              WORDS(word_of("CONFIG"), word_of("GET"), word_of("min-replicas-to-write")));
    struct reader r = primary_reply(s, "CONFIG", &refusal);

    (void)token_next(&r);
    (void)token_next(&r);
    if (word_to_integer(token_next(&r).text, &n)) {
        return n;
    }
    s->hides_min_replicas = s->questions.broken == nullptr;
    return 1;
}

/* Redis delays its shutdown for a replica that has not acknowledged everything. It also counts
 * every replica for min-replicas-to-write, and so may accept writes that it should refuse. */
static bool is_in_the_way(struct primary *s)
{
    struct bytes rest = buffer_bytes(&s->info_text);
    int64_t others_n = s->info.good_replicas_n;
    struct listed_replica listed;

    if (s->info.is_shutting_down || s->info.is_replica || others_n < 0) {
        return s->info.is_shutting_down;
    }
    while (server_info_next_replica(&rest, &listed)) {
        others_n -= listed.is_online && listed.address.port == 0;
    }
    return others_n + 1 == ask_min_replicas(s);
}

/* A PSYNC that cannot continue would make the server fork for a snapshot. */
static bool can_resume(const struct primary *s, struct outcome *why)
{
    const struct server_info *info = &s->info;
    const bool is_same_history =
        strcmp(s->history, info->history) == 0 ||
        (strcmp(s->history, info->former_history) == 0 && s->received < info->fork_offset);

    if (info->is_loading || (info->is_replica && !info->is_link_up)) {
        return outcome_fail(why, AVO_UNAVAILABLE, "%s is loading, or has lost its primary",
                            s->name);
    }
    if (!is_same_history || s->received > info->offset) {
        return outcome_fail(why, AVO_USAGE,
                            "%s has replaced its data after a failover or a restart", s->name);
    }
    return s->received + 1 >= info->backlog_offset ||
           outcome_fail(why, AVO_USAGE,
                        "%s no longer has the writes that were missed; raise repl-backlog-size",
                        s->name);
}

/* *why has the cause if the server has not answered INFO. */
static void resume(struct primary *s, struct outcome *why)
{
    s->is_resuming = true;
    if (why->status == AVO_OK && can_resume(s, why) && synchronize(s, why)) {
        s->attempts = 0;
    } else {
        link_close(&s->stream);
        if (why->status != AVO_UNAVAILABLE || ++s->attempts == ATTEMPTS_MAX) {
            (void)snprintf(s->lost, sizeof(s->lost), "the source is lost: %.600s", why->why);
        }
    }
    s->is_resuming = false;
}

/* The offset 0 keeps the connection alive, and counts neither for WAIT nor for FAILOVER. */
static void tick(struct primary *s)
{
    const uint64_t asked_before_ms = s->asked_ms;
    struct outcome why = {};

    if (s->is_streaming) {
        acknowledge(s, 0);
        (void)link_move(&s->stream);
    }
    (void)primary_sample(s, &why);
    if (s->asked_ms != asked_before_ms) { /* A replica may answer although its primary does not. */
        why = (struct outcome){};
        s->is_in_the_way = is_in_the_way(s);
    }
    if (s->is_streaming && (!s->is_in_the_way || s->received < s->needed || why.status != AVO_OK) &&
        (s->stream.broken != nullptr || clock_now_ms() - s->heard_ms >= PRIMARY_SILENCE_MS)) {
        resume(s, &why);
    }
}

static void receive_commands(struct primary *s)
{
    constexpr int CHUNKS_MAX = 256;
    bool has_more = true;

    for (int i = 0; has_more && i < CHUNKS_MAX; i++) {
        has_more = link_move(&s->stream);
        s->heard_ms = has_more ? clock_now_ms() : s->heard_ms;
        /* If FLUSHALL kills the process that has just sent the snapshot, Redis may send one more
         * keep-alive before it closes the connection. That does not count in its offset. */
        if (!s->has_sent_commands) {
            link_drop_newlines(&s->stream);
            s->has_sent_commands = buffer_length(&s->stream.in) > 0;
        }
        s->received += (int64_t)buffer_length(&s->stream.in);
        backlog_add(&s->backlog, s->outcome, &s->stream.in);
    }
    if (s->is_in_the_way && s->received >= s->info.offset && s->received >= s->needed) {
        link_close(&s->stream);
    }
}

void primary_serve(struct primary *s)
{
    if (!s->is_followed || s->history[0] == '\0' || s->lost[0] != '\0') {
        return;
    }
    if (s->is_streaming && !s->is_resuming) {
        receive_commands(s);
    }
    /* Redis begins the stream at an acknowledgement, but ignores one that comes too early. */
    const bool awaits_stream = s->is_streaming && !s->has_sent_commands &&
                               s->received < s->needed && s->stream.broken == nullptr;

    if (s->busy_n == 0 &&
        clock_now_ms() - s->ticked_ms >= (awaits_stream ? FIRST_TICK_MS : TICK_MS)) {
        s->busy_n++;
        tick(s);
        s->busy_n--;
        s->ticked_ms = clock_now_ms();
    }
}

void primary_stop_stream(struct primary *s)
{
    link_close(&s->stream);
    backlog_close(&s->backlog);
    buffer_clear(&s->samples.queue);
    s->is_streaming = false;
}
