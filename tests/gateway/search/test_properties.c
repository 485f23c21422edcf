// SPDX-License-Identifier: Apache-2.0
/* Seeded searches against a plain scan, while documents change and allocations fail. */
#include "common/prng.h"
#include "gateway/search/row.h"
#include "tests/gateway/search/tests.h"

#include <math.h>

enum { KEYS = 150, WORDS = 4, CLAUSES = 64, NONE = 99 };

static struct search_rig rig;
static struct prng random_state;

static int below(int n)
{
    return (int)prng_below(&random_state, (uint64_t)n);
}

#define APPEND(text, ...)                                                                          \
    (void)snprintf(text + strlen(text), sizeof(text) - strlen(text), __VA_ARGS__)

struct model {
    bool exists;
    int key, tags[2], number, words[WORDS], x, y; /* The number and x may be NONE. */
    int rank;
};

/* In the store, in the rows, and as the running search has to see them. */
static struct model stored[KEYS], indexed[KEYS], seen[KEYS];
static bool is_fetched[KEYS], is_nested;
static int change_percent;

static void change(int key, bool updates_row)
{
    struct model *m = &stored[key];
    struct rig_words w;
    char line[200] = "";

    *m = (struct model){below(8) > 0,
                        key,
                        {below(6), below(6)},
                        below(6) ? below(20) : NONE,
                        {below(9), below(9), below(9), below(9)},
                        below(6) ? below(9) : NONE,
                        below(9),
                        0};
    APPEND(line, "t t%d,T%d x `w%d w%d w%d w%d u%d`", m->tags[0], m->tags[1], m->words[0],
           m->words[1], m->words[2], m->words[3], below(100000));
    if (m->number != NONE) {
        APPEND(line, " n %d", m->number);
    }
    if (m->x != NONE) {
        APPEND(line, " v #%d,%d", m->x, m->y);
    }
    rig_split(line, &w);
    rig_store(&rig, (size_t)key, w.words, m->exists ? w.n : 0);
    if (updates_row) {
        indexed[key] = *m;
        indexed[key].exists = rig_index(&rig, (size_t)key) == ROW_ADDED;
    }
}

static void on_fetch(size_t key)
{
    if (!is_nested) {
        assert_false(is_fetched[key]);
        is_fetched[key] = true;
        if (below(100) < change_percent) {
            change((int)key, below(2));
        }
        seen[key] = stored[key];
    }
}

/* Changes rows and runs other searches, and brings the next pause forward. */
static bool on_poll([[maybe_unused]] void *context)
{
    if (is_nested) {
        return true;
    }
    is_nested = true;
    const bool has_view = rig.rows->oldest != nullptr;

    if (has_view) {
        change(below(KEYS), below(4) > 0);
    }
    if (has_view && below(20) == 0) {
        rig_search(&rig, "`w1|u1*` LIMIT 0 3");
    }
    is_nested = false;
    rig.work->steps += WORK_POLL_STEPS - (uint64_t)below(4000);
    return true;
}

enum kind { TAG, NUMBER, MISSING, WORD, PHRASE, RANGE, NOT, AND, OR };

static struct clause {
    enum kind kind;
    int a, b;
    const struct clause *left, *right;
} clauses[CLAUSES];
static size_t clauses_n;
static char request[4096];

static const struct clause *random_clause(int depth)
{
    struct clause *c = &clauses[clauses_n++];

    *c = (struct clause){.kind = (enum kind)(depth > 0 && below(3) ? NOT + below(3) : below(NOT)),
                         .a = below(9),
                         .b = below(9)};
    if (c->kind == TAG) {
        APPEND(request, "@t:{t%d|t%d}", c->a, c->b);
    } else if (c->kind == NUMBER) {
        APPEND(request, "@n:[(%d %d]", c->a, c->a + c->b);
    } else if (c->kind == MISSING) {
        APPEND(request, "ismissing(@n)");
    } else if (c->kind == WORD) {
        APPEND(request, c->b % 2 ? "@x:W%d" : "w%d*", c->a);
    } else if (c->kind == PHRASE) {
        APPEND(request, "\"w%d w%d\"", c->a, c->b);
    } else if (c->kind == RANGE) {
        APPEND(request, "@v:[VECTOR_RANGE %d $q]", c->a * c->b);
    } else {
        APPEND(request, c->kind == NOT ? "(-(" : "((");
        c->left = random_clause(depth - 1);
        if (c->kind != NOT) {
            APPEND(request, c->kind == AND ? ") (" : ")|(");
            c->right = random_clause(depth - 1);
        }
        APPEND(request, "))");
    }
    return c;
}

static int distance(const struct model *m)
{
    return (m->x - 3) * (m->x - 3) + (m->y - 5) * (m->y - 5);
}

static bool matches(const struct clause *c, const struct model *m)
{
    bool has_words = false;

    switch (c->kind) {
    case TAG:
        return m->tags[0] == c->a || m->tags[1] == c->a || m->tags[0] == c->b || m->tags[1] == c->b;
    case NUMBER:
        return m->number > c->a && m->number <= c->a + c->b;
    case MISSING:
        return m->number == NONE;
    case RANGE:
        return m->x != NONE && distance(m) <= c->a * c->b;
    case NOT:
        return !matches(c->left, m);
    case AND:
        return matches(c->left, m) && matches(c->right, m);
    case OR:
        return matches(c->left, m) || matches(c->right, m);
    case WORD:
    case PHRASE:
        break;
    }
    for (int i = 0; i < WORDS; i++) {
        has_words |=
            m->words[i] == c->a && (c->kind == WORD || (i + 1 < WORDS && m->words[i + 1] == c->b));
    }
    return has_words;
}

static int by_rank_and_key(const void *a, const void *b)
{
    const struct model *x = a, *y = b;
    char keys[2][16];

    (void)snprintf(keys[0], sizeof(keys[0]), "%d", x->key);
    (void)snprintf(keys[1], sizeof(keys[1]), "%d", y->key);
    return x->rank != y->rank ? x->rank - y->rank : strcmp(keys[0], keys[1]);
}

/* `knn` is 0 for none. `sign` is the direction of sorting by number, or 0 for distance. */
static const char *plain_scan(const struct clause *root, int knn, int sign, int offset, int limit)
{
    static char reply[8192];
    struct model found[KEYS];
    int n = 0;

    for (int i = 0; i < KEYS; i++) {
        if (seen[i].exists && matches(root, &seen[i]) && (knn == 0 || seen[i].x != NONE)) {
            found[n] = seen[i];
            found[n++].rank = distance(&seen[i]);
        }
    }
    qsort(found, (size_t)n, sizeof(*found), by_rank_and_key);
    n = knn > 0 && knn < n ? knn : n;
    for (int i = 0; sign != 0 && i < n; i++) {
        found[i].rank = found[i].number == NONE ? NONE : sign * found[i].number;
    }
    qsort(found, (size_t)n, sizeof(*found), by_rank_and_key);
    (void)snprintf(reply, sizeof(reply), "[%d", n);
    for (int i = offset; i < n && i < offset + limit; i++) {
        APPEND(reply, " k%d [t t%d,T%d]", found[i].key, found[i].tags[0], found[i].tags[1]);
    }
    APPEND(reply, "]");
    return reply;
}

static void compare_one_search(void)
{
    const int knn = below(2) * (1 + below(20)), sign = knn > 0 ? below(3) - 1 : 2 * below(2) - 1;
    const int offset = below(2) * below(10), limit = below(12);

    clauses_n = 0;
    (void)snprintf(request, sizeof(request), "`");
    const struct clause *root = random_clause(3);

    if (knn > 0) {
        APPEND(request, "=>[KNN %d @v $q AS d]", knn);
    }
    APPEND(request, "` PARAMS 2 q #3,5 RETURN 1 t SORTBY %s %s LIMIT %d %d DIALECT %d",
           sign == 0 ? "d" : "n", sign < 0 ? "DESC" : "ASC", offset, limit, 1 + below(2));
    memcpy(seen, indexed, sizeof(seen));
    memset(is_fetched, 0, sizeof(is_fetched));
    change_percent = below(3) * 50;
    rig.on_poll = below(2) ? on_poll : nullptr;
    rig.memory.failed = false;
    rig_failing_allocation = below(4) == 0 ? 1 + (size_t)below(60) : 0;
    const char *reply = rig_search(&rig, request);

    rig_failing_allocation = 0;
    if (strcmp(reply, "FAILED") != 0 &&
        strcmp(reply, plain_scan(root, knn, sign, offset, limit)) != 0) {
        fail_msg("%s\ngives %s\nnot   %s", request, reply,
                 plain_scan(root, knn, sign, offset, limit));
    }
}

static void open_model(uint64_t seed)
{
    random_state.state = seed;
    rig_open(&rig,
             "SCHEMA t TAG x TEXT n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2");
    rig.on_fetch = on_fetch;
    for (int key = 0; key < KEYS; key++) {
        change(key, true);
    }
}

static void searches_equal_a_plain_scan([[maybe_unused]] void **state)
{
    for (uint64_t seed = 1; seed <= 30; seed++) {
        open_model(seed);
        for (int i = 0; i < 100; i++) {
            compare_one_search();
        }
        rig_close(&rig);
    }
}

static void churn_does_not_grow_the_rows([[maybe_unused]] void **state)
{
    open_model(1);
    const size_t used = rig.memory.used;

    for (int i = 0; i < 20000; i++) {
        change(below(KEYS), true);
        if (i % 100 == 0) {
            compare_one_search();
        }
    }
    assert_in_range(rig.memory.used, 0, 4 * used);
    rig_close(&rig);
}

/* Each fetched document has changed and is no longer the least, so only the margin helps. */
static void raise_number(size_t key)
{
    rig_store(&rig, key, (struct bytes[]){word_of("n"), word_of(key < 300 ? "1000" : "1")}, 2);
}

static void writers_do_not_starve_a_search([[maybe_unused]] void **state)
{
    char line[32];

    rig_open(&rig, "SCHEMA n NUMERIC");
    for (size_t key = 0; key < RIG_KEYS; key++) {
        (void)snprintf(line, sizeof(line), "n %zu", key);
        rig_put(&rig, key, line);
    }
    rig_search(&rig, "* SORTBY n LIMIT 0 1");
    rig.steps_max = 100 * rig.steps;
    rig.on_fetch = raise_number;
    assert_string_equal(rig_search(&rig, "* SORTBY n LIMIT 0 1"), "[400 k300 [n 1]]");
    rig_close(&rig);
}

enum { DIMENSIONS = 600, VECTORS = 120, SHAPES = 5 };

/* Writes a number of the type near x, and returns its value. */
static double put_number(enum vector_type type, double x, uint8_t *to, size_t i)
{
    float single = (float)x;
    uint32_t bits;

    memcpy(&bits, &single, sizeof(bits));
    if (type == FLOAT64) {
        memcpy(to + 8 * i, &x, 8);
        return x;
    }
    if (type == FLOAT32 || type == BFLOAT16) {
        const size_t size = type == FLOAT32 ? 4 : 2;

        bits &= type == FLOAT32 ? ~0U : ~0xffffU;
        memcpy(to + size * i, (uint8_t *)&bits + 4 - size, size);
        memcpy(&single, &bits, sizeof(bits));
        return (double)single;
    }
    if (type == FLOAT16) {
        const int exponent = (int)fmin(fmax(logb(x), -14), 15);
        const int units = (int)fmin(ldexp(fabs(x), 10 - exponent), 2047);

        memcpy(to + 2 * i,
               &(uint16_t){(uint16_t)((x < 0) * 0x8000 + (exponent + 14) * 1024 + units)}, 2);
        return copysign(ldexp(units, exponent - 10), x);
    }
    const int number = (int)fmin(fmax(x * 50, type == INT8 ? -128 : 0), type == INT8 ? 127 : 255);

    to[i] = (uint8_t)number;
    return number;
}

/* Plain, with dominant dimensions, nearly equal, of all scales, and sparse or zero. */
static struct bytes random_vector(enum vector_type type, int shape, size_t n, double *ret)
{
    static const size_t sizes[] = {4, 8, 2, 2, 1, 1};
    static uint8_t binary[8 * DIMENSIONS];
    const double scale = ldexp(1, below(60) - 30);

    for (size_t i = 0; i < n; i++) {
        const double x = below(2000001) / 1e6 - 1;
        const double shapes[SHAPES] = {x, i < 3 ? 1000 * x : x, 1 + x / 1000, x * scale,
                                       below(20) ? 0 : x};

        ret[i] = put_number(type, shapes[shape], binary, i);
    }
    return (struct bytes){binary, n * sizes[type]};
}

static double plain_distance(enum vector_metric metric, const double *x, const double *y, size_t n)
{
    double xx = 0, yy = 0, xy = 0, squares = 0;

    for (size_t i = 0; i < n; i++) {
        xx += x[i] * x[i];
        yy += y[i] * y[i];
        xy += x[i] * y[i];
        squares += (x[i] - y[i]) * (x[i] - y[i]);
    }
    if (metric == METRIC_COSINE) {
        return xx * yy == 0 ? 1 : 1 - xy / sqrt(xx * yy);
    }
    return metric == METRIC_L2 ? squares : 1 - xy;
}

static void check_nearest(enum vector_type type, enum vector_metric metric, int shape, size_t n)
{
    static double vectors[VECTORS][DIMENSIONS], query[DIMENSIONS];
    struct rig_words w;

    for (size_t key = 0; key < VECTORS; key++) {
        rig_store(&rig, key,
                  (struct bytes[]){word_of("v"), random_vector(type, shape, n, vectors[key])}, 2);
        assert_int_equal(rig_index(&rig, key), ROW_ADDED);
    }
    rig_split("`*=>[KNN 5 @v $q]` NOCONTENT PARAMS 2 q", &w);
    for (int round = 0; round < 6; round++) {
        bool is_found[VECTORS] = {};
        double farthest = -HUGE_VAL;
        size_t found_n = 0;

        w.words[w.n] = random_vector(type, shape, n, query);
        for (const char *p = rig_run(&rig, false, w.words, w.n + 1);
             (p = strchr(p, 'k')) != nullptr; found_n++) {
            const long key = strtol(++p, nullptr, 10);

            is_found[key] = true;
            farthest = fmax(farthest, plain_distance(metric, vectors[key], query, n));
        }
        assert_int_equal(found_n, 5);
        assert_true(shape != 0 || n < 30 || rig.fetched_n < 10);
        for (size_t key = 0; key < VECTORS; key++) {
            assert_true(is_found[key] || plain_distance(metric, vectors[key], query, n) >=
                                             farthest - 1e-13 * (1 + fabs(farthest)));
        }
    }
}

static void neighbours_are_exact([[maybe_unused]] void **state)
{
    static const char *const types[] = {"FLOAT32",  "FLOAT64", "FLOAT16",
                                        "BFLOAT16", "INT8",    "UINT8"};
    static const char *const metrics[] = {"L2", "IP", "COSINE"};
    static const size_t dimensions[] = {1, 2, 3, 33, DIMENSIONS};

    random_state.state = 1;
    for (size_t i = 0; i < countof(dimensions) * SHAPES * 18; i++) {
        const size_t n = dimensions[i / 18 / SHAPES];

        (void)snprintf(request, sizeof(request),
                       "SCHEMA v VECTOR FLAT 6 TYPE %s DIM %zu DISTANCE_METRIC %s", types[i % 6], n,
                       metrics[i / 6 % 3]);
        rig_open(&rig, request);
        check_nearest((enum vector_type)(i % 6), (enum vector_metric)(i / 6 % 3),
                      (int)(i / 18 % SHAPES), n);
        rig_close(&rig);
    }
}

static void both_products_are_exact([[maybe_unused]] void **state)
{
    int8_t bytes[2048];
    int16_t codes[countof(bytes)];

    for (int is_extreme = 0; is_extreme < 2; is_extreme++) {
        int64_t sum = 0;

        for (size_t n = 1; n <= countof(bytes); n++) {
            bytes[n - 1] = (int8_t)(is_extreme ? -128 : below(256) - 128);
            codes[n - 1] = (int16_t)(is_extreme ? -32512 : below(65025) - 32512);
            sum += (int64_t)bytes[n - 1] * codes[n - 1];
            assert_true(n % CODES_STEP != 0 ||
                        codes_product_portable(bytes, codes, n, bytes) == sum);
            assert_true(n % CODES_STEP != 0 ||
                        codes_product_fastest()(bytes, codes, n, bytes) == sum);
        }
    }
}

/* Fails each allocation of a whole life in turn. The answer is right, or there is none. */
static void every_allocation_may_fail([[maybe_unused]] void **state)
{
    bool has_failed = true;

    for (size_t n = 1; has_failed; n++) {
        rig_failing_allocation = n;
        rig_open(&rig, "ON JSON SCHEMA $.t AS t TAG $.x AS x TEXT $.v AS v VECTOR FLAT 6 TYPE "
                       "FLOAT32 DIM 1 DISTANCE_METRIC IP");
        if (rig.rows != nullptr &&
            rig_put(&rig, 0, "{\"t\":[\"a\",\"b\"],\"x\":\"one\\ntwo\",\"v\":[2]}") == ROW_ADDED) {
            const char *reply = rig_aggregate(
                &rig,
                "`\"one two\"=>[KNN 1 @v $q AS d]` PARAMS 2 q #3 LOAD 3 $.t[1] AS u "
                "APPLY upper(@u) AS u GROUPBY 1 @u REDUCE TOLIST 1 x AS l REDUCE SUM 1 d AS s");

            assert_string_equal(reply,
                                rig.memory.failed ? "FAILED" : "[1 [u B l [one\ntwo] s -5]]");
        }
        has_failed = rig.memory.failed;
        rig_close(&rig);
    }
    rig_failing_allocation = 0;
}

int run_property_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(searches_equal_a_plain_scan),
        cmocka_unit_test(churn_does_not_grow_the_rows),
        cmocka_unit_test(writers_do_not_starve_a_search),
        cmocka_unit_test(neighbours_are_exact),
        cmocka_unit_test(both_products_are_exact),
        cmocka_unit_test(every_allocation_may_fail),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
