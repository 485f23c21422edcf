// SPDX-License-Identifier: Apache-2.0
/* The interpreters of a user, and how long a script may keep one (LUA-4, LUA-5). */
#include "gateway/lua/run.h"

#include "gateway/engine/batch.h"
#include "gateway/engine/group.h"

enum {
    SLICE_US = 2000, /* shared by a user's slow scripts */
    SLICE_LEAST_US = 100,
    SLOW_US = 50000,
    SLOW_MAX = 64,
    LOAD_US_MAX = 500000,
    RUN_US_MAX = 5000000,
    RUN_MS_MAX = 60000, /* with all waiting */
    POLL_US = 10,       /* what a poll counts for an engine without a clock */
};
/* An interpreter that has grown beyond these is not kept. */
enum { KEPT_BYTES_MAX = 4 << 20, KEPT_LARGEST_MAX = 256 << 10, IDLE_MS = 30000 };

struct interpreter {
    struct vm vm;
    TAILQ_ENTRY(interpreter) link;
    uint64_t used_ms;
};

/* ---- the pool ---- */

static void free_interpreter(struct user_scripts *u, struct interpreter *i)
{
    vm_clear(&i->vm);
    memory_give(&u->memory, i, sizeof(*i));
}

void interpreters_free(struct user_scripts *u, uint64_t before_ms)
{
    struct interpreter *i;

    while ((i = TAILQ_LAST(&u->idle, interpreters)) != NULL && i->used_ms < before_ms) {
        TAILQ_REMOVE(&u->idle, i, link);
        free_interpreter(u, i);
    }
}

void interpreters_tick(struct engine *e)
{
    struct user *u;

    LIST_FOREACH (u, &e->users, link) {
        if (u->scripts != NULL && e->now_ms >= IDLE_MS) {
            interpreters_free(u->scripts, e->now_ms - IDLE_MS + 1);
        }
        if (u->scripts != NULL && !TAILQ_EMPTY(&u->scripts->idle)) {
            engine_wake_at(e, TAILQ_LAST(&u->scripts->idle, interpreters)->used_ms + IDLE_MS);
        }
    }
}

static void poll(struct vm *vm);

static struct interpreter *take_interpreter(struct user_scripts *u)
{
    struct interpreter *i = TAILQ_FIRST(&u->idle);

    if (i != NULL) {
        TAILQ_REMOVE(&u->idle, i, link);
    } else if ((i = memory_take(&u->memory, sizeof(*i))) != NULL) {
        *i = (struct interpreter){
            .vm = {.extend = api_open, .poll = poll, .heap.memory = &u->memory}};
    }
    return i;
}

static void give_interpreter(struct engine *e, struct user_scripts *u, struct interpreter *i)
{
    if (i->vm.heap.used > KEPT_BYTES_MAX || i->vm.largest > KEPT_LARGEST_MAX ||
        u->memory.used > u->memory.limit / 2) {
        free_interpreter(u, i);
        return;
    }
    i->used_ms = e->now_ms;
    TAILQ_INSERT_HEAD(&u->idle, i, link);
    engine_wake_at(e, e->now_ms + IDLE_MS);
}

/* ---- time ---- */

void run_abort(struct run *r, const char *text)
{
    r->abort_text = text;
    vm_abort(r->vm, VM_STOPPED);
}

void run_check_batch(struct run *r)
{
    if (call_has_failed(r->call)) {
        run_abort(r, NULL);
    }
}

/* Values that were never of one instant can send a correct script astray. */
static bool validate(struct run *r)
{
    const size_t n = call_copies_n(r->call);
    const bool has_news = n != r->validated_n;

    r->validated_n = n;
    r->validated_us = r->used_us;
    return has_news ? call_validate(r->call) : !call_has_failed(r->call);
}

static void become_slow(struct run *r)
{
    /* GW-69: SCRIPT KILL and BUSY know only the scripts of the main engine. */
    if (call_return_to_main(r->call) || !call_isolate(r->call) || !validate(r)) {
        run_abort(r, NULL);
    }
    if (r->user->slow_n == SLOW_MAX) {
        run_abort(r, "ERR This user has 64 slow scripts running already; nothing was written. "
                     "Try again later");
    }
    call_share_keys(r->call);
    r->is_slow = true;
    r->user->slow_n++;
    LIST_INSERT_HEAD(&r->user->slow, r, slow_link);
}

/* A user can ask to be refused meanwhile, as by Redis. The default is beyond a script's time. */
static void check_busy(struct run *r)
{
    struct user *user = r->call->session->user;
    const int64_t ms = user->copied.numbers.busy_reply_threshold;

    if (!r->is_busy && ms > 0 && r->used_us / 1000 > (uint64_t)ms) {
        group_pause(r->call->session->engine);
        r->is_busy = true;
        user->copied.busy_n++;
    }
}

/* The processor's clock takes a system call, so only the ends of time slices read it. Time in which
 * the gateway was not running is then taken off again. */
static void correct_used_time(struct run *r, uint64_t (*cpu_clock_us)(void))
{
    const uint64_t cpu_us = cpu_clock_us == NULL ? 0 : cpu_clock_us();

    if (r->cpu_us != 0 && cpu_us >= r->cpu_us &&
        cpu_us - r->cpu_us < r->used_us - r->corrected_us) {
        r->used_us = r->corrected_us + (cpu_us - r->cpu_us);
    }
    r->corrected_us = r->used_us;
    r->cpu_us = cpu_us;
}

static void end_slice(struct run *r)
{
    const struct engine *e = r->call->session->engine;

    correct_used_time(r, e->cpu_clock_us);
    if (!r->is_slow && r->used_us > SLOW_US) {
        become_slow(r);
    } else if (r->is_slow && r->used_us > 2 * r->validated_us) {
        (void)validate(r);
    }
    if (r->is_loading && r->used_us > r->load_began_us + LOAD_US_MAX) {
        run_abort(r, "ERR Error registering functions: ERR FUNCTION LOAD timeout");
    }
    if (r->used_us > RUN_US_MAX || e->now_ms - r->began_ms > RUN_MS_MAX) {
        run_abort(r, "ERR The script has used up its time (5 s of computing, or 60 s in all); "
                     "nothing was written. Divide its work");
    }
    if (r->is_slow) {
        check_busy(r);
    }
    if (!call_pause(r->call) && r->is_slow) {
        run_abort(r, "ERR The gateway has too many slow commands running; nothing was written. "
                     "Try again later");
    }
    correct_used_time(r, e->cpu_clock_us);
    run_check_batch(r);
}

/* The engine's time moves only between turns of the loop, so it tells whether the fiber has been
 * suspended. Of such a stretch only the time slices of nested commands count. */
static void read_clock(struct run *r)
{
    const struct engine *e = r->call->session->engine;
    const uint64_t now_us = e->clock_us != NULL ? e->clock_us() : r->polled_us + POLL_US;

    if (r->turn_us != e->now_us) {
        r->turn_us = e->now_us;
        r->slice_us = call_paused_us(r->call) - r->paused_us;
        r->used_us += r->slice_us;
    } else if (now_us > r->polled_us) {
        r->used_us += now_us - r->polled_us;
        r->slice_us += now_us - r->polled_us;
    }
    r->polled_us = now_us;
    r->paused_us = call_paused_us(r->call);
}

static void poll(struct vm *vm)
{
    struct run *r = vm->context;
    const struct engine *e = r->call->session->engine;

    read_clock(r);
    if ((r->slice_us > SLICE_LEAST_US &&
         r->slice_us * (r->user->slow_n + !r->is_slow) > SLICE_US) ||
        e->now_ms - r->began_ms > RUN_MS_MAX) {
        end_slice(r);
        r->turn_us = e->now_us + 1;
        read_clock(r);
    }
    if (r->is_killed) {
        run_abort(r, "ERR Script killed by user with SCRIPT KILL...");
    }
}

void run_kill(struct call *c, bool functions)
{
    const struct user_scripts *u = c->session->user->scripts;
    bool has_killed = false;

    for (struct run *r = u == NULL ? NULL : LIST_FIRST(&u->slow); r != NULL;
         r = LIST_NEXT(r, slow_link)) {
        r->is_killed |= r->is_function == functions;
        has_killed |= r->is_function == functions;
    }
    if (has_killed) {
        reply_ok(&c->reply);
    } else if (u != NULL && u->slow_n > 0) {
        reply_error(&c->reply, "BUSY Redis is busy running a script. You can only call %s KILL.",
                    functions ? "SCRIPT" : "FUNCTION");
    } else {
        reply_error(&c->reply, "NOTBUSY No scripts in execution right now.");
    }
}

/* ---- a run ---- */

static void start_clock(struct run *r)
{
    const struct engine *e = r->call->session->engine;
    const struct user_scripts *u = r->user;

    r->began_ms = e->now_ms;
    r->paused_us = call_paused_us(r->call);
    r->turn_us = e->now_us + 1;
    read_clock(r);
    if (u->slice_batch == batch_number(r->call->batch) && u->slice_turn_us == e->now_us) {
        r->slice_us = u->slice_used_us;
    }
    r->vm->random =
        siphash(e->secret, (struct bytes){(const uint8_t *)&u->runs_n, sizeof(u->runs_n)}) ^
        r->call->session->id;
}

static void stop_clock(struct run *r)
{
    struct user_scripts *u = r->user;

    read_clock(r);
    u->slice_batch = batch_number(r->call->batch);
    u->slice_turn_us = r->turn_us;
    u->slice_used_us = r->slice_us;
    if (r->is_busy) {
        group_pause(r->call->session->engine);
        r->call->session->user->copied.busy_n--;
    }
    if (r->is_slow) {
        LIST_REMOVE(r, slow_link);
        u->slow_n--;
    }
}

static void conclude(struct run *r, enum vm_end end)
{
    struct call *c = r->call;

    if (end == VM_NO_MEMORY) {
        r->abort_text = "ERR The script needs more memory than it may have (128 MiB, and a "
                        "quarter of the gateway's for all of a user's); nothing was written";
    } else if (end == VM_NO_STACK) {
        r->abort_text = "ERR C stack overflow: the script's calls, patterns or data are nested too "
                        "deeply; nothing was written";
    } else if (end == VM_RAISED) {
        const bool has_text = lua_type(r->vm->main, -1) == LUA_TSTRING;

        buffer_clear(&c->reply.buffer);
        reply_error(&c->reply, "ERR %s",
                    has_text ? lua_tostring(r->vm->main, -1) : "unknown error");
    }
    if (r->abort_text != NULL && !call_has_failed(c) && (r->is_killed || validate(r))) {
        call_abort(c, r->abort_text);
    }
}

void run_protected(struct run *r, lua_CFunction body)
{
    struct call *c = r->call;
    struct interpreter *i;
    enum vm_end end;

    r->user = scripts_of(c);
    i = r->user == NULL ? NULL : take_interpreter(r->user);
    if (i == NULL) {
        call_fail(c, AVO_NO_MEMORY);
        return;
    }
    c->nested_database = c->database;
    r->memory = (struct memory){.allocator = r->user->memory.allocator, .limit = STEP_BYTES_MAX};
    r->buffer.memory = &r->memory;
    r->user->runs_n++;
    r->vm = &i->vm;
    r->vm->context = r;
    start_clock(r);
    end = vm_run(r->vm, body);
    stop_clock(r);
    if (r->nested != NULL) {
        call_release(r->nested);
    }
    buffer_clear(&r->buffer);
    conclude(r, end);
    give_interpreter(c->session->engine, r->user, i);
}

/* ---- calling a script ---- */

bool run_has_keys(struct call *c, int64_t keys_n)
{
    if (keys_n < 0) {
        reply_error(&c->reply, "ERR Number of keys can't be negative");
    } else if ((uint64_t)keys_n > c->argc - 3) {
        reply_error(&c->reply, "ERR Number of keys can't be greater than number of args");
    } else {
        return true;
    }
    return false;
}

static void push_array(lua_State *L, const struct bytes *words, size_t n)
{
    lua_createtable(L, (int)n, 0);
    for (size_t i = 0; i < n; i++) {
        vm_push(L, words[i]);
        lua_rawseti(L, -2, (int)i + 1);
    }
}

void run_push_arguments(lua_State *L)
{
    const struct call *c = run_of(L)->call;

    push_array(L, c->argv + 3, c->keys.n);
    push_array(L, c->argv + 3 + c->keys.n, c->argc - 3 - c->keys.n);
}

/* Makes the text of the reply from an error. The upvalue is the script's name. */
static int describe_error(lua_State *L)
{
    lua_Debug frame;
    bool has_frame = false;

    if (lua_istable(L, 1)) {
        lua_pushliteral(L, "err");
        lua_rawget(L, 1);
        if (!lua_isstring(L, -1)) {
            lua_pushliteral(L, "ERR unknown error");
        }
    } else if (lua_isboolean(L, 1)) {
        lua_pushstring(L, lua_toboolean(L, 1) ? "ERR true" : "ERR false");
    } else {
        (void)lua_pushfstring(L, "ERR %s",
                              lua_isstring(L, 1) ? lua_tostring(L, 1) : luaL_typename(L, 1));
    }
    for (int level = 1; level <= 2 && (!has_frame || frame.what[0] == 'C'); level++) {
        has_frame = lua_getstack(L, level, &frame) && lua_getinfo(L, "Sl", &frame);
    }
    if (has_frame) {
        (void)lua_pushfstring(L, "%s script: %s, on %s:%d.", lua_tostring(L, -1),
                              lua_tostring(L, lua_upvalueindex(1)), frame.source,
                              frame.currentline);
    }
    return 1;
}

void run_script(lua_State *L, int n, struct bytes name)
{
    struct reply *reply = &run_of(L)->call->reply;
    const int handler = lua_gettop(L) - n;
    int status;

    vm_push(L, name);
    lua_pushcclosure(L, describe_error, 1);
    lua_insert(L, handler);
    status = lua_pcall(L, n, 1, handler);
    if (status == LUA_ERRRUN) {
        reply_error_text(reply, vm_string_argument(L, -1));
    } else if (status != 0) {
        (void)lua_error(L);
    } else {
        convert_to_reply(L, reply);
    }
    lua_settop(L, 0);
}
