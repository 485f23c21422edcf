// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_GATEWAY_TALK_H
#define TESTS_GATEWAY_TALK_H

/* Talks to the gateway's engine, over a store that answers when and how the test says. */

#include "fuzz/fakes/gateway_rig.h"
#include "gateway/engine/call.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static struct rig *rig;
static struct session *me, *other;

static int set_up(void **state)
{
    (void)state;
    rig = rig_new();
    me = &rig->sessions[0];
    other = &rig->sessions[1];
    session_vouch(me, &rig->user, &rig->user.copied.access);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    rig_free(rig);
    return 0;
}

/* Sends "set a 1;get a" in one write, which the gateway handles in its next turn. */
static void send_text(struct session *s, const char *text)
{
    struct reply all = {.buffer.memory = &rig->store_memory}, words = all;

    for (size_t argc = 1; *text != '\0'; argc++) {
        size_t n = strcspn(text, " ;");

        reply_bulk(&words, (struct bytes){(const uint8_t *)text, n});
        if (text[n] != ' ') {
            reply_array(&all, argc);
            buffer_move(&all.buffer, &words.buffer);
            argc = 0;
        }
        text += n + (text[n] != '\0');
    }
    session_receive(s, buffer_bytes(&all.buffer));
    buffer_clear(&all.buffer);
}

static void say(struct session *s, const char *text)
{
    send_text(s, text);
    rig_advance(rig);
}

/* Lets the store answer, and takes the first word of each line of the replies. */
static const char *heard(struct session *s)
{
    static char text[8192];
    struct bytes output;
    bool skips = false;
    size_t n = 0;

    rig_answer_all(rig);
    output = buffer_bytes(&s->output);
    for (size_t i = 0; i + 1 < output.n; i++) {
        skips = output.p[i] != '\n' && (skips || output.p[i] == ' ' || output.p[i] == '\r');
        if (!skips) {
            text[n++] = (char)(output.p[i] == '\n' ? ' ' : output.p[i]);
        }
    }
    text[n] = '\0';
    buffer_clear(&s->output);
    return text;
}

#define HEARS(s, replies) assert_string_equal(heard(s), replies)
#define TALK(s, text, replies)                                                                     \
    do {                                                                                           \
        say(s, text);                                                                              \
        HEARS(s, replies);                                                                         \
    } while (0)
#define TEST(name) static void name(void **state __attribute__((unused)))

#endif
