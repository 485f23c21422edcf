// SPDX-License-Identifier: Apache-2.0
#include "tests/cas/host_disk.h"

#include "common/check.h"

#include <sqlite3.h>
#include <stdcountof.h>
#include <stdio.h>

uint32_t disk_draw(uint64_t *random, uint32_t n)
{
    uint64_t z = (*random += 0x9e3779b97f4a7c15);

    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
    z = (z ^ z >> 27) * 0x94d049bb133111eb;
    return (uint32_t)((z ^ z >> 31) % n);
}

void disk_copy(const char *from, const char *to)
{
    static char block[1 << 20];
    FILE *in = fopen(from, "rbe"), *out = fopen(to, "wbe");
    size_t n;

    CHECK(in != NULL && out != NULL);
    while ((n = fread(block, 1, sizeof(block), in)) > 0) {
        CHECK(fwrite(block, 1, n, out) == n);
    }
    CHECK(fclose(in) == 0 && fclose(out) == 0);
}

static const char exchange[] =
    "UPDATE main.row SET (version, sealed) = (SELECT x.version, x.sealed FROM a.row x WHERE x.tbl "
    "= "
    "main.row.tbl AND x.id = main.row.id) WHERE tbl IN (%s) AND EXISTS (SELECT 1 FROM a.row x "
    "WHERE "
    "x.tbl = main.row.tbl AND x.id = main.row.id AND (%u = 0 OR x.version = main.row.version))";
static const char take_away[] = "DELETE FROM main.row WHERE tbl IN (%s)";
/* A table that may hold a key more than once, and then the schema that says that it does not. */
static const char add_twice[] =
    "CREATE TABLE x(tbl TEXT NOT NULL, id TEXT NOT NULL, version INTEGER NOT NULL, sealed BLOB NOT "
    "NULL, PRIMARY KEY(tbl, id, version DESC, sealed)) WITHOUT ROWID; INSERT INTO x SELECT * FROM "
    "main.row; CREATE TEMP TABLE old AS SELECT * FROM a.row WHERE tbl IN (%s) AND sealed NOT IN "
    "(SELECT sealed FROM main.row); INSERT INTO x SELECT * FROM old; INSERT INTO x SELECT tbl, id, "
    "version, CAST(sealed AS TEXT) FROM old; DROP TABLE main.row; ALTER TABLE x RENAME TO row; "
    "PRAGMA writable_schema = ON; UPDATE main.sqlite_schema SET sql = (SELECT sql FROM "
    "a.sqlite_schema WHERE name = 'row') WHERE name = 'row'";

void disk_change_rows(const char *path, const char *copy, uint64_t *random)
{
    static const char *const tables[] = {"'claim'", "'register','epoch'",
                                         "'register','epoch','audit'", "'claim','audit'",
                                         "'head','history'"};
    const char *of = tables[disk_draw(random, countof(tables))];
    char attach[160], sql[1200];
    sqlite3 *db = NULL;

    (void)snprintf(attach, sizeof(attach), "ATTACH '%s' AS a", copy);
    switch (disk_draw(random, 6)) {
    case 0:
        (void)snprintf(sql, sizeof(sql), take_away, of);
        break;
    case 1:
        (void)snprintf(sql, sizeof(sql), add_twice, of);
        break;
    default:
        (void)snprintf(sql, sizeof(sql), exchange, of, disk_draw(random, 4));
    }
    CHECK(sqlite3_open(path, &db) == SQLITE_OK);
    CHECK(sqlite3_exec(db, attach, NULL, NULL, NULL) == SQLITE_OK);
    CHECK(sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK);
    CHECK(sqlite3_close(db) == SQLITE_OK);
}

void disk_mix_pages(const char *path, const char *copy, uint64_t *random)
{
    enum { PAGE = 4096 };
    FILE *from = fopen(copy, "rbe"), *to = fopen(path, "r+be");
    char page[PAGE];

    CHECK(from != NULL && to != NULL);
    for (long at = 0; fread(page, PAGE, 1, from) == 1; at += PAGE) {
        size_t n = disk_draw(random, 8) == 0 ? PAGE / 2 : PAGE;

        if (disk_draw(random, 2) == 0) {
            CHECK(fseek(to, at, SEEK_SET) == 0 && fwrite(page, n, 1, to) == 1);
        }
    }
    CHECK(fclose(from) == 0 && fclose(to) == 0);
}
