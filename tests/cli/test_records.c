// SPDX-License-Identifier: Apache-2.0
/* Files of records as people save them: read right, or refused with the line and the cause before
 * the first record is handed out. */
#include "tests/cli/read_records.h"

static void test_as_people_save_them(void **state)
{
    (void)state;
    assert_string_equal(READ("a\t1\nb\t2\n"), "a=1;b=2;");
    assert_string_equal(READ("a\t1\nb\t2"), "a=1;b=2;");
    assert_string_equal(READ("\xef\xbb\xbfname\tAnna\n"), "name=Anna;");
    assert_string_equal(READ("visits\t5\r\ncity\tBern\r\n"), "visits=5;city=Bern;");
    assert_string_equal(READ("visits\t5\r\ncity\tBern"), "visits=5;city=Bern;");
    assert_string_equal(READ("\na\t1\n\n\r\n  \n\t\t\nb\t2\n\n"), "a=1;b=2;");
    assert_string_equal(READ(" \t\n"), " =;");
    assert_string_equal(READ("\xff\xfe"
                             "a\0\t\0\xfc\0\r\0\n\0"),
                        "a=\xc3\xbc;");
    assert_string_equal(READ("\xfe\xff"
                             "\0a\0\t\xd8\x3d\xde\x00\0\n"),
                        "a=\xf0\x9f\x98\x80;");
    assert_string_equal(READ("a\t1\nempty\t\n"), "a=1;empty=;");
    refused(READ(""), ": ", "no record");
    assert_string_equal(READ_WITH("", .format = RECORDS_PLAIN), "");
    assert_string_equal(READ("a\t1\rb\t2\r"), "a=1;b=2;");
    assert_string_equal(READ("key,value\ra,1\rb,2"), "a=1;b=2;");
    assert_string_equal(READ("a\t1\n\xef\xbb\xbfz\t2\n"), "a=1;z=2;");
    assert_string_equal(READ("Exported 2026-05-01\r\n\r\nkey,value\r\na,1\r\n"), "a=1;");
    refused(judged.notes[0], ", line 2: ", "skipped as a title");
    assert_string_equal(READ_WITH("Prices\nkey\tvalue\na\t1,5\n", .format = RECORDS_TSV), "a=1,5;");
    assert_string_equal(READ_WITH("a:1,x\nb:1,y\n", .format = RECORDS_TSV), "a:1=x;b:1=y;");
    assert_string_equal(READ("#1,x\n#2,y\n"), "#1=x;#2=y;");
}

static void test_refusals_name_line_and_cause(void **state)
{
    (void)state;
    refused(READ("good\t1\nbad\n"), ", line 2: ", "KEY<tab>VALUE");
    refused(READ("Exported 2026-05-01\nid,name\n"), ", line 1: ", "if it is a title");
    refused(READ("a\t1\nb\t2\r\n"), ", line 2: ", "line 1 in LF alone");
    refused(READ("a\t1\n\n\t2\n"), ", line 3: ", "1 to 1024 bytes, this one has 0");
    refused(READ("a\0\t\0"
                 "1\0\n\0b"),
            ", line 2: ", "UTF-16");
    refused(READ("\xff\xfe"
                 "a\0\t\0\0\xd8\n\0"),
            ": ", "save it as UTF-8");
}

static void test_raw_keeps_every_byte(void **state)
{
    static const char text[] = "\xef\xbb\xbf"
                               "a\tx\r\nb\ty\n{\t\r";

    (void)state;
    assert_string_equal(READ_WITH(text, .raw = true), "\xef\xbb\xbf"
                                                      "a=x\\r;b=y;{=\\r;");
}

static void test_a_code_page_is_not_guessed(void **state)
{
    (void)state;
    refused(READ("a\t1\nZ\xfcrich\t1\n"), ", line 2: ", "not UTF-8");
    assert_string_equal(READ_WITH("a\t1\nZ\xfcrich\t1\n", .format = RECORDS_PLAIN),
                        "a=1;Z\\xfcrich=1;");
    assert_string_equal(READ("a\t\xfc\x01\n"), "a=\\xfc\\x01;"); /* binary, so it is meant */
    assert_string_equal(judged.notes[0], "");
}

static void test_a_header_with_spaces_sets_the_style(void **state)
{
    (void)state;
    assert_string_equal(READ("key, value, ttl_ms\na, 1, 60\nb,  \" x, y\", \nc,2\n"),
                        "a=1@60;b= x, y;c=2;");
    assert_non_null(strstr(judged.notes[0], "so are the spaces after separators"));
    assert_string_equal(READ("\"Value\";  \"Key\" \r\n\"1\";  \"a\"\r\n"), "a=1;");
    assert_string_equal(READ_WITH("id, name\nu:1, Ada\n", .header = true), "u:1=Ada;");
    assert_string_equal(READ("key,value\na, 1\n"), "a= 1;");
    assert_string_equal(READ("a:1, 1\nb:1, 2\n"), "a:1= 1;b:1= 2;");
    assert_string_equal(READ_WITH("key, value\n", .no_header = true), "key= value;");
    refused(READ("Prices,\nkey, value\na, 1\n"), ", line 2: ", "header below a title");
}

static void test_csv(void **state)
{
    (void)state;
    assert_string_equal(READ("key,value\r\nuser:1,\"Lovelace, Ada\"\r\nuser:2,Bob\r\n"),
                        "user:1=Lovelace, Ada;user:2=Bob;");
    assert_non_null(strstr(judged.notes[0], "line 1: skipped as the header"));
    assert_string_equal(
        READ("a:1,\"say \"\"hi\"\"\n\nthen\r\ngo\",,\r\n,,,\r\nb,\"\",,\r\nc,5\" disk"),
        "a:1=say \"hi\"\\n\\nthen\\r\\ngo;b=;c=5\" disk;");
    assert_string_equal(READ("\xef\xbb\xbf\"a\";\"1,5\"\nb;2,5\n"), "a=1,5;b=2,5;");
    assert_string_equal(READ("sep=|\r\na|1,5;6\r\n"), "a=1,5;6;");
    assert_string_equal(READ("TTL_ms,Value,,Key\n60,x,,a\n,y,,b\n"), "a=x@60;b=y;");
    assert_string_equal(READ_WITH("a,x,y,7\n", .columns = {1, 3, 4}), "a=y@7;");
    assert_string_equal(READ_WITH("a:1,Z\xfcrich \x80\n", .encoding = "CP1252"),
                        "a:1=Z\xc3\xbcrich \xe2\x82\xac;");
    assert_string_equal(READ_WITH("\xef\xbb\xbfz,\xc3\xbc\n", .encoding = "CP1252"), "z=\xc3\xbc;");

    refused(READ("a,1\nb,\"2\nc,3\n"), ", line 2: ", "none closes it");
    refused(READ("a,\"1\n2\"\nb,\"2\"x\n"), ", line 3: ", "cell 2: text follows");
    refused(READ("a,1\nb\n"), ", line 2: ", "ends after cell 1");
    refused(READ("a,1\nb,Lovelace, Ada\n"), ", line 2: ", "--columns 1,2");
    refused(READ("a,1\rb,\"2\n3\"\r"), ", line 1: ", "old Macs");
    refused(READ("key,value,ttl_ms\na,1,1h\n"), ", line 2: ", "milliseconds");
    refused(READ("key,value,ttl\na,1,60\n"), ", line 2: ", "cell 3 is neither");
    refused(READ("a,1\nb,Z\xfcrich\n"), ", line 2: ", "--encoding");
    refused(READ_WITH("a,1\n", .encoding = "UTF-16"), ": ", "other line ends");
    refused(READ_WITH("a,1\n", .encoding = "none"), ": ", "iconv -l");
    refused(READ_WITH("a,\xfc\n", .encoding = "UTF-8"), ": ", "line 1 is not in the encoding");
}

/* The text is refused with this advice, and read as `want` with --format plain. */
static void needs_format(const char *text, const char *want, const char *advice)
{
    refused(read_as(text, strlen(text), (struct records_options){0}), ", line ", advice);
    assert_string_equal(
        read_as(text, strlen(text), (struct records_options){.format = RECORDS_PLAIN}), want);
    assert_string_equal(judged.notes[0], "");
}

static void test_plain_lines_that_may_be_a_table_are_refused(void **state)
{
    (void)state;
    needs_format("u:1\t\"Ada, L\"\r\nu:2\tBob\r\n", "u:1=\"Ada, L\";u:2=Bob;", "--format tsv");
    needs_format("a\t\"1\nb\t2\"\n", "a=\"1;b=2\";", "--format tsv");
    needs_format("a\t1\t\nb\t2\t3\n", "a=1\\t;b=2\\t3;", "more than one tab");
    needs_format("key\tttl_ms\nu:1\t5\n", "key=ttl_ms;u:1=5;", "--header");
    needs_format("a\t1\nkey\tvalue\n", "a=1;key=value;", "header of another file");
    needs_format("a,\"1\t2\"\n", "a,\"1=2\";", "--format csv");
    needs_format("a\t1\r\r\n", "a=1\\r;", "if the CR is data");
    needs_format("a\tC:\\new\n", "a=C:\\\\new;", "--format export");
    assert_string_equal(READ("{\"key\":\"a\"}\t\n"), "{\"key\":\"a\"}=;");
    assert_string_equal(READ("{\"key\":\"a\",\"value\":\"x\",\"ttl\":-1,\"expires\":null}\n"),
                        "a=x;");
    assert_string_equal(READ_WITH("a\t\"1\"\t2\n", .format = RECORDS_PLAIN), "a=\"1\"\\t2;");
    assert_string_equal(judged.notes[0], "");
}

/* Each table is read with commas for its tabs too, and must give the same. */
static void test_tabs_follow_the_rules_of_commas(void **state)
{
    static const char *const cases[][2] = {
        {"key\tvalue\nada\t\"says \"\"hi\"\"\"\nbob\t2\n", "ada=says \"hi\";bob=2;"},
        {"\"Value\"\tTTL_ms\t\"Key\"\t\r\n\"1\n2\"\t60\ta\t\r\n", "a=1\\n2@60;"},
        {"Prices of May\n\nkey\tvalue\na\t1\nkey\tvalue\nb\t2\n", "a=1;b=2;"},
        {"key\tvalue\na\tx\vy\n", "a=x\\x0by;"},
        {"key\tvalue\tnote\na\t1\tx\n", "--columns 1,2"},
        {"City\tCountry\nBern\tCH\n", "--header"},
        {"word\ttranslation\nhund\tdog\n", "--header"},
        {"sku\tprice\nA1\t5\n", "--header"},
        {"Product\tPrice/kg\nA1\t5\n", "--header"},
        {"id\taddress2\n1\tx\n", "--header"},
        {"Column1\tColumn2\n1\tx\n", "--header"},
        {"Prices of 2026\t\na:1\t5\n", "--header"},
        {"key\tvalue\tttl_ms\na\tx\t5\nTotal\t\t5\n", "--allow-totals"},
        {"key\tvalue\tttl_ms\na\t\t60000.0\nB\t\t\n", "a=@60000;B=;"},
        {"session\tttl/s\ns:1\t60\n", "--header"},
    };

    (void)state;
    for (size_t i = 0; i < 2 * countof(cases); i++) {
        const char *want = cases[i / 2][1], *got;
        char text[128];

        (void)snprintf(text, sizeof(text), "%s", cases[i / 2][0]);
        for (char *tab; i % 2 == 1 && (tab = strchr(text, '\t')) != NULL;) {
            *tab = ',';
        }
        got = read_as(text, strlen(text), (struct records_options){0});
        if (want[0] == '-') {
            refused(got, ", line ", want);
        } else {
            assert_string_equal(got, want);
        }
    }
    refused(READ("key\tvalue\na\tx\\ny\n"), ", line 2: ", "--format tsv to keep");
    assert_string_equal(READ_WITH("key\tvalue\na\tx\\ny\n", .format = RECORDS_TSV), "a=x\\\\ny;");
}

/* The refusal names flags, and each of them gives one of the meanings. */
static void test_two_meanings(void **state)
{
    static const char quoted[] = "u:1\t\"Lovelace, Ada\"\r\nu:2\tBob\r\n",
                      padded[] = "a\t1\t\nb\t2\t\n", titled[] = "key\tvalue\nu:1\tAda\n",
                      words[] = "City,Country\nBern,CH\n",
                      picked[] = "a\tx\\ny\nb\t2\tttl_ms=60000\n", both[] = "a;1,5\n";

    (void)state;
    assert_string_equal(READ_WITH(quoted, .format = RECORDS_TSV), "u:1=Lovelace, Ada;u:2=Bob;");
    assert_string_equal(READ_WITH(quoted, .format = RECORDS_PLAIN),
                        "u:1=\"Lovelace, Ada\";u:2=Bob;");
    assert_string_equal(READ_WITH(padded, .format = RECORDS_TSV), "a=1;b=2;");
    assert_string_equal(READ_WITH(padded, .format = RECORDS_PLAIN), "a=1\\t;b=2\\t;");
    assert_string_equal(READ_WITH(titled, .header = true), "u:1=Ada;");
    assert_string_equal(READ_WITH(titled, .format = RECORDS_PLAIN), "key=value;u:1=Ada;");
    refused(READ(words), ", line 1: ", "--no-header");
    assert_string_equal(READ_WITH(words, .header = true), "Bern=CH;");
    assert_string_equal(READ_WITH(words, .no_header = true), "City=Country;Bern=CH;");
    refused(READ(picked), ", line 2: ", "--format export");
    assert_string_equal(READ_WITH(picked, .format = RECORDS_EXPORT), "a=x\\ny;b=2@60000;");
    refused(READ(both), ", line 1: ", "--separator");
    assert_string_equal(READ_WITH(both, .separator = ';'), "a=1,5;");
    assert_string_equal(READ_WITH("a,\"1\t2\"\n", .format = RECORDS_CSV), "a=1\\t2;");
}

/* No spreadsheet and no export could have written these. */
static void test_lines_of_scripts_need_no_flag(void **state)
{
    (void)state;
    assert_string_equal(READ("key\tvalue\n"), "key=value;");
    assert_string_equal(READ("b\t2\nname\texpired\n"), "b=2;name=expired;");
    assert_string_equal(READ("user:1\tAda\nuser:2\tBob\n"), "user:1=Ada;user:2=Bob;");
    assert_string_equal(READ("home\thttps://a.b/\nkey1\tvalue1\n"),
                        "home=https://a.b/;key1=value1;");
    assert_string_equal(READ("k1\tkey,value\nk2\t2\n"), "k1=key,value;k2=2;");
    assert_string_equal(READ("a1\t\"hi\"\nb\t{\"x\":\"\\n\"}\n"), "a1=\"hi\";b={\"x\":\"\\\\n\"};");
    assert_string_equal(READ("a\t\"open\n"), "a=\"open;");
    assert_string_equal(READ("a\tC:\\new\\dir\n"), "a=C:\\\\new\\\\dir;");
    assert_string_equal(READ("a\t\x01\t\x02\n"), "a=\\x01\\t\\x02;");
    assert_string_equal(READ("a,b;c\td,1\n{\"x\":1}\t\n"), "a,b;c=d,1;{\"x\":1}=;");
}

static void test_json(void **state)
{
    (void)state;
    assert_string_equal(
        READ("{\"key\":\"a\",\"value\":\"1\\n\\u0000\"}\n{\"key_hex\":\"ff\",\"value_hex\":\"\"}\n"
             "{\"status\":\"OK\",\"count\":2,\"cursor\":\"x\"}\n"),
        "a=1\\n\\x00;\\xff=;");
    refused(
        READ("{\"key\":\"a\",\"value\":\"1\"}\n{\"status\":\"OK\",\"count\":2,\"cursor\":\"\"}\n"),
        ", line 2: ", "the scan had 2 keys, and 1 stand above");
    refused(READ("{\"key\":\"a\"}\n"), ", line 1: ", "--values");
    refused(READ("{\"status\":\"UNAVAILABLE\",\"error\":\"gone\"}\n"), ", line 1: ", "gone");
    refused(READ("{\n\"key\":\"a\"}\n"), ", line 1: ", "JSON");
    assert_string_equal(
        READ("[{\"key\":\"a\",\"value\":\"}\\\"\"},{\"key\":\"b\",\"value\":\"2\"}]"),
        "a=}\";b=2;");
    assert_string_equal(
        READ("[\r\n\t{\r\n\t\t\"key\": \"a\", \"value\": \"1\", \"x\": {}\r\n\t}\r\n]\r\n[]"),
        "a=1;");
    assert_string_equal(READ("[{a}]\tplain\n"), "[{a}]=plain;");
    refused(READ("[{\"key\":\"a\",\n\"value\":\"1\"},\n{\"key\":\"b\"}]"),
            ", line 3: ", "--values");
    refused(READ("[{\"key\":\"a\",\"value\":\"1\"},\n"), "line 2: ", "cut off");
    refused(READ("[{\"key\":\"a\",\"value\":\"1\"}, 5]"), "line 1: ", "only objects");
    assert_string_equal(READ("# users, as of May\n{\"key\":\"a\",\"value\":\"1\"}\n// more\n"),
                        "a=1;");
    refused(READ("{\"key\":\"n\",\"value\":12}\n"), ", line 1: ", "put it in quotes");
    assert_string_equal(READ("{\"key\":\"a\",\t\"value\":\"x\",\"note\":1}\n"), "a=x;");
    refused(READ("{\"key\":\"a\",\"value\":\"x\",\"ttl\":60}\n"), ", line 1: ", "write ttl_ms");
    assert_string_equal(
        READ_WITH("{\"key\":\"a\",\"value\":\"x\",\"ttl\":60}\n", .allows_unread_ttl = true),
        "a=x;");
}

static void test_mixed_line_ends_are_named(void **state)
{
    (void)state;
    refused(READ("a\t1\rb\t2\rc\t3\n"), ", line 1: ", "old Macs");
    refused(READ("a\t1\nb\t2\rc\t3\r\n"), ", line 2: ", "LF alone");
    refused(READ("a\t1\r\nb\t2\rc\t3\r\n"), ", line 2: ", "old Macs");
    refused(READ("a\t1\n\rb\t2\n"), ", line 2: ", "old Macs");
    refused(READ("a\t1\nb\t2\r"), ", line 2: ", "LF alone");
    refused(READ("{\"key\":\"a\",\"value\":\"1\"}\n# more\r{\"key\":\"b\",\"value\":\"2\"}\n"),
            ", line 2: ", "JSON");
    refused(READ_WITH("a\t1\rb\t2\n", .format = RECORDS_PLAIN), ", line 1: ", "--raw");
    refused(READ("a\t\x01\r\t\x02\n"), ", line 1: ", "--raw");
    assert_string_equal(READ_WITH("a\t1\rb\t2\n", .raw = true), "a=1\\rb\\t2;");
    assert_string_equal(judged.notes[0], "");
    assert_string_equal(READ("a\t1\r\nb\t2\r"), "a=1;b=2;");
    assert_string_equal(judged.notes[0], "");
}

static void test_a_time_to_live_is_read_or_named(void **state)
{
    static const char *const members[] = {
        "\"ttl\":\"60\"",
        "\"TTL\":\"1h\"",
        "\"expiresAt\":\"2030-01-01T00:00:00Z\"",
        "\"valid_until\":\"2030-01-01\"",
        "\"time_to_live\":60",
        "\"pttl\":60000",
        "\"expiry\":{\"$date\":1}",
        "\"meta\":{\"ttl\":60}",
        "\"ttl_ms\":0,\"ex\":60",
    };
    char line[128];

    (void)state;
    for (size_t i = 0; i < countof(members); i++) {
        const size_t n = (size_t)snprintf(line, sizeof(line),
                                          "[{\"key\":\"a\",\"value\":\"x\",%s}]", members[i]);

        refused(read_as(line, n, (struct records_options){0}), ", line 1: ", "write ttl_ms");
        refused(read_as(line, n, (struct records_options){.format = RECORDS_JSON}),
                ", line 1: ", "--allow-unread-ttl");
        assert_string_equal(read_as(line, n, (struct records_options){.allows_unread_ttl = true}),
                            "a=x;");
    }
    refused(READ("{\"key\":\"a\",\"value\":\"x\",\"ttl_ms\":\"60\"}"),
            ", line 1: ", "whole number");
    assert_string_equal(READ("{\"key\":\"a\",\"value\":\"x\",\"ttl\":\"\",\"settled\":\"yes\"}"),
                        "a=x;");
    assert_string_equal(READ("{\"key\":\"a\",\"value\":\"x\",\"ttl_ms\":5,\"ttl\":\"5ms\"}"),
                        "a=x@5;");
    assert_string_equal(judged.notes[0], "");
    refused(READ_WITH("key,value,expires\na,1,2030-01-01\n", .columns = {1, 2}),
            ", line 1: ", "never expire");
    assert_string_equal(READ_WITH("key,value,expires\na,1,2030-01-01\n", .columns = {1, 2},
                                  .allows_unread_ttl = true),
                        "a=1;");
    refused(READ_WITH("key,value,ttl\na,1,60\n", .columns = {1, 2, 3}),
            ", line 1: ", "not as seconds");
    refused(READ("key,ttl_ms\na,60\n"), ", line 1: ", "stored as data");
    refused(READ("ttl_ms;key\n60;a\n"), ", line 1: ", "stored as data");
    refused(READ_WITH("id\tTTL\na\t60\n", .header = true), ", line 1: ", "stored as data");
    assert_string_equal(READ_WITH("key,ttl_ms\na,60\n", .columns = {1, 2}), "a=60;");
    refused(READ_WITH("a,1,2030-01-01\n", .columns = {1, 2, 3}), ", line 1: ", "milliseconds");
}

static void test_a_header_that_repeats(void **state)
{
    (void)state;
    assert_string_equal(READ("key,value,ttl_ms\na,1,5\nKey,\"Value\",ttl_ms\r\nb,2,\n"),
                        "a=1@5;b=2;");
    refused(judged.notes[0], ", line 3: ", "repeats the header");
    assert_string_equal(READ_WITH("City\tLand\nBern\tCH\nCity\tLand\nRom\tI\n", .header = true),
                        "Bern=CH;Rom=I;");
    assert_string_equal(READ("sep=;\nkey;value\na;1\n\xef\xbb\xbfsep=;\nkey;value\nb;2\n"),
                        "a=1;b=2;");
    refused(READ("key,value\na,1\nvalue,key\n2,b\n"), ", line 3: ", "second header");
    refused(READ("a:1,1\nkey,value\nb,2\n"), ", line 2: ", "header of another file");
    assert_string_equal(READ("key,value\nkey,1\nb,value\nvalue,value\n"),
                        "key=1;b=value;value=value;");
    assert_string_equal(READ_WITH("key,value\nkey,value\n", .no_header = true),
                        "key=value;key=value;");
    assert_string_equal(judged.notes[0], "");
}

static void test_a_row_of_totals(void **state)
{
    static const char table[] = "key,value\na,1\nb,2\nTotal,3\n";

    (void)state;
    refused(READ(table), ", line 4: ", "--allow-totals");
    assert_string_equal(READ_WITH(table, .allows_totals = true), "a=1;b=2;Total=3;");
    refused(READ_WITH("Item\tPrice\na\t1\nGRAND TOTAL:\t$1.00\nSource\tus\n", .header = true),
            ", line 3: ", "totals");
    needs_format("a\t1\nSum\t1\n", "a=1;Sum=1;", "totals");
    assert_string_equal(READ("visits\t5\ntotal\t7\n"), "visits=5;total=7;");
    assert_string_equal(READ("key,value\nPrice,Preis\nTotal,Gesamt\n"),
                        "Price=Preis;Total=Gesamt;");
    assert_string_equal(READ("key,value\na,1\nTotal:1,2\nSummer,3\n"), "a=1;Total:1=2;Summer=3;");
    assert_string_equal(READ("Total\t5\n"), "Total=5;");
}

static void test_files_of_redis_tools_get_their_own_advice(void **state)
{
    static const char *const commands[] = {"SET a 1\n",
                                           "SET a 1,2\n",
                                           "set user:1 x;y\n",
                                           "HSET h f \"a, b\"\n",
                                           "SET j {\"a\":1,\"b\":2}\n",
                                           "SET a x\ty\n"};

    (void)state;
    for (size_t i = 0; i < countof(commands); i++) {
        refused(read_as(commands[i], strlen(commands[i]), (struct records_options){0}),
                ", line 1: ", "redis-cli --pipe");
    }
    refused(READ("# users, as of May\nSELECT 0\nSET  a 1,2\n"),
            ", line 3: ", "delete its comments");
    refused(READ("SET a 1\n// the end\n"), ", line 1: ", "delete its comments");
    refused(READ("\xef\xbb\xbfSET a 1\r\n"), ", line 1: ", "without a byte-order mark");
    refused(READ("*1\n$4\nPING\n"), ", line 1: ", "CR LF");
    assert_string_equal(READ("a\t1\nSET a 1\t2\n"), "a=1;SET a 1=2;");
    assert_string_equal(READ_WITH("SET a 1,2\n", .format = RECORDS_CSV), "SET a 1=2;");
    assert_string_equal(READ("set the table\tdecken\n"), "set the table=decken;");
    assert_string_equal(READ("SET A\t1 2\n"), "SET A=1 2;");
    refused(READ("[{\"key\":\"h\",\"type\":\"hash\",\"value\":{\"f\":\"1\"},\"ttl\":-1}]"),
            ", line 1: ", "redis://");
    assert_null(strstr(why.text, "tojson"));
    refused(READ("{\"key\":\"a\",\"type\":\"user\",\"value\":{}}"), ", line 1: ", "tojson");
    assert_string_equal(READ("{\"key\":\"a\",\"type\":\"string\",\"value\":\"1\",\"ttl\":-1}"),
                        "a=1;");
}

/* Any bytes come back from an export; from plain lines, if records_is_plain says so. */
static void test_every_byte_comes_back(void **state)
{
    static const char *const pieces[] = {
        "\n",           "\r",       "\t",   "\\", "\\n",         "a",  "\xc3\xbc",
        "\xef\xbb\xbf", "\xff",     "\xfe", "#",  "{",           "\"", "\x1b",
        "\x7f",         "\xc2\x9b", "=",    ",",  "\xef\xbc\x9d"};
    enum { PIECES = countof(pieces) };
    unsigned seed = 1, plain = 0;

    (void)state;
    for (int i = 0; i < 3000; i++) {
        char key[64] = "", value[64] = "", file[512];
        struct record want = {.key = key, .value = value}, got;
        bool is_plain;
        struct records r;
        FILE *to = fmemopen(file, sizeof(file), "w");

        for (int k = 0; k < 3; k++) {
            (void)strcat(key, pieces[(unsigned)rand_r(&seed) % PIECES]);
            (void)strcat(value, k < i % 4 ? pieces[(unsigned)rand_r(&seed) % PIECES] : "");
        }
        want.key_len = strlen(key);
        want.value_len = strlen(value);
        is_plain = i % 2 == 0 && records_is_plain(&want);
        plain += is_plain ? 1 : 0;
        if (is_plain) {
            (void)fprintf(to, "%s\t%s\n", key, value);
        } else {
            records_write_first(to);
            records_write(to, &want);
            records_write_last(to, 1);
        }
        (void)fflush(to);
        write_file(file, (size_t)ftell(to));
        (void)fclose(to);
        if (records_open(
                path, &(struct records_options){.format = is_plain ? RECORDS_PLAIN : RECORDS_AUTO},
                &r, &judged, &why) != OK ||
            records_next(&r, &got, &why) != OK) {
            fail_msg("%s", why.text);
        }
        assert_int_equal(got.key_len, want.key_len);
        assert_memory_equal(got.key, key, want.key_len);
        assert_int_equal(got.value_len, want.value_len);
        assert_memory_equal(got.value, value, want.value_len);
        records_close(&r);
        (void)unlink(path);
    }
    assert_true(plain > 100);
}

static void test_nothing_for_a_terminal_to_obey(void **state)
{
    char out[64] = "";
    FILE *to = fmemopen(out, sizeof(out), "w");
    static const char text[] = "\x1b[2J\xc2\x9b"
                               "a\xe2\x80\xae\n\xc3\xbc\\";

    (void)state;
    escape_write(to, text, sizeof(text) - 1, ESCAPE_TEXT);
    (void)fclose(to);
    assert_string_equal(out, "\\x1b[2J\\xc2\\x9ba\\xe2\\x80\\xae\n\xc3\xbc\\");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_as_people_save_them),
        cmocka_unit_test(test_refusals_name_line_and_cause),
        cmocka_unit_test(test_raw_keeps_every_byte),
        cmocka_unit_test(test_a_code_page_is_not_guessed),
        cmocka_unit_test(test_csv),
        cmocka_unit_test(test_a_header_with_spaces_sets_the_style),
        cmocka_unit_test(test_plain_lines_that_may_be_a_table_are_refused),
        cmocka_unit_test(test_tabs_follow_the_rules_of_commas),
        cmocka_unit_test(test_two_meanings),
        cmocka_unit_test(test_lines_of_scripts_need_no_flag),
        cmocka_unit_test(test_json),
        cmocka_unit_test(test_a_row_of_totals),
        cmocka_unit_test(test_files_of_redis_tools_get_their_own_advice),
        cmocka_unit_test(test_mixed_line_ends_are_named),
        cmocka_unit_test(test_a_time_to_live_is_read_or_named),
        cmocka_unit_test(test_a_header_that_repeats),
        cmocka_unit_test(test_every_byte_comes_back),
        cmocka_unit_test(test_nothing_for_a_terminal_to_obey),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
