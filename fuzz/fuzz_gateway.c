// SPDX-License-Identifier: Apache-2.0
/*
 * Two Redis clients, a store that fails, and memory that runs out: every reply is well-formed,
 * nothing hangs or leaks, and nothing outside the user's rules reaches the store.
 *
 * The first byte chooses the user. Each line then is a command of words, or after its first byte:
 * `2` one of the second client, `.` one answer of the store, `!` a failure, `=` all answers.
 */
#include "common/check.h"
#include "common/level.h"
#include "fuzz/fakes/gateway_rig.h"
#include "gateway/resp/reply.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct bytes cut(struct bytes *rest, uint8_t separator)
{
    const uint8_t *at = memchr(rest->p, separator, rest->n);
    struct bytes part = {rest->p, at == NULL ? rest->n : (size_t)(at - rest->p)};
    size_t taken = part.n + (at != NULL);

    *rest = (struct bytes){rest->p + taken, rest->n - taken};
    return part;
}

static void send_words(struct rig *r, struct session *s, struct bytes line)
{
    struct reply request = {.buffer.memory = &r->store_memory};
    size_t argc = 0;

    for (struct bytes rest = line; rest.n > 0; argc++) {
        (void)cut(&rest, ' ');
    }
    reply_array(&request, argc);
    while (line.n > 0) {
        reply_bulk(&request, cut(&line, ' '));
    }
    if (session_room(s) > 0) {
        session_receive(s, buffer_bytes(&request.buffer));
    }
    buffer_clear(&request.buffer);
    rig_advance(r);
}

static void check_output(struct bytes rest)
{
    int64_t owed = 0, n = 0;

    while (rest.n > 0) {
        struct bytes line = cut(&rest, '\n');

        CHECK(line.n >= 2 && line.p[line.n - 1] == '\r' && (line.p[0] != '>' || owed == 0));
        owed -= owed > 0;
        if (strchr("+-_,", line.p[0]) != NULL) {
            continue;
        }
        CHECK(word_to_integer((struct bytes){line.p + 1, line.n - 2}, &n));
        if (n >= 0 && strchr("$=", line.p[0]) != NULL) {
            CHECK(bytes_slice(rest, (size_t)n + 2, rest.n - (size_t)n - 2, &rest));
        } else if (n >= 0 && line.p[0] != ':') {
            owed += line.p[0] == '%' ? 2 * n : n;
        }
    }
    CHECK(owed == 0);
}

static void describe_user(struct rig *r, uint8_t choice)
{
    r->user.habits.pipeline = (enum gateway_pipeline)((choice & 3) % 3);
    r->user.habits.one_by_one = (choice & 4) != 0;
    if ((choice & 8) != 0) {
        CHECK(access_add(&r->user.copied.access, "read,write,scan:a") == OK &&
              access_add(&r->user.copied.access, "read,scan:b") == OK &&
              access_add(&r->user.copied.access, "write:c") == OK);
    }
    if ((choice & 16) != 0) { /* The cluster has answered. */
        r->user.level = LEVEL_FLOOR;
        r->user.replicas = 3;
    }
    if (choice >= 128) {
        r->engine.allocator.limit = (size_t)(choice - 127) * 48;
    }
    session_vouch(&r->sessions[0], &r->user, &r->user.copied.access);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rig *r;

    if (size == 0) {
        return 0;
    }
    r = rig_new();
    describe_user(r, data[0]);
    for (struct bytes rest = {data + 1, size - 1}; rest.n > 0;) {
        struct bytes line = cut(&rest, '\n');
        uint8_t kind = line.n == 0 ? '=' : line.p[0];

        r->engine.unix_us += 1000;
        if (kind == '=') {
            rig_answer_all(r);
        } else if (kind == '2') {
            send_words(r, &r->sessions[1], (struct bytes){line.p + 1, line.n - 1});
        } else if (kind != '.' && kind != '!') {
            send_words(r, &r->sessions[0], line);
        } else if (rig_asks(r) > 0) {
            rig_answer(r, kind == '.' ? AVO_OK : (enum avo_status)(AVO_USAGE + line.n % 10));
        }
    }
    rig_answer_all(r);
    for (const struct session *s = r->sessions; s < r->sessions + 2; s++) {
        if (!s->memory.failed) {
            CHECK(s->calls_n == 0 || s->user == NULL);
            check_output(buffer_bytes(&s->output));
        }
    }
    rig_free(r);
    return 0;
}
