// SPDX-License-Identifier: Apache-2.0
/* Draws states of a cluster, lets a real CAS hear of them, and compares what `avocado status` would
 * say to each credential with what is so. MEM-18, CAS-64 */
#include "cli/status/view.h"
#include "os/json_field.h"
#include "tests/cas/cas_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

enum { N = WORLD_NODES, DRAWS = 100, LONG_DRAWS = 2000, LIMIT = 1000, KEYS = 500 };
enum credential { MACHINE, OWNER, CLIENT, CLIENT_WITHOUT_RIGHT, CREDENTIALS };

/* Sets are of places: bit 0 is node 1. */
struct truth {
    unsigned alive, lacking, full, reached; /* the last by the machine that asks */
    unsigned cut[N];
    bool reaches_cas;
};

struct fixture {
    struct cas_world w;
    struct process owner, stranger, member[N + 1];
    struct survey s;
    uint64_t random;
};

static bool has(unsigned set, int place)
{
    return (set >> place & 1) != 0;
}

static bool one_in(struct fixture *f, unsigned n)
{
    f->random = f->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (f->random >> 33) % n == 0;
}

static struct truth draw(struct fixture *f)
{
    struct truth t = {.reaches_cas = !one_in(f, 4)};

    for (int i = 0; i < N; i++) {
        t.alive |= (unsigned)!one_in(f, 5) << i;
        t.lacking |= (unsigned)one_in(f, 8) << i & t.alive;
        t.full |= (unsigned)one_in(f, 6) << i & t.alive;
        t.reached |= (unsigned)!one_in(f, 5) << i & t.alive;
        for (int k = 0; k < i; k++) {
            bool is_cut = one_in(f, 6);

            t.cut[i] |= (unsigned)is_cut << k;
            t.cut[k] |= (unsigned)is_cut << i;
        }
    }
    return t;
}

/* Of three replicas, two that can talk to each other are a majority. */
static const char *true_state(const struct truth *t)
{
    unsigned able = t->alive & ~t->lacking;
    int pairs = 0;

    for (int i = 0; i < N; i++) {
        for (int k = 0; k < i; k++) {
            pairs += has(able, i) && has(able, k) && !has(t->cut[i], k);
        }
    }
    return pairs == N ? "whole" : pairs > 0 ? "degraded" : "no_majority";
}

static json_t *numbers(unsigned set)
{
    json_t *list = json_array();

    for (int i = 0; i <= N; i++) {
        if (has(set, i)) {
            (void)json_array_append_new(list, json_integer(i + 1));
        }
    }
    return list;
}

static json_t *store_of(const struct truth *t, int i, int keys)
{
    return json_pack("{s:i,s:i,s:i,s:i,s:i,s:i}", "keys", keys, "finished_keys", keys, "keys_lost",
                     0, "host_used", has(t->full, i) ? LIMIT - 20 : LIMIT / 2, "host_limit", LIMIT,
                     "groups_lacking", (int)has(t->lacking, i));
}

static void report_to_cas(struct fixture *f, const struct truth *t, int i, int epoch, int keys,
                          bool has_copied)
{
    world_ask(&f->w, &f->member[i], "POST", "/v1/report",
              json_pack("{s:i,s:i,s:o,s:o}", "installed", epoch, "misses",
                        (int)((t->cut[i] | ~t->alive) & ((1U << N) - 1)), "store",
                        store_of(t, i, keys), "copied", json_pack(has_copied ? "[i]" : "[]", 0)));
    world_expect(&f->w, "OK", "");
}

static void report_to_client(const struct truth *t, int i, struct node_report *ret)
{
    unsigned reaches = t->alive & ~t->cut[i];
    json_t *o = json_pack(
        "{s:i,s:i,s:s,s:i,s:i,s:i,s:i,s:o,s:[{s:o}],s:[{s:o}]}", "node", i + 1, "epoch", 1, "state",
        __builtin_popcount(reaches) > 1 ? "voting" : "no_majority", "replication_factor", N,
        "slots", 1024, "groups_lacking", (int)has(t->lacking, i), "slots_lacking",
        has(t->lacking, i) * 1024, "reaches", numbers(reaches), "placement", "voters",
        numbers((1U << N) - 1), "shards", "store", store_of(t, i, KEYS));
    char *text = json_dumps(o, 0);

    assert_true(node_report_parse(text, ret));
    free(text);
    json_decref(o);
}

static json_t *ask(struct fixture *f, const struct truth *t, enum credential who)
{
    struct survey *s = &f->s;

    survey_free(s);
    memset(s, 0, sizeof(*s));
    memcpy(s->cas, "cas:7000", 9);
    s->has_client = who >= CLIENT;
    s->client_status = s->has_client && t->reached == 0 ? AVO_UNAVAILABLE : AVO_OK;
    if (t->reaches_cas) {
        world_ask(&f->w, who == OWNER ? &f->owner : &f->stranger, "GET", "/v1/health", NULL);
        s->health = json_incref(f->w.answer);
    }
    for (int i = 0; s->has_client && (t->reached != 0 || !t->reaches_cas) && i < N; i++) {
        struct survey_node *n = &s->nodes[s->nodes_n++];

        n->node = (uint32_t)i + 1;
        n->report.is_refused = who == CLIENT_WITHOUT_RIGHT && has(t->reached, i);
        if (who == CLIENT && has(t->reached, i)) {
            report_to_client(t, i, &n->report);
        }
    }
    return view_of(s);
}

/* The nodes of the alarm, which must not appear twice. */
static unsigned alarmed(const json_t *view, const char *name)
{
    const json_t *alarm, *node;
    unsigned set = 0, found = 0;
    size_t i, k;

    json_array_foreach(json_object_get(view, "alarms"), i, alarm)
    {
        found += field_is(alarm, "name", name);
        json_array_foreach(json_object_get(alarm, "nodes"), k, node)
        {
            set |= (unsigned)field_is(alarm, "name", name) << (json_integer_value(node) - 1);
        }
    }
    assert_in_range(found, 0, 1);
    return set;
}

static unsigned cut_nodes(const struct truth *t)
{
    unsigned set = 0;

    for (int i = 0; i < N; i++) {
        set |= (unsigned)((t->cut[i] & t->alive) != 0) << i & t->alive;
    }
    return set;
}

static void compare(const json_t *view, const struct truth *t, enum credential who)
{
    const bool has_reports = who == CLIENT && t->reached != 0;
    const bool sees_all = has_reports ? t->reached == t->alive : t->reaches_cas;
    const char *so = true_state(t), *said = field_text(view, "state");
    const json_t *first = json_array_get(json_object_get(view, "nodes"), 0);

    if (sees_all) {
        assert_string_equal(said, so);
        assert_int_equal(alarmed(view, "NO ANSWER"), ~t->alive & 7);
        assert_int_equal(alarmed(view, "GROUPS WITHOUT MEMORY"), t->lacking);
        assert_int_equal(alarmed(view, "MEMORY"), t->full);
        assert_true(t->full == 0 || strstr(field_text(view, "advice"), "all its replicas") == NULL);
        assert_int_equal(alarmed(view, "LINK DOWN"), t->reaches_cas ? cut_nodes(t) : 0);
        assert_int_equal(alarmed(view, "UNREACHABLE"), who >= CLIENT ? t->alive & ~t->reached : 0);
        assert_int_equal(field_number(first, "keys"),
                         has(t->alive, 0) && (who == OWNER || has_reports) ? KEYS : 0);
    } else if (!has_reports) {
        assert_string_equal(said, "unknown");
    } else if (t->reaches_cas) { /* It may fall short of the truth, and never contradicts it. */
        assert_true(strcmp(said, so) == 0 ||
                    (strcmp(said, "unknown") == 0 && strcmp(so, "degraded") == 0));
    }
    assert_int_equal(json_array_size(json_object_get(view, "not_shown")) > 0,
                     !has_reports || !t->reaches_cas);
}

static int start(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    world_start(&f->w);
    f->owner = (struct process){.key = f->w.owner, .cert = f->w.owner_cert};
    f->stranger = process_new();
    for (uint32_t i = 0; i < N; i++) {
        f->member[i] = world_join_well(&f->w, i + 1);
        process_use_certificate(&f->member[i], &f->w);
    }
    *state = f;
    return 0;
}

static int end(void **state)
{
    struct fixture *f = *state;

    for (int i = 0; i <= N; i++) {
        process_end(&f->member[i]);
    }
    process_end(&f->stranger);
    survey_free(&f->s);
    world_end(&f->w);
    free(f);
    return 0;
}

static void test_drawn_states(void **state)
{
    struct fixture *f = *state;

    for (int draws = 0; draws < (getenv("AVOCADO_LONG") == NULL ? DRAWS : LONG_DRAWS); draws++) {
        const struct truth t = draw(f);

        f->w.now_s += CAS_LIVE_POLLS * CAS_POLL_S + 1;
        for (int i = 0; i < N; i++) {
            if (has(t.alive, i)) {
                report_to_cas(f, &t, i, 1, KEYS, false);
            }
        }
        for (enum credential who = 0; who < CREDENTIALS; who++) {
            json_t *view = ask(f, &t, who);

            compare(view, &t, who);
            json_decref(view);
        }
    }
}

static const struct truth sound = {.alive = 7, .reaches_cas = true};

static void expect(struct fixture *f, const char *state, const char *advice, unsigned silent)
{
    json_t *view = ask(f, &sound, MACHINE);

    assert_string_equal(field_text(view, "state"), state);
    if (strstr(field_text(view, "advice"), advice) == NULL) {
        fail_msg("'%s' lacks '%s'", field_text(view, "advice"), advice);
    }
    assert_int_equal(alarmed(view, "NO ANSWER"), silent);
    json_decref(view);
}

static void test_a_start_is_no_silence(void **state)
{
    struct fixture *f = *state;

    report_to_cas(f, &sound, 1, 1, 0, false);
    report_to_cas(f, &sound, 2, 1, 0, false);
    expect(f, "degraded", "node 1 is starting", 0);
    report_to_cas(f, &sound, 0, 1, 0, false);
    expect(f, "whole", "every key", 0);
    world_restart(&f->w);
    expect(f, "unknown", "just started", 0);
    f->w.now_s += CAS_LIVE_POLLS * CAS_POLL_S + 1;
    expect(f, "no_majority", "not served", 7);
}

static void test_progress_and_the_standby_s_turn(void **state)
{
    struct fixture *f = *state;

    world_ask(&f->w, &f->owner, "POST", "/v1/member",
              json_pack("{s:s,s:s,s:i,s:i}", "do", "add", "address", "127.0.0.9", "control_port",
                        7109, "data_port", 7209));
    f->member[N] = world_join_well(&f->w, N + 1);
    process_use_certificate(&f->member[N], &f->w);
    for (int i = 0; i < N; i++) {
        report_to_cas(f, &sound, i, 2, KEYS, false);
    }
    world_ask(&f->w, &f->member[N], "POST", "/v1/report",
              json_pack("{s:i,s:o}", "installed", 2, "store", store_of(&sound, N, KEYS / 4)));
    world_ask(&f->w, &f->owner, "GET", "/v1/members", NULL);
    assert_string_equal(field_text(f->w.answer, "what"), "node 4 has copied 25 % of 1024 slots");
    f->w.now_s += 20;
    for (int i = 0; i <= N; i++) {
        if (i == N) {
            world_ask(&f->w, &f->member[N], "POST", "/v1/report",
                      json_pack("{s:i,s:[i]}", "installed", 2, "copied", 0));
        } else if (i != 1) {
            report_to_cas(f, &sound, i, 2, KEYS, false);
        }
    }
    expect(f, "degraded", "node 2 is silent; unless it returns, a standby takes over in", 2);
}

static void test_a_zone_at_risk_is_one_alarm(void **state)
{
    struct fixture *f = *state;
    json_t *view;

    world_ask(
        &f->w, &f->owner, "POST", "/v1/member",
        json_pack("{s:s,s:{s:s,s:s,s:s}}", "do", "zone", "zones", "1", "a", "2", "a", "3", "b"));
    world_expect(&f->w, "OK", "");
    for (int live = N; live >= N - 1; live--) { /* A silent node is the cause by itself. */
        f->w.now_s += CAS_LIVE_POLLS * CAS_POLL_S + 1;
        for (int i = 0; i < live; i++) {
            report_to_cas(f, &sound, i, 1, KEYS, false);
        }
        view = ask(f, &sound, MACHINE);
        assert_int_equal(alarmed(view, "ZONE AT RISK"), live == N ? 3 : 0);
        json_decref(view);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_drawn_states, start, end),
        cmocka_unit_test_setup_teardown(test_a_start_is_no_silence, start, end),
        cmocka_unit_test_setup_teardown(test_progress_and_the_standby_s_turn, start, end),
        cmocka_unit_test_setup_teardown(test_a_zone_at_risk_is_one_alarm, start, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
