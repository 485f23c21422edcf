// SPDX-License-Identifier: Apache-2.0
/* Commits that nobody heard of, copies that grow on, and states of release 0.1. CAS-20 to CAS-23 */
#include "tests/cas/store_place.h"
#include "trusted/crypto/kdf.h"

#include <sqlite3.h>
#include <sys/stat.h>
#include <unistd.h>

/* A host that keeps the anchor from being written, and so the answer from being given. */
static void block_anchor(const struct place *p, bool blocked)
{
    char path[128];

    (void)snprintf(path, sizeof(path), "%s.new", p->anchor);
    (void)unlink(path);
    assert_int_equal(blocked ? mkdir(path, 0700) : rmdir(path), 0);
}

/* A commit that nobody heard of: what it wrote is kept in `copy`, and the file is as it was. */
static void commit_unheard(const struct place *p, const char *id, const char *value,
                           const char *copy)
{
    struct cas_store *s = NULL;
    struct cas_row r = row(id, value);
    struct explain why = {0};
    char before[128];

    (void)snprintf(before, sizeof(before), "%s/before", p->dir);
    copy_file(p->path, before);
    s = open_well(p);
    block_anchor(p, true);
    assert_int_equal(cas_store_commit(s, &r, 1, &why), ERR_INDETERMINATE);
    assert_int_equal(cas_store_commit(s, &r, 1, &why), ERR_IO); /* it must be opened again */
    cas_store_close(s);
    block_anchor(p, false);
    copy_file(p->path, copy);
    copy_file(before, p->path);
}

/* Its rows have place and version in common with those of the commit that was acknowledged instead.
 */
static void test_row_that_nobody_heard_of(void **state)
{
    struct cas_store *s = NULL;
    struct place p;
    char copy[128], text[256];

    (void)state;
    make_two(&p);
    (void)snprintf(copy, sizeof(copy), "%s/unheard", p.dir);
    commit_unheard(&p, "claim", "mallory", copy);
    s = open_well(&p);
    put(s, "claim", "alice");
    cas_store_close(s);
    (void)snprintf(text, sizeof(text),
                   "ATTACH '%s' AS o; UPDATE row SET (version, sealed) = "
                   "(SELECT version, sealed FROM o.row r WHERE r.id = 'claim') WHERE id = 'claim'",
                   copy);
    sql(&p, text);
    expect_refused(&p, ERR_AUTH, "replaced by older ones");
    copy_file(copy, p.path); /* the whole of it is no better */
    expect_refused(&p, ERR_REPLAY, "another history");
    place_remove(&p);
}

/* It is in force from the moment a CAS has started on it: what follows from it may be told without
 * another commit. */
static void test_unheard_commit_stays_once_opened(void **state)
{
    struct place p;
    char copy[128], before[128];

    (void)state;
    make_two(&p);
    (void)snprintf(copy, sizeof(copy), "%s/unheard", p.dir);
    (void)snprintf(before, sizeof(before), "%s/kept", p.dir);
    copy_file(p.path, before);
    commit_unheard(&p, "claim", "alice", copy);
    copy_file(copy, p.path);
    expect_rows(&p, "a=three b=two claim=alice ");
    copy_file(before, p.path);
    expect_refused(&p, ERR_REPLAY, "rolled back: it is of state version 3, version 4");
    place_remove(&p);
}

static void test_one_process_at_a_time(void **state)
{
    struct place p;
    struct cas_store *s = NULL;
    char copy[128];
    struct place twin;

    (void)state;
    make_two(&p);
    (void)snprintf(copy, sizeof(copy), "%s/twin", p.dir);
    copy_file(p.path, copy);
    s = open_well(&p);
    twin = p;
    (void)snprintf(twin.path, sizeof(twin.path), "%.90s", copy);
    expect_refused(&twin, ERR_BUSY, "two of them must not serve one cluster"); /* by the anchor */
    copy_file(p.anchor, copy);
    (void)snprintf(twin.anchor, sizeof(twin.anchor), "%.90s", copy);
    memcpy(twin.path, p.path, sizeof(twin.path));
    expect_refused(&twin, ERR_BUSY, "two of them must not serve one cluster"); /* by the state */
    put(s, "c", "the first one serves on");
    cas_store_close(s);
    place_remove(&p);
}

/* ---- a state of release 0.1 ---- */

/* That of a cluster which `avocado up` had made: three nodes, one of which came back as a new
 * member, a second policy, and a revoked client. The mark is what its CAS gave to members. */
static void make_old(struct place *p)
{
    static const char purpose[] = "avocado cas seal";
    char path[256];
    uint8_t key[32];
    FILE *f = fopen(CAS_DATA "/state-0.1/seal.key", "rb");

    place_make(p);
    assert_non_null(f);
    assert_int_equal(fread(key, 1, sizeof(key), f), sizeof(key));
    assert_int_equal(fclose(f), 0);
    hmac_sha256((struct bytes){key, sizeof(key)},
                &(struct bytes){(const uint8_t *)purpose, sizeof(purpose)}, 1, p->key.b);
    (void)snprintf(path, sizeof(path), "%s/state-0.1/cas.db", CAS_DATA);
    copy_file(path, p->path);
    (void)snprintf(path, sizeof(path), "%s/state-0.1/anchor", CAS_DATA);
    copy_file(path, p->anchor);
}

static enum err names(void *ctx, const struct cas_row *r)
{
    struct seen *s = ctx;
    size_t n = strlen(s->text);

    (void)snprintf(s->text + n, sizeof(s->text) - n, "%s/%s ", r->table, r->id);
    return OK;
}

static const uint8_t old_mark[CAS_MARK_LEN] = {
    0x88, 0xd3, 0xfd, 0x39, 0x72, 0x8b, 0xd2, 0xb5, 0x45, 0x08, 0x20, 0x35, 0x75, 0x85, 0x9b, 0xbe,
    0x86, 0x8a, 0x27, 0xbc, 0xb0, 0x44, 0x74, 0x95, 0x40, 0xf9, 0xa5, 0x8c, 0xda, 0x7e, 0xff, 0xcd};

static void test_state_of_release_0_1(void **state)
{
    struct place p;
    struct cas_store *s = NULL;
    struct explain why = {0};
    struct seen seen = {0};
    char old[128], anchor[128];
    uint8_t mark[CAS_MARK_LEN];

    (void)state;
    make_old(&p);
    (void)snprintf(old, sizeof(old), "%s/old", p.dir);
    (void)snprintf(anchor, sizeof(anchor), "%s/old.anchor", p.dir);
    copy_file(p.path, old);
    copy_file(p.anchor, anchor);
    s = open_well(&p);
    cas_store_mark(s, mark); /* CAS-27 */
    assert_memory_equal(mark, old_mark, sizeof(mark));
    assert_int_equal(cas_store_commit(s, NULL, 0, &why), OK);
    cas_store_close(s);
    for (int i = 0; i < 2; i++) {
        s = open_well(&p);
        assert_int_equal(cas_store_version(s), 16);
        assert_int_equal(cas_store_seen(s, 15, old_mark), CAS_SEEN_OURS);
        assert_int_equal(cas_store_seen(s, 14, old_mark), CAS_SEEN_FOREIGN);
        cas_store_close(s);
    }
    s = open_well(&p);
    assert_int_equal(cas_store_read(s, names, &seen, &why), OK);
    assert_non_null(strstr(seen.text,
                           "claim/1 claim/3 claim/4 epoch/now las/las.local meta/ca meta/owner "
                           "policy/now register/now revoked/mallory "));
    cas_store_close(s);
    copy_file(old, p.path); /* as it was before it was taken over */
    expect_refused(&p, ERR_REPLAY, "rolled back: it is of state version 15, version 16");
    copy_file(anchor, p.anchor);
    sql(&p, "UPDATE row SET version = 1 WHERE tbl = 'revoked'");
    expect_refused(&p, ERR_AUTH, "row revoked/mallory was changed");
    copy_file(old, p.path);
    sql(&p, "DELETE FROM row WHERE tbl = 'revoked'");
    expect_refused(&p, ERR_AUTH, "rows were taken away");
    place_remove(&p);
}

/* Killed between the commit that takes an old state over and the anchor's. */
static void test_old_state_half_taken_over(void **state)
{
    struct explain why = {0};
    struct cas_store *s = NULL;
    struct place p;

    (void)state;
    make_old(&p);
    s = open_well(&p);
    block_anchor(&p, true);
    assert_int_equal(cas_store_commit(s, NULL, 0, &why), ERR_INDETERMINATE);
    cas_store_close(s);
    block_anchor(&p, false);
    cas_store_close(open_well(&p));
    place_remove(&p);
}

/* ---- power cuts ---- */

static const char *watched; /* a name, and the file that had it when its folder was flushed last */
static ino_t flushed;

int fsync(int fd)
{
    struct stat s, there;

    if (watched != NULL && fstat(fd, &s) == 0 && S_ISDIR(s.st_mode) && stat(watched, &there) == 0) {
        flushed = there.st_ino;
    }
    return fdatasync(fd);
}

/* Else the name may lead to the former anchor once the power is back, or nowhere. */
static void test_name_of_the_anchor_is_on_disk(void **state)
{
    struct cas_store *s = NULL;
    struct stat there;
    struct place p;

    (void)state;
    make_two(&p);
    s = open_well(&p);
    watched = p.anchor;
    put(s, "c", "acknowledged");
    watched = NULL;
    assert_int_equal(stat(p.anchor, &there), 0);
    assert_int_equal(flushed, there.st_ino);
    cas_store_close(s);
    place_remove(&p);
}

/* ---- marks that others keep ---- */

static void test_marks_name_states(void **state)
{
    struct place p;
    struct cas_store *s = NULL;
    uint8_t first[CAS_MARK_LEN], second[CAS_MARK_LEN], forged[CAS_MARK_LEN] = {1};
    char old[128], anchor[128];

    (void)state;
    make_two(&p);
    (void)snprintf(old, sizeof(old), "%s/old", p.dir);
    (void)snprintf(anchor, sizeof(anchor), "%s/old.anchor", p.dir);
    copy_file(p.path, old);
    copy_file(p.anchor, anchor);
    s = open_well(&p);
    cas_store_mark(s, first);
    put(s, "c", "seen by somebody");
    cas_store_mark(s, second);
    put(s, "d", "more");
    assert_int_equal(cas_store_seen(s, 3, first), CAS_SEEN_OURS);
    assert_int_equal(cas_store_seen(s, 4, second), CAS_SEEN_OURS);
    assert_int_equal(cas_store_seen(s, 3, second), CAS_SEEN_FOREIGN);
    assert_int_equal(cas_store_seen(s, 4, forged), CAS_SEEN_FOREIGN);
    cas_store_close(s);
    copy_file(old, p.path); /* both witnesses on disk are set back */
    copy_file(anchor, p.anchor);
    s = open_well(&p);
    assert_int_equal(cas_store_seen(s, 4, second), CAS_SEEN_NEWER);
    for (int i = 0; i < 3; i++) { /* and grows past what was seen */
        put(s, "c", "somebody else's");
    }
    assert_int_equal(cas_store_seen(s, 3, first), CAS_SEEN_OURS);
    assert_int_equal(cas_store_seen(s, 4, second), CAS_SEEN_ELSEWHERE);
    cas_store_close(s);
    assert_int_equal(cas_store_version(s = open_well(&p)), 6);
    assert_int_equal(cas_store_seen(s, 4, second), CAS_SEEN_ELSEWHERE);
    cas_store_close(s);
    place_remove(&p);
}

/* ---- no folder for temporary files ---- */

static sqlite3_vfs *usual;

static int open_named_only(sqlite3_vfs *v, sqlite3_filename name, sqlite3_file *f, int flags,
                           int *ret)
{
    (void)v;
    return name == NULL ? SQLITE_CANTOPEN : usual->xOpen(usual, name, f, flags, ret);
}

static void test_needs_no_temporary_files(void **state)
{
    enum { BATCHES = 24, ROWS = 250, BYTES = 500 };
    sqlite3_vfs vfs;
    struct place p;
    struct cas_store *s = NULL;
    struct explain why = {0};
    static struct cas_row rows[ROWS];
    static char value[BYTES];

    (void)state;
    usual = sqlite3_vfs_find(NULL);
    vfs = *usual;
    vfs.zName = "named-only";
    vfs.xOpen = open_named_only;
    assert_int_equal(sqlite3_vfs_register(&vfs, 1), SQLITE_OK);
    place_make(&p);
    assert_int_equal(open_at(&p, true, &s, &why), OK);
    for (int i = 0; i < BATCHES; i++) {
        for (int k = 0; k < ROWS; k++) {
            rows[k] = (struct cas_row){.table = "t", .value = {(const uint8_t *)value, BYTES}};
            (void)snprintf(rows[k].id, sizeof(rows[k].id), "%d-%d", i, k);
        }
        assert_int_equal(cas_store_commit(s, rows, ROWS, &why), OK);
    }
    cas_store_close(s);
    cas_store_close(open_well(&p));
    assert_int_equal(sqlite3_vfs_unregister(&vfs), SQLITE_OK);
    assert_int_equal(sqlite3_vfs_register(usual, 1), SQLITE_OK);
    place_remove(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row_that_nobody_heard_of),
        cmocka_unit_test(test_unheard_commit_stays_once_opened),
        cmocka_unit_test(test_one_process_at_a_time),
        cmocka_unit_test(test_state_of_release_0_1),
        cmocka_unit_test(test_old_state_half_taken_over),
        cmocka_unit_test(test_name_of_the_anchor_is_on_disk),
        cmocka_unit_test(test_marks_name_states),
        cmocka_unit_test(test_needs_no_temporary_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
