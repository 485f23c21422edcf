// SPDX-License-Identifier: Apache-2.0
/* The JSON commands, their limits, and documents among the other types (OBJ-22, KND-14).
 * tests/e2e/documents/test_json_model.py compares paths and edits with a model. */
#include "common/level.h"
#include "gateway/objects/string_layout.h"
#include "gateway/objects/types.h"
#include "tests/gateway/talk.h"

#include <stdcountof.h>

enum { VALUE_BYTES_MAX = 1000, TEXT_MAX = 4 << 20 };

static struct gateway_options options;
static char command[TEXT_MAX];

static int set_up_json(void **)
{
    rig = rig_new_with(1 << 16, VALUE_BYTES_MAX);
    options = gateway_defaults;
    rig->engine.options = &options;
    rig->user.level = LEVEL_NEWEST;
    me = &rig->sessions[0];
    other = &rig->sessions[1];
    session_vouch(me, &rig->user, &rig->user.copied.access);
    session_vouch(other, &rig->user, &rig->user.copied.access);
    return 0;
}

/* The lines of the replies with a space between them, and without the lengths of bulk strings. */
static const char *ask(const char *text)
{
    static char lines[TEXT_MAX];
    size_t n = 0;

    say(me, text);
    rig_answer_all(rig);
    for (struct bytes rest = buffer_bytes(&me->output); rest.n > 0;) {
        const uint8_t *end = memmem(rest.p, rest.n, "\r\n", 2);
        const size_t length = (size_t)(end - rest.p);

        if (rest.p[0] != '$' || rest.p[1] == '-') {
            n += (size_t)snprintf(lines + n, sizeof(lines) - n, "%s%.*s", n > 0 ? " " : "",
                                  (int)length, (const char *)rest.p);
        }
        rest = (struct bytes){end + 2, rest.n - length - 2};
    }
    lines[n] = '\0';
    buffer_clear(&me->output);
    return lines;
}

#define ASK(text, replies) assert_string_equal(ask(text), replies)
#define REFUSED(text, words) assert_non_null(strstr(ask(text), words))

/* A command with a part that stands n times. A %d in the part is its number. */
static const char *repeated(const char *head, const char *part, int n, const char *tail)
{
    char *at = stpcpy(command, head);

    for (int i = 0; i < n; i++) {
        const char *number = strstr(part, "%d");

        at = number == nullptr
                 ? stpcpy(at, part)
                 : at + snprintf(at, 64, "%.*s%d%s", (int)(number - part), part, i, number + 2);
    }
    (void)stpcpy(at, tail);
    return command;
}

#define NO_KEY "-ERR could not perform this operation on a key that doesn't exist"
#define NO_PATH "-ERR Path does not exist"
#define WRONG_TYPE "-WRONGTYPE Operation against a key holding the wrong kind of value"

TEST(text_is_compact_and_numbers_stay_as_written)
{
    ASK("json.set k $ [\t1.50,\n1E+2,-0,18446744073709551616,0.1];json.get k",
        "+OK [1.50,1E+2,-0,18446744073709551616,0.1]");
    ASK("json.set k . {\"\\u0061\":1,\"b\":\"\\/\\u000A\\u001f\\ud83d\\ude00\",\"a\":2};"
        "json.get k $",
        "+OK [{\"a\":2,\"b\":\"/\\n\\u001f😀\"}]");
    ASK("json.get k $['\\u0061'];json.strlen k b", "[2] :7");
    ASK(repeated("json.set many $ {", "\"m%d\":0,", 40,
                 "\"m0\":1};json.objlen many;json.get many $.m0"),
        "+OK :40 [1]");
    REFUSED("json.set k $ {\"a\":}", "at line 1 column 6");
    REFUSED("json.set k $ \"\xff\"", "-ERR invalid JSON");
    REFUSED("json.set k $.\xff 1", "-ERR invalid JSON");
    ASK("json.set k $ [1e309];json.get k a", "-ERR number out of range 2");
}

TEST(each_command_answers_as_redis_does)
{
    static const char *const cases[][2] = {
        {"json.get k .a .o.x", "{\".a\":[1,2,3],\".o.x\":1}"},
        {"json.get k s $.none", "{\"s\":[\"hi\"],\"$.none\":[]}"},
        {"json.get k .none;json.get absent $", NO_PATH " $-1"},
        {"json.get k indent _ newline / space ~ $.o $.e",
         "{/_\"$.o\":~[/__{/___\"x\":~1/__}/_],/_\"$.e\":~[/__[]/_]/}"},
        {"set text 1;json.mget k absent text $.s;json.mget k .none",
         "+OK *3 [\"hi\"] $-1 $-1 *1 $-1"},
        {"json.set k $ 1 nx;json.set absent $ 1 xx;json.set k $.s 1 nx;json.set k $.z 1 xx",
         "$-1 $-1 $-1 $-1"},
        {"json.set k $.no.z 1;json.set k $.a[3] 1;json.set k $..z 1;json.set absent $.a 1",
         "$-1 -ERR array index out of range -ERR wrong static path "
         "-ERR new objects must be created at the root"},
        {"json.mset k $.s 1 k $.s.x 2 new $ {} new .a 3;json.mget k new $['s','a']",
         "+OK *2 [1,[1,2,3]] [3]"},
        {"json.mset k $.s 1 absent $.a 1;json.get k s",
         "-ERR new objects must be created at the root \"hi\""},
        {"json.mset k $ 1 k", "-ERR wrong number of arguments for 'json.mset' command"},
        {"json.merge k $.o {\"x\":null,\"y\":{\"z\":null}};json.get k o", "+OK {\"y\":{}}"},
        {"json.del k $.a[0,2,0];json.forget k $..x;json.get k a o", ":2 :1 {\"a\":[2],\"o\":{}}"},
        {"json.del k $.*;exists k;json.del k", ":6 :0 :0"},
        {"json.clear k $.*;json.get k",
         ":3 {\"a\":[],\"s\":\"hi\",\"n\":0,\"t\":true,\"o\":{},\"e\":[]}"},
        {"json.type k $.*;json.type k .none;json.type absent $",
         "*6 array string number boolean object array $-1 $-1"},
        {"json.toggle k $['t','s'];json.toggle k t;json.toggle k s",
         "*2 :0 $-1 true " NO_PATH " or not a bool"},
        {"json.numincrby k $.a[*] 2;json.nummultby k n 2;json.numincrby k $.s 1",
         "[3,4,5] 3.0 [null]"},
        {"json.numincrby k a[0] 9223372036854775807;json.nummultby k n 1.7e308;"
         "json.numincrby k n []",
         "-ERR numeric overflow -ERR result is not a number -ERR bad input number"},
        {"json.strappend k $.s \"\\n\";json.strappend k \"x\";json.strappend k s 1",
         "*1 :3 " NO_PATH " or not a string -WRONGTYPE wrong type of path value - expected string"},
        {"json.strlen absent;json.strlen absent $;json.strlen k none", "$-1 " NO_KEY " " NO_PATH},
        {"json.objkeys k o;json.objkeys k $['o','a'];json.objlen k;json.objlen k none",
         "*1 x *2 *1 x $-1 :6 $-1"},
        {"json.arrappend k $['a','e'] 4 5;json.arrinsert k a -1 0;json.get k a e",
         "*2 :5 :2 :6 {\"a\":[1,2,3,4,0,5],\"e\":[4,5]}"},
        {"json.arrinsert k $['a','e'] 2 0;json.arrlen k a", "-ERR index out of bounds :3"},
        {"json.arrindex k a 2;json.arrindex k a 2.0;json.arrindex k $.a 3 0 -1", ":1 :-1 *1 :-1"},
        {"json.arrpop k a;json.arrpop k $['a','e'] -9;json.arrpop absent", "3 *2 1 $-1 " NO_KEY},
        {"json.arrtrim k a 1 9;json.arrtrim k $.a 5 6;json.get k a", ":2 *1 :0 []"},
        {"json.get k $.a[?(@>$.n&&!(@==3))];json.get k $[?@.x]", "[2] [{\"x\":1}]"},
    };

    for (size_t i = 0; i < countof(cases); i++) {
        ASK("json.set k $ {\"a\":[1,2,3],\"s\":\"hi\",\"n\":1.5,\"t\":true,"
            "\"o\":{\"x\":1},\"e\":[]}",
            "+OK");
        ASK(cases[i][0], cases[i][1]);
    }
}

TEST(resp3_has_numbers_and_wraps_types)
{
    ASK("json.set k $ [1,0.5,null]", "+OK");
    (void)ask("hello 3");
    ASK("json.numincrby k $[*] 1;json.numincrby k [0] 1", "*3 :2 ,1.5 _ *1 :3");
    ASK("json.type k;json.type k $[0];json.type absent;json.get absent",
        "*1 array *1 *1 integer *1 _ _");
}

TEST(what_is_left_out_is_refused_by_name)
{
    ASK("json.set k $ [1]", "+OK");
    REFUSED("json.get k $[?(@=~'a')]", "regular expressions");
    REFUSED("json.get k $[?(@\tin\t[1])]", "'in'");
    REFUSED("json.get k $.length()", "functions");
    REFUSED("json.get k $[::-1]", "step of a slice");
    REFUSED("json.get k format expand $", "FORMAT");
    REFUSED("json.set k $ [1] FPHA fp16", "FPHA");
    REFUSED("json.get k $[0", "position 3");
}

static void check_among_other_types(const char *set)
{
    static const char *const refused[] = {
        "get k",    "strlen k",       "append k x", "incr k",     "getset k x", "getdel k",
        "getex k",  "setrange k 0 x", "getbit k 0", "pfcount k",  "digest k",   "set k x get",
        "hget k f", "lpush k x",      "sort k",     "bitcount k", "get k;get k"};

    ASK(set, "+OK");
    for (size_t i = 0; i < countof(refused); i++) {
        assert_memory_equal(ask(refused[i]), WRONG_TYPE, strlen(WRONG_TYPE));
    }
    ASK("mget k", "*1 $-1");
    ASK("type k", "+ReJSON-RL");
    ASK("mget k k;type k;object encoding k", "*2 $-1 $-1 +ReJSON-RL raw");
    ASK("scan 0 type ReJSON-RL;scan 0 type string", "*2 0 *1 k *2 0 *0");
    ASK("expire k 100;json.set k $[0] 7;rename k l;copy l k;del l;json.get k $[0];ttl k",
        ":1 +OK +OK :1 :1 [7] :100");
    ASK("json.set k $ 1;ttl k", "+OK :100");
    ASK(set, "+OK");
    ASK("set k x;get k", "+OK x");
    ASK("json.get k", WRONG_TYPE);
    ASK("json.set k $ 1;json.del k;json.arrlen k;del k",
        WRONG_TYPE " " WRONG_TYPE " " WRONG_TYPE " :1");
}

TEST(a_document_is_no_string_with_or_without_pages)
{
    check_among_other_types("json.set k $ [1]");
    assert_int_equal(rig->engine.counters.pages_written, 0);
    check_among_other_types(repeated("json.set k $ [", "%d,", 5000, "0]"));
    assert_true(rig->engine.counters.pages_written > 0);
    ASK(repeated("set k ", "x", 2 * VALUE_BYTES_MAX, ";type k"), "+OK +string");
    ASK("json.set k $ 1", WRONG_TYPE);
}

TEST(every_length_around_value_max_reads_back)
{
    for (int n = VALUE_BYTES_MAX - 40; n < VALUE_BYTES_MAX + 5; n++) {
        ASK(repeated("json.set k $ \"", "x", n, "\""), "+OK");
        assert_string_equal(ask("json.get k $"), repeated("[\"", "x", n, "\"]"));
        /* This opens the root as an object, which may move its text into pages. */
        (void)ask("multi;json.strappend k \"y\";memory usage k;exec");
        assert_string_equal(ask("json.get k"), repeated("\"", "x", n, "y\""));
    }
}

TEST(transactions_scripts_and_watch_see_documents)
{
    ASK("multi;json.set k $ [];json.arrappend k $ 1;json.set k $.a.b 1;json.get k;exec",
        "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 +OK *1 :1 "
        "$-1 [1]");
    ASK("eval redis.call('json.set','k','$[0]',5)return(redis.call('json.get','k')) 0", "[5]");
    ASK("watch k;json.del k $[9];multi;exec", "+OK :0 +OK *0");
    ASK("watch k", "+OK");
    TALK(other, "json.numincrby k [0] 1", "$1 6");
    ASK("multi;exec", "+OK *-1");
    ASK("select 3;json.set k $ 3;move k 4;select 4;json.get k", "+OK +OK :1 +OK 3");
}

TEST(writes_send_the_events_of_a_module)
{
    ASK("config set notify-keyspace-events Kd", "+OK");
    TALK(other, "subscribe __keyspace@0__:k", "*3 $9 subscribe $16 __keyspace@0__:k :1");
    ASK("json.set k $ [1];json.del k $[5];json.arrpop k;json.forget k", "+OK :0 1 :1");
    HEARS(other, "*3 $7 message $16 __keyspace@0__:k $8 json.set "
                 "*3 $7 message $16 __keyspace@0__:k $11 json.arrpop "
                 "*3 $7 message $16 __keyspace@0__:k $8 json.del");
}

TEST(limits_name_their_setting_and_change_nothing)
{
    options.nesting_depth = 3;
    options.json_size_mib = 1;
    ASK("json.set k $ [[[1]]]", "+OK");
    REFUSED("json.set k $ [[[[1]]]]", "--nesting-depth");
    REFUSED("json.set k $[0][0][0] {}", "--nesting-depth");
    REFUSED("json.get k $[?((((@))))]", "--nesting-depth");
    REFUSED(repeated("json.set k $ \"", "xxxx", 1 << 18, "\""), "--json-size");
    REFUSED(repeated("json.arrappend k $..* \"", "xxxx", 1 << 17, "\""), "--json-size");
    REFUSED("multi;json.set k $ 0;json.set k $ [[[[]]]];exec", "transaction was discarded");
    rig->user.level = LEVEL_0_8;
    REFUSED("json.set new $ 1", "format level 8");
    rig->user.level = LEVEL_NEWEST;
    ASK("json.get k;exists new", "[[[1]]] :0");
    ASK(repeated("json.set k $ [", "%d,", 1000, "0]"), "+OK");
    options.query_work = 1;
    REFUSED("json.del k $[?(@==$[*])]", "--query-work");
    ASK("json.arrlen k", ":1001");
}

/* Each of these would take over 10^9 steps if it passed over the document for each match. */
TEST(work_grows_with_the_size_of_the_document)
{
    options.query_work = 40;
    ASK(repeated("json.set k $ {\"o\":{", "\"m%d\":[1],", 20000, "\"z\":[0]},\"limit\":0}"), "+OK");
    ASK(repeated("json.merge k $.o {", "\"m%d\":[2],", 20000, "\"z\":null}"), "+OK");
    ASK("json.set k $..[0] 3;json.clear k $.o[?(@[0]>$.limit)];json.del k $..*..*",
        "+OK :20000 :20000");
}

static void put_text(struct bytes text)
{
    struct cell *stored = &rig->keys[0].cell;

    buffer_clear(&stored->value);
    flat_root_put(&stored->value, text);
}

TEST(a_lack_of_memory_changes_nothing)
{
    ASK(repeated("json.set k $ [", "[[[1]]],", 100, "0]"), "+OK");
    rig->engine.allocator.limit = rig->engine.allocator.used + (1 << 20);
    REFUSED(repeated("json.del k $[", "*,", 1000, "*]"), "-OOM");
    REFUSED(repeated("json.set k $ [", "0,", 50000, "0]"), "-OOM");
    ASK("json.arrlen k", ":101");
}

TEST(forged_documents_harm_nothing_else)
{
    ASK("json.set k $ 1", "+OK");
    put_text(word_of(repeated("", "[", 100000, "")));
    REFUSED("json.get k $..a", "[]");
    buffer_drop(&rig->keys[0].cell.value, 1);
    REFUSED("json.get k", "malformed");
    REFUSED("json.mget absent k $", "-ERR The stored value");
    ASK("json.set k $ 2;json.get k", "+OK 2");
}

int main(void)
{
#define JSON_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_json, tear_down)
    const struct CMUnitTest tests[] = {
        JSON_TEST(text_is_compact_and_numbers_stay_as_written),
        JSON_TEST(each_command_answers_as_redis_does),
        JSON_TEST(resp3_has_numbers_and_wraps_types),
        JSON_TEST(what_is_left_out_is_refused_by_name),
        JSON_TEST(a_document_is_no_string_with_or_without_pages),
        JSON_TEST(every_length_around_value_max_reads_back),
        JSON_TEST(transactions_scripts_and_watch_see_documents),
        JSON_TEST(writes_send_the_events_of_a_module),
        JSON_TEST(limits_name_their_setting_and_change_nothing),
        JSON_TEST(work_grows_with_the_size_of_the_document),
        JSON_TEST(a_lack_of_memory_changes_nothing),
        JSON_TEST(forged_documents_harm_nothing_else),
    };

    (void)set_up;
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
