// SPDX-License-Identifier: Apache-2.0
/* Requests to the search library, and their replies. */
#include "tests/gateway/search/tests.h"

static struct search_rig rig;
static int mistakes;

static void compare(const char *request, const char *reply, const char *right, bool is_part)
{
    if (is_part ? strstr(reply, right) == nullptr : strcmp(reply, right) != 0) {
        print_error("%s\n  gives %s\n  not   %s\n", request, reply, right);
        mistakes++;
    }
}

#define AGGREGATES(line, right) compare(line, rig_aggregate(&rig, line), right, false)
#define REFUSES(call, line, part) compare(line, call(&rig, line), part, true)
#define SEARCHES(line, right) compare(line, rig_search(&rig, line), right, false)
#define FINDS(query, right) SEARCHES("`" query "` NOCONTENT SORTBY __key DIALECT 2", right)
#define FINDS_1(query, right) SEARCHES("`" query "` NOCONTENT SORTBY __key", right)
#define COMPUTES(expression, right)                                                                \
    AGGREGATES("@n:[1] APPLY `" expression "` AS r", "[1 [r " right "]]")

static int open_hashes([[maybe_unused]] void **state)
{
    assert_string_equal(
        rig_open(&rig, "PREFIX 1 k SCHEMA t TAG x TEXT y TEXT NOSTEM WEIGHT 2 n NUMERIC SORTABLE "
                       "g GEO v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"),
        "OK");
    rig_put(&rig, 3, "t `` x `Straße’s ÄPFEL e\\-mail` v #0,3");
    rig_put(&rig, 2, "t hr x `review of the salary` y paying n 2.5 g -3.19,55.95 v #2,0");
    rig_put(&rig, 1, "t `R&D lab, hr` x `salary review` n 1 g `11.67 48.26` v #1,0");
    rig_put(&rig, 0, "t ada@example.com x `paying salaries` y merger n -7 g 11.58,48.14 other o");
    return 0;
}

static int close_rig([[maybe_unused]] void **state)
{
    const int n = mistakes;

    rig_close(&rig);
    mistakes = 0;
    return n;
}

static void tags_numbers_and_places([[maybe_unused]] void **state)
{
    FINDS("*", "[4 k0 k1 k2 k3]");
    FINDS("@t:{ada\\@example\\.com | r\\&d\\ LAB }", "[2 k0 k1]");
    FINDS("@t:{\"R&D lab\"}", "[1 k1]");
    FINDS("@t:{*example*|w'h?'}", "[3 k0 k1 k2]");
    FINDS("@t:{\"\"}", "[1 k3]");
    FINDS("-@t:{hr}", "[2 k0 k3]");
    FINDS("@n:[(1 +inf]", "[1 k2]");
    FINDS("@n:[-inf (1] | @n==2.5", "[2 k0 k2]");
    FINDS("@n>=1 @n<2.5", "[1 k1]");
    FINDS("@n!=1", "[3 k0 k2 k3]");
    FINDS("ismissing(@n)", "[1 k3]");
    FINDS("@g:[11.58 48.14 20 km]", "[2 k0 k1]");
    SEARCHES("* NOCONTENT FILTER n (-7 9 GEOFILTER g 11.58 48.14 20 km", "[1 k1]");
    SEARCHES("* RETURN 0 INKEYS 2 k2 k9", "[1 k2]");
    assert_int_equal(rig.fetched_n, 0);
    assert_int_equal(rig_put(&rig, 4, "n x"), ROW_UNFIT);
    assert_int_equal(rig_put(&rig, 4, "x new g 200,0"), ROW_UNFIT);
    assert_int_equal(rig_put(&rig, 4, "v #1,nan"), ROW_UNFIT);
    assert_int_equal(rig_put(&rig, 4, "v #1,inf"), ROW_UNFIT);
    assert_int_equal(rig_put(&rig, 4, "v #1"), ROW_UNFIT);
}

static void words([[maybe_unused]] void **state)
{
    FINDS("salary", "[3 k0 k1 k2]");
    SEARCHES("salaries VERBATIM NOCONTENT", "[1 k0]");
    FINDS("pay", "[1 k0]");
    FINDS("@x|y:paying", "[2 k0 k2]");
    SEARCHES("paying INFIELDS 1 y NOCONTENT", "[1 k2]");
    FINDS("@x:\"salary review\"", "[1 k1]");
    FINDS("\"review the salary\"", "[1 k2]");
    FINDS("\"salaries merger\"", "[0]");
    SEARCHES("`review salary` SLOP 0 INORDER NOCONTENT", "[1 k2]");
    FINDS("merg* | *view", "[3 k0 k1 k2]");
    FINDS("%mergr% | %%apfl%%", "[2 k0 k3]");
    FINDS("STRASSE äpfel e\\-mail w'?pfel'", "[1 k3]");
    FINDS("the", "[0]");
    SEARCHES("`the merger` NOSTOPWORDS", "[0]");
    FINDS("(@x:(the)) (*) AND merger", "[1 k0]");
    FINDS_1("(@x:'salary')", "[3 k0 k1 k2]");
}

static void precedence_in_each_dialect([[maybe_unused]] void **state)
{
    FINDS("@t:{hr} @n:[1 1] | @n:[-7 -7]", "[2 k0 k1]");
    FINDS_1("@t:{hr} @n:[1 1] | @n:[-7 -7]", "[1 k1]");
    FINDS("-review salary", "[1 k0]");
    FINDS_1("-review salary", "[2 k0 k3]");
    FINDS("@y:merger salary", "[1 k0]");
    FINDS_1("@y:merger salary", "[0]");
    FINDS_1("( (-@t:{hr}) (@n:[-inf 0]) )", "[1 k0]");
}

static void parameters_stay_values([[maybe_unused]] void **state)
{
    SEARCHES("@t:{$p} PARAMS 2 p `R&D lab` NOCONTENT", "[1 k1]");
    SEARCHES("@t:{$p} PARAMS 2 p hr|* NOCONTENT", "[0]");
    SEARCHES("@t:{$p*} PARAMS 2 p * NOCONTENT", "[0]");
    SEARCHES("$p PARAMS 2 p salary|merger NOCONTENT", "[0]");
    SEARCHES("`@n:[-$p ($p]` PARAMS 2 p 2.5 NOCONTENT", "[1 k1]");
    REFUSES(rig_search, "`@n:[$p 9]` PARAMS 2 p (1", "not a number");
}

static void scores([[maybe_unused]] void **state)
{
    /* Four documents have 12 words. This is ln(1 + 3.5 / 1.5) * 2 * 2.2 / (2 + 1.2). */
    REFUSES(rig_search, "merger WITHSCORES NOCONTENT", "[1 k0 1.65546260594");
    SEARCHES("`review | merger` NOCONTENT", "[3 k0 k1 k2]");
    SEARCHES("`(review)=>{$weight:9} | merger` NOCONTENT", "[3 k1 k2 k0]");
    SEARCHES("`~äpfel` NOCONTENT LIMIT 0 2", "[4 k3 k0]");
    SEARCHES("`(salary absent) | @t:{hr}=>{$weight:3}` DIALECT 2 WITHSCORES NOCONTENT",
             "[2 k1 3 k2 3]");
    SEARCHES("merger WITHSCORES NOCONTENT SCORER TFIDF", "[1 k0 4]");
}

static void vectors_and_replies([[maybe_unused]] void **state)
{
    SEARCHES("`*=>[KNN 2 @v $q]` PARAMS 2 q #2,1 RETURN 2 __v_score n",
             "[2 k2 [__v_score 1 n 2.5] k1 [__v_score 2 n 1]]");
    assert_int_equal(rig.fetched_n, 2);
    assert_int_equal(rig.revealed_n, 2);
    SEARCHES("`(-@n:[1 1]) => [KNN $k @v $q EF_RUNTIME 9 AS d]` PARAMS 4 q #0,0 k 9 SORTBY d DESC "
             "RETURN 1 d",
             "[2 k3 [d 9] k2 [d 4]]");
    SEARCHES("`@v:[VECTOR_RANGE 4 $q]=>{$YIELD_DISTANCE_AS: d} | merger` PARAMS 2 q #0,0 SORTBY d "
             "RETURN 1 d",
             "[3 k1 [d 1] k2 [d 4] k0 []]");
    SEARCHES("`*=>[KNN 0 @v $q]` PARAMS 2 q #0,0", "[0]");
    SEARCHES("merger",
             "[1 k0 [t ada@example.com x paying salaries y merger n -7 g 11.58,48.14 other o]]");
    SEARCHES("* SORTBY n DESC RETURN 3 other AS o LIMIT 2 5", "[4 k0 [o o] k3 []]");
    SEARCHES("* SORTBY x NOCONTENT", "[4 k3 k0 k2 k1]");
    SEARCHES("* LIMIT 0 0", "[4]");
    rig.resp3 = true;
    SEARCHES("merger RETURN 1 n WITHSCORES SCORER DOCSCORE",
             "{attributes [] format STRING results [{id k0 score 1 extra_attributes {n -7} values "
             "[]}] total_results 1 warning []}");
}

static void aggregations([[maybe_unused]] void **state)
{
    AGGREGATES(
        "* GROUPBY 0 REDUCE COUNT 0 REDUCE SUM 1 @n AS s REDUCE AVG 1 n AS a REDUCE MIN 1 n AS l "
        "REDUCE MAX 1 n AS h REDUCE STDDEV 1 n AS d REDUCE QUANTILE 2 n 0.5 AS m",
        "[1 [__generated_aliascount 4 s -3.5 a -1.16666666667 l -7 h 2.5 d 5.10718448201 m 1]]");
    AGGREGATES(
        "* APPLY split(@t) AS p GROUPBY 1 @p REDUCE TOLIST 1 n AS l REDUCE COUNT_DISTINCT 1 n AS c "
        "REDUCE FIRST_VALUE 4 __key BY n DESC AS f SORTBY 2 @c DESC MAX 2",
        "[3 [p hr l [1 2.5] c 2 f k2] [p R&D lab l [1] c 1 f k1]]");
    assert_int_equal(rig.fetched_n, 0);
    AGGREGATES("* GROUPBY 1 @y", "[3 [y merger] [y paying] [y nil]]");
    AGGREGATES("* LOAD 2 @__key @x FILTER `@n > 0 && @t != 'hr'`",
               "[1 [__key k1 x salary review n 1 t R&D lab, hr]]");
    AGGREGATES("* LOAD 1 x SORTBY 1 @n LIMIT 1 1", "[4 [x salary review n 1]]");
    assert_int_equal(rig.fetched_n, 1);
    AGGREGATES("* LOAD 1 __key WITHCURSOR COUNT 3",
               "[[4 [__key k0] [__key k1] [__key k2]] [4 [__key k3]]]");
    AGGREGATES("`(~review)=>[KNN 2 @v $q AS d]` ADDSCORES SCORER BM25STD.NORM APPLY @__score-@d AS "
               "h SORTBY 2 @h ASC PARAMS 2 q #0,2",
               "[2 [d 5 __score 1 h -4] [d 1 __score 0 h -1]]");
}

static void expressions([[maybe_unused]] void **state)
{
    COMPUTES("1-2-3*2^3^2/4%5+-(1)", "-6");
    COMPUTES("!1==2 && (0||'a'<'b') && '10'>9", "1");
    COMPUTES("floor(sqrt(17))+abs(-1)+log2(8)+to_number('1e2')", "108");
    COMPUTES("format('%s%%%s', upper(substr('grüne', 2, -1)), 1/4)", "ÜN%0.25");
    COMPUTES("contains('abab','ab')+startswith('ab','b')+strlen('abc')", "5");
    COMPUTES("case(exists(NULL), 1, 'x'+1)", "nil");
    COMPUTES(
        "format('%s %s %s', year(1709210096), monthofyear(1709210096), dayofmonth(1709210096))",
        "2024 1 29");
    COMPUTES("month(1709210096)+dayofweek(1709210096)", "1706745604");
    COMPUTES("floor(geodistance('0,0', 1, 0)/1000)", "111");
}

static void refusals([[maybe_unused]] void **state)
{
    REFUSES(rig_search, "* HIGHLIGHT", "`HIGHLIGHT`");
    REFUSES(rig_search, "* SCORER DISMAX", "`DISMAX`");
    REFUSES(rig_search, "* DIALECT 5", "DIALECT");
    REFUSES(rig_search, "a=>{$phonetic:true}", "`phonetic`");
    REFUSES(rig_search, "@absent:b", "Unknown field `absent`");
    REFUSES(rig_search, "@n:{b}", "needs a TAG");
    REFUSES(rig_search, "(b", "Syntax error at offset 2");
    REFUSES(rig_search, "* SORTBY absent", "not loaded nor in schema");
    REFUSES(rig_search, "`*=>[KNN 1 @v $q]` PARAMS 2 q #1,nan", "finite");
    REFUSES(rig_aggregate, "* APPLY timefmt(1) AS f", "`timefmt`");
    REFUSES(rig_aggregate, "* GROUPBY 0 REDUCE RANDOM_SAMPLE 2 n 1", "`RANDOM_SAMPLE`");
    rig.limits = (struct search_limits){.depth = 2, .terms = 3, .results = 2};
    SEARCHES("`((b c d))`", "[0]");
    REFUSES(rig_search, "(((b)))", "--nesting-depth");
    REFUSES(rig_aggregate, "* FILTER (((1)))", "--nesting-depth");
    REFUSES(rig_search, "b|c|d|e", "--search-terms");
    REFUSES(rig_search, "* NOCONTENT", "--search-results");
}

static void definitions([[maybe_unused]] void **state)
{
    static const char *const refused[][2] = {
        {"FILTER 1 SCHEMA a TAG", "`FILTER`"},
        {"LANGUAGE chinese SCHEMA a TEXT", "`chinese`"},
        {"SCHEMA a GEOSHAPE", "`GEOSHAPE`"},
        {"SCHEMA a TEXT PHONETIC dm:en", "PHONETIC"},
        {"SCHEMA a TAG a TEXT", "Duplicate field"},
        {"SCHEMA a VECTOR FLAT 6 TYPE INT8 DIM 9999 DISTANCE_METRIC IP", "--search-dimensions"},
        {"ON JSON SCHEMA $.a[*] VECTOR FLAT 6 TYPE INT8 DIM 9 DISTANCE_METRIC IP",
         "several values"},
    };

    for (size_t i = 0; i < countof(refused); i++) {
        REFUSES(rig_open, refused[i][0], refused[i][1]);
        rig_close(&rig);
    }
    rig_open(&rig, "STOPWORDS 0 LANGUAGE German SCHEMA x AS text TEXT weight TAG SORTABLE");
    assert_string_equal(rig_describe(&rig),
                        "[index_options [] index_definition [key_type HASH prefixes [] "
                        "default_language german default_score 1] "
                        "attributes [[identifier x attribute text type TEXT WEIGHT 1] "
                        "[identifier weight attribute weight type TAG SEPARATOR , SORTABLE]]]");
    rig_put(&rig, 0, "x `the Häuser` weight Heavy");
    SEARCHES("`the haus` RETURN 2 text weight", "[1 k0 [text the Häuser weight Heavy]]");
    AGGREGATES("* GROUPBY 1 @weight", "[1 [weight heavy]]");
    assert_in_range(rig.memory.used, 0, 8000);
}

static void json_documents([[maybe_unused]] void **state)
{
    rig_open(
        &rig,
        "ON JSON SCHEMA $.t[*] AS t TAG $.b AS b TAG $.x AS x TEXT $.n AS n NUMERIC $.g AS g GEO "
        "$.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE");
    rig_put(
        &rig, 0,
        "{\"t\":[\"a,b\",\"c\"],\"b\":true,\"x\":[\"one two\",\"three\"],\"n\":[9,1],\"v\":[0,0]}");
    rig_put(&rig, 1,
            "{\"b\":null,\"x\":\"two\\nthree\",\"n\":2.50,\"g\":[\"1,1\",\"5,5\"],\"v\":[0.1,0]}");
    rig_put(&rig, 2, "{}");
    assert_int_equal(rig_put(&rig, 3, "{\"n\":\"1\"}"), ROW_UNFIT);
    assert_int_equal(rig_put(&rig, 3, "{\"v\":[1,1e39]}"), ROW_UNFIT);
    FINDS("@t:{a\\,b} @t:{c} @b:{true} @n:[0 1]", "[1 k0]");
    FINDS("\"two three\" @g:[5 5 1 m]", "[1 k1]");
    FINDS("\"two three\" | ismissing(@b)", "[2 k1 k2]");
    SEARCHES("ismissing(@x)", "[1 k2 [$ {}]]");
    SEARCHES("two SORTBY n RETURN 6 n t b $.x AS y",
             "[2 k1 [n 2.50 b nil y two\nthree] k0 [n [9,1] t a,b b 1 y [\"one two\",\"three\"]]]");
    SEARCHES("one RETURN 1 t DIALECT 3", "[1 k0 [t [\"a,b\",\"c\"]]]");
    SEARCHES("`*=>[KNN 5 @v $q AS d]` PARAMS 2 q #3,0 RETURN 1 d", "[2 k1 [d 0] k0 [d 1]]");
    AGGREGATES("ismissing(@x) LOAD 2 @__key $", "[1 [__key k2 $ {}]]");
}

int main(void)
{
#define ON_HASHES(test) cmocka_unit_test_setup_teardown(test, open_hashes, close_rig)
    const struct CMUnitTest tests[] = {
        ON_HASHES(tags_numbers_and_places),
        ON_HASHES(words),
        ON_HASHES(precedence_in_each_dialect),
        ON_HASHES(parameters_stay_values),
        ON_HASHES(scores),
        ON_HASHES(vectors_and_replies),
        ON_HASHES(aggregations),
        ON_HASHES(expressions),
        ON_HASHES(refusals),
        cmocka_unit_test_teardown(definitions, close_rig),
        cmocka_unit_test_teardown(json_documents, close_rig),
    };
    const int failures = cmocka_run_group_tests(tests, nullptr, nullptr);

    return failures + run_property_tests();
}
