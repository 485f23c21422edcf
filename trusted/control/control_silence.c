// SPDX-License-Identifier: Apache-2.0
/*
 * When a client's connection ends by itself: with its certificate (CTL-14), or when nobody speaks
 * there any more and its keys are an hour old (CTL-17). A client that works renews its keys itself;
 * one whose program does other things cannot, and what was sent under them must not lie open for as
 * long as that takes.
 */
#include "common/check.h"
#include "common/index_shard.h"
#include "trusted/control/control_internal.h"
#include "trusted/wire/client_wire.h"

static const uint64_t KEYS_NS = UINT64_C(3600000000000);
/* Longer than any operation may take: nothing is under way. */
static const uint64_t SILENCE_NS = UINT64_C(300000000000);
_Static_assert(CLIENT_TIMEOUT_MS_MAX < 300000, "operations end before silence does");

void control_attend(struct control *c, struct stream *s)
{
    uint64_t expiry = control_expiry(c, s);
    uint64_t silent = greater(s->live_ns + KEYS_NS, s->heard_ns + SILENCE_NS);

    control_due(c, s, lesser(expiry, silent));
}

void control_client_due(struct control *c, struct stream *s)
{
    static const char text[] = "nothing was asked for a while, and keys serve for an hour";
    const struct control_message bye = {.kind = CONTROL_BYE,
                                        .text = {(const uint8_t *)text, sizeof(text) - 1}};

    if (s->is_doubted && s->is_dialed) { /* CTL-18 */
        control_end(c, s);
        return;
    }
    if (s->is_doubted) {
        control_refuse(c, s, ERR_AUTH,
                       "its certificate is of a retired CA; connect again with a renewed one");
        return;
    }
    if (c->now_ns >= control_expiry(c, s)) {
        control_refuse(c, s, ERR_AUTH,
                       "its certificate has ended; connect again with a renewed one");
        return;
    }
    control_attend(c, s);
    if (c->due_at_ns[control_slot(s->id)] <= c->now_ns) {
        (void)frames_send(s->tls, &bye); /* it learns of the end in any case */
        control_end(c, s);
    }
}

static bool has_session_among(const struct control *c, const struct stream *s, uint32_t shard,
                              const uint64_t *places)
{
    for (uint32_t k = 0; s != NULL && s->has_sessions && k < s->index_n; k++) {
        const uint32_t place = s->index[k] & INDEX_SLOT_MASK;

        if (control_shard_of(c, s, k) == shard && (places[place / 64] >> place % 64 & 1) != 0) {
            return true;
        }
    }
    return false;
}

void control_heard(struct control *c, uint64_t now_ns, uint32_t shard, const uint64_t *places)
{
    CHECK(shard < c->threads);
    control_set_time(c, now_ns);
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (has_session_among(c, s, shard, places) && s->role == ROLE_CLIENT) {
            s->heard_ns = c->now_ns;
        }
    }
}

void control_unopened(struct control *c, uint64_t now_ns, uint32_t shard, const uint64_t *places)
{
    CHECK(shard < c->threads);
    control_set_time(c, now_ns);
    for (uint32_t i = 0; i < c->streams_end; i++) {
        struct stream *s = c->streams[i];

        if (has_session_among(c, s, shard, places)) {
            control_refuse(c, s, ERR_FULL,
                           "worker %u had no enclave memory for the session; it is tried again",
                           shard);
        }
    }
}
