// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/cursor.h"
#include "gateway/commands/dates.h"
#include "gateway/commands/handlers.h"

void engine_init(struct engine *e)
{
    e->memory = (struct memory){.allocator = &e->allocator, .limit = SIZE_MAX};
    e->began_ms = e->now_ms;
    e->sha1((struct bytes){e->secret, sizeof(e->secret)}, e->run_id);
    STAILQ_INIT(&e->logins);
    TAILQ_INIT(&e->woken);
    TAILQ_INIT(&e->batches);
    e->locks.memory = &e->memory;
    e->memory_max = e->memory_max == 0 ? ENGINE_MEMORY_DEFAULT : e->memory_max;
}

void engine_fini(struct engine *e)
{
    CHECK(LIST_EMPTY(&e->sessions));
    cursors_fini(e);
    locks_fini(&e->locks);
    dates_fini(e);
}

void engine_add_user(struct engine *e, struct user *u)
{
    u->id = ++e->users_made;
    STAILQ_INIT(&u->asks);
    TAILQ_INIT(&u->scans);
}

size_t engine_free_memory(const struct engine *e)
{
    const size_t used = e->allocator.used - e->memory.used;

    return used < e->memory_max ? e->memory_max - used : 0;
}

struct session *engine_next_woken(struct engine *e)
{
    struct session *s = TAILQ_FIRST(&e->woken);

    if (s != NULL) {
        TAILQ_REMOVE(&e->woken, s, woken_link);
        s->is_woken = false;
    }
    return s;
}
