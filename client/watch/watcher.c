// SPDX-License-Identifier: Apache-2.0
/* The watches of avocado.h. */
#include "client/calls.h"
#include "client/embed.h"
#include "client/status.h"
#include "client/watch/watch.h"
#include "os/clock.h"

#include <stdcountof.h>
#include <stdlib.h>

_Static_assert((int)AVO_EVENT_CHANGED == (int)WATCH_CHANGED &&
                   (int)AVO_EVENT_RESCAN == (int)WATCH_RESCAN &&
                   (int)AVO_EVENT_INTERRUPTED == (int)WATCH_INTERRUPTED &&
                   (int)AVO_EVENT_ENDED == (int)WATCH_ENDED,
               "the kinds of events are the core's");

struct avo_watcher {
    struct avo_client *client; /* NULL once it is closed */
    struct client_tie tie;
    struct watcher *watcher;
};

static const char *fault_of(const struct avo_client *c, const struct avo_watch_options *o)
{
    const uint32_t known = AVO_WATCH_PREFIX | AVO_WATCH_FROM_VERSION | AVO_WATCH_KEYS_ONLY |
                           (c->shows_tombstones ? CLIENT_WATCH_FROM_TOMBSTONE : 0U);
    const bool is_prefix = (o->flags & AVO_WATCH_PREFIX) != 0;
    uint32_t reserved = 0;

    for (size_t i = 0; i < countof(o->reserved); i++) {
        reserved |= o->reserved[i];
    }
    if (reserved != 0 || (o->flags & ~known) != 0) {
        return "an unknown flag, or a reserved field that is not zero; start from all zeroes";
    }
    if (o->key == NULL && o->key_len > 0) {
        return "a NULL pointer with a length";
    }
    if (o->key_len == 0 && !is_prefix) {
        return "the key is empty; to watch all keys, set AVO_WATCH_PREFIX";
    }
    if ((o->flags & AVO_WATCH_FROM_VERSION) != 0) {
        return is_prefix ? "a prefix has no version; leave out AVO_WATCH_FROM_VERSION" : NULL;
    }
    return avo_tag_compare(o->version, (struct avo_tag){0}) != 0
               ? "`version` needs the flag AVO_WATCH_FROM_VERSION"
               : NULL;
}

static enum avo_status admit(struct avo_client *c, const struct avo_watch_options *o)
{
    const enum avo_status status = client_admit(c, 0);
    const char *fault;

    if (status != AVO_OK) {
        return status;
    }
    fault = o == NULL ? "the options are NULL" : fault_of(c, o);
    if (fault != NULL) {
        return client_refuse(c, AVO_USAGE, fault);
    }
    if (o->key_len > KEY_MAX) {
        return client_refuse_big(c, o->key_len, 0, 0);
    }
    return AVO_OK;
}

AVO_API enum avo_status avo_watch(struct avo_client *c, const struct avo_watch_options *options,
                                  struct avo_watcher **ret_watcher)
{
    const struct avo_watch_options *o = options;
    enum avo_status status;
    struct watch_options how;
    struct avo_watcher *w;

    CLEAR_OUT(ret_watcher);
    status = admit(c, o);
    if (status != AVO_OK) {
        return status;
    }
    if (ret_watcher == NULL) {
        return client_refuse(c, AVO_USAGE, "ret_watcher is NULL");
    }
    how = (struct watch_options){
        .key = {o->key, o->key_len},
        .is_prefix = (o->flags & AVO_WATCH_PREFIX) != 0,
        .is_keys_only = (o->flags & AVO_WATCH_KEYS_ONLY) != 0,
        .has_version = (o->flags & AVO_WATCH_FROM_VERSION) != 0,
        .version = {o->version.ts, o->version.writer, o->version.rmwc},
        .is_tombstone = (o->flags & CLIENT_WATCH_FROM_TOMBSTONE) != 0,
        .timeout_ms = c->options.timeout_ms,
        .user = o->user,
    };
    w = calloc(1, sizeof(*w));
    if (w == NULL || watcher_open(c->core, &how, &w->watcher) != OK) {
        free(w);
        return client_refuse(c, AVO_NO_MEMORY,
                             "the client's memory for watches is used up; watch a prefix instead "
                             "of many keys, or spread them over several clients");
    }
    client_tie(c, &w->tie, &w->client);
    *ret_watcher = w;
    return AVO_OK;
}

AVO_API void avo_watch_close(struct avo_watcher *w)
{
    if (w != NULL && w->client != NULL) {
        if (life_goes_on(w->client->life)) {
            watcher_close(w->watcher);
        }
        client_untie(&w->tie);
    }
    free(w);
}

static void explain(struct avo_client *c, const struct avo_event *e)
{
    const char *why = NULL;

    if (e->type == AVO_EVENT_INTERRUPTED) {
        why = "watch: no majority of the replicas answers; events resume when one does";
    } else if (e->status == AVO_REFUSED) {
        why = "watch: this client lacks the right `read` for the key, or `read` and `scan` for "
              "the whole prefix; the cluster's owner can grant them";
    } else if (e->status == AVO_ENCLAVE_MEMORY) {
        why = "watch: a replica holds as many watches as it has room for; watch fewer keys, or "
              "raise enclave_memory";
    } else if (e->status != AVO_OK && e->status != AVO_NOT_FOUND) {
        why = avo_status_text(e->status);
    }
    if (why != NULL) {
        (void)client_refuse(c, e->status, why);
    }
}

bool client_take_event(struct avo_client *c, struct avo_event *ret)
{
    struct watch_event e;

    if (c->core == NULL || !watch_take(c->core, &e)) {
        return false;
    }
    *ret = (struct avo_event){
        .user = e.user,
        .type = (enum avo_event_type)e.kind,
        .status = status_of(e.result.status),
        .key = e.key.p,
        .key_len = e.key.n,
        .value = e.result.value.p,
        .value_len = e.result.value.n,
        .version = {e.result.tag.ts, e.result.tag.writer, e.result.tag.rmwc},
        .kind = (enum avo_kind)e.result.kind,
    };
    if (e.is_absent && c->shows_tombstones) { /* Applications get the key alone. */
        ret->status = AVO_NOT_FOUND;
    }
    explain(c, ret);
    return true;
}

bool client_has_watch_work(const struct avo_client *c)
{
    return c->core != NULL && watch_has_work(c->core);
}

AVO_API enum avo_status avo_watch_next(struct avo_client *c, struct avo_event *ret_event,
                                       int timeout_ms)
{
    uint64_t now_ns, until_ns;
    bool has_event;

    CLEAR_OUT(ret_event);
    if (c == NULL || client_is_dead(c)) {
        return AVO_USAGE;
    }
    if (ret_event == NULL) {
        return client_refuse(c, AVO_USAGE, "ret_event is NULL");
    }
    now_ns = clock_now_ns();
    until_ns = timeout_ms < 0 ? UINT64_MAX : now_ns + (uint64_t)timeout_ms * 1000000;
    while (!(has_event = client_take_event(c, ret_event))) {
        client_serve(c, now_ns);
        client_calls_serve(c);
        has_event = client_take_event(c, ret_event);
        if (has_event || now_ns >= until_ns) {
            break;
        }
        client_wait(c, now_ns, until_ns);
        now_ns = clock_now_ns();
    }
    c->passed_over = has_event ? 0 : c->passed_over + (c->core != NULL && client_has_results(c));
    client_arm(c, now_ns);
    return has_event ? AVO_OK : AVO_BUSY;
}

bool client_watch_is_unbroken(const struct avo_watcher *w)
{
    return w->client != nullptr && w->watcher != nullptr && watcher_is_unbroken(w->watcher);
}
