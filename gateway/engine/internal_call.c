// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/internal_call.h"

#include "gateway/engine/call.h"

struct internal_call *internal_call_new(struct engine *e, struct user *u, unsigned space,
                                        size_t size)
{
    struct internal_call *call = memory_take(&e->memory, size);

    if (call != NULL) {
        call->size = size;
        session_init_internal(&call->session, e, u);
        call->session.database = (uint8_t)space;
    }
    return call;
}

void internal_call_add(struct internal_call *call, const struct bytes *words, size_t n)
{
    struct reply request = {.buffer = call->session.input};

    reply_array(&request, n);
    reply_bulks(&request, words, n);
    call->session.input = request.buffer;
}

void internal_call_send(struct internal_call *call)
{
    struct session *s = &call->session;

    s->received = buffer_length(&s->input);
    session_end_input(s);
    s->engine->background_n++;
}

struct internal_call *internal_call_start(struct engine *e, struct user *u, const char *command,
                                          struct bytes key, size_t size)
{
    struct internal_call *call = internal_call_new(e, u, key_space_of(key), size);

    if (call != NULL) {
        internal_call_add(call, (struct bytes[]){word_of(command), key_name(key)}, 2);
        internal_call_send(call);
    }
    return call;
}

void internal_calls_advance(struct engine *e)
{
    struct session *s;

    while ((s = TAILQ_FIRST(&e->woken_internal)) != NULL) {
        struct internal_call *call = (struct internal_call *)s;

        TAILQ_REMOVE(&e->woken_internal, s, woken_link);
        s->is_woken = false;
        session_advance(s);
        if (session_is_over(s) && !s->is_woken) {
            call->done(call, s->memory.failed ? (struct bytes){0} : buffer_bytes(&s->output));
            session_fini(s);
            memory_give(&e->memory, call, call->size);
            e->background_n--;
        }
    }
}
