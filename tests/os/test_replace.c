// SPDX-License-Identifier: Apache-2.0
/* Atomic replacement, on a disk whose writes and flushes the test watches and makes fail. */
#include "os/replace.h"
#include "os/slurp.h"

#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

static char top[64];
static int dir;

static struct {
    size_t free_bytes;
    bool stutters; /* every other write is interrupted, and the rest take one byte */
    int writes, file_error, folder_error;
    char flushes[128]; /* what was flushed, and what sub/f held at that moment */
} disk;

static const char *content(const char *path)
{
    static char text[64];
    uint8_t *p = NULL;
    size_t n = 0;
    bool is_there = slurp_at(dir, path, sizeof(text) - 1, &p, &n) == SLURP_OK;

    (void)snprintf(text, sizeof(text), "%s", is_there ? (char *)p : "none");
    free(p);
    return text;
}

// NOLINTBEGIN(bugprone-reserved-identifier): the linker's names
ssize_t __real_write(int fd, const void *p, size_t n);
ssize_t __wrap_write(int fd, const void *p, size_t n);
int __wrap_fsync(int fd);

ssize_t __wrap_write(int fd, const void *p, size_t n)
{
    if (disk.free_bytes == 0 || (disk.stutters && disk.writes++ % 2 == 0)) {
        errno = disk.free_bytes == 0 ? ENOSPC : EINTR;
        return -1;
    }
    n = disk.stutters ? 1 : n < disk.free_bytes ? n : disk.free_bytes;
    disk.free_bytes -= n;
    return __real_write(fd, p, n);
}

int __wrap_fsync(int fd)
{
    size_t n = strlen(disk.flushes);
    struct stat st, sub;

    assert_int_equal(fstat(fd, &st), 0);
    assert_int_equal(fstatat(dir, "sub", &sub, 0), 0);
    (void)snprintf(disk.flushes + n, sizeof(disk.flushes) - n, "%s:%s ",
                   S_ISREG(st.st_mode)       ? "file"
                   : st.st_ino == sub.st_ino ? "sub"
                                             : "other",
                   content("sub/f"));
    errno = S_ISREG(st.st_mode) ? disk.file_error : disk.folder_error;
    return errno == 0 ? 0 : -1;
}
// NOLINTEND(bugprone-reserved-identifier)

static bool put(const char *path, unsigned how, const char *text)
{
    return replace_file(dir, path, how, text, strlen(text));
}

static struct stat stat_of(const char *path)
{
    struct stat st;

    assert_int_equal(fstatat(dir, path, &st, 0), 0);
    return st;
}

/* The folder has this one file and nothing else. */
static void assert_only(const char *text)
{
    DIR *d = fdopendir(openat(dir, "sub", O_RDONLY));
    int n = 0;

    assert_non_null(d);
    while (d != NULL && readdir(d) != NULL) {
        n++;
    }
    assert_true(d != NULL && closedir(d) == 0);
    assert_int_equal(n, 3);
    assert_string_equal(content("sub/f"), text);
}

static int begin(void **state)
{
    (void)state;
    (void)umask(0027);
    (void)snprintf(top, sizeof(top), "/tmp/avocado-replace-XXXXXX");
    assert_non_null(mkdtemp(top));
    dir = open(top, O_RDONLY | O_DIRECTORY);
    memset(&disk, 0, sizeof(disk));
    disk.free_bytes = SIZE_MAX;
    assert_int_equal(mkdirat(dir, "sub", 0700), 0);
    assert_true(put("sub/f", 0644, "old"));
    disk.flushes[0] = '\0';
    return 0;
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

static int end(void **state)
{
    (void)state;
    (void)close(dir);
    return nftw(top, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

static void test_file_is_flushed_before_the_rename_and_folder_after(void **state)
{
    (void)state;
    assert_true(put("sub/f", 0644, "new"));
    assert_string_equal(disk.flushes, "file:old sub:new ");
    disk.flushes[0] = '\0';
    assert_true(put("g", 0644 | REPLACE_NEVER, "moved") && rename_flushed(dir, "g", "sub/f"));
    assert_true(put("sub/f", 0644 | REPLACE_NO_FLUSH, ""));
    assert_string_equal(disk.flushes, "file:new other:new sub:moved ");
    assert_only("");
}

static void test_short_and_interrupted_writes(void **state)
{
    (void)state;
    disk.stutters = true;
    assert_true(put("sub/f", 0644, "all of it"));
    assert_only("all of it");
}

static void test_a_failure_leaves_the_old_file_alone(void **state)
{
    char endless[PATH_MAX + 1] = "";

    (void)state;
    disk.file_error = EIO;
    assert_true(!put("sub/f", 0644, "new") && errno == EIO);
    disk.file_error = 0;
    assert_true(!put("sub/missing/f", 0644, "new") && errno == ENOENT);
    assert_true(!put("", 0644, "new") && errno == ENOENT);
    assert_true(!put("sub", 0644, "new") && errno == EISDIR);
    assert_string_equal(content("sub.new"), "none");
    assert_true(!put(memset(endless, 'x', PATH_MAX), 0644, "new") && errno == ENAMETOOLONG);
    assert_true(!put("sub/f", 0644 | REPLACE_NEVER, "new") && errno == EEXIST);
    disk.free_bytes = 2;
    assert_true(!put("sub/f", 0644, "new") && errno == ENOSPC);
    assert_true(!put("sub/f", 0644 | REPLACE_CONCURRENT, "new") && errno == ENOSPC);
    assert_true(!put("sub/g", 0644 | REPLACE_NEVER, "new") && errno == ENOSPC);
    assert_only("old");
}

static void test_a_folder_that_is_not_flushed(void **state)
{
    (void)state;
    disk.folder_error = EINVAL; /* This file system cannot. */
    assert_true(put("sub/f", 0644, "new"));
    disk.folder_error = EIO;
    assert_true(!put("sub/f", 0644, "newer") && errno == EIO);
    assert_only("newer");
}

static void test_modes(void **state)
{
    (void)state;
    assert_int_equal(stat_of("sub/f").st_mode & ALLPERMS, 0640);
    assert_true(put("sub/f", 0644 | REPLACE_EXACT_MODE, "public"));
    assert_int_equal(stat_of("sub/f").st_mode & ALLPERMS, 0644);
    assert_true(put("sub/f", 0600, "secret"));
    assert_int_equal(stat_of("sub/f").st_mode & ALLPERMS, 0600);
}

static void test_a_leftover_gets_none_of_the_content(void **state)
{
    (void)state;
    assert_true(put("other", 0666 | REPLACE_EXACT_MODE, "other"));
    assert_int_equal(linkat(dir, "other", dir, "sub/f.new", 0), 0);
    assert_true(put("sub/f", 0600, "secret"));
    assert_int_equal(stat_of("sub/f").st_mode & ALLPERMS, 0600);
    assert_int_equal(symlinkat("../other", dir, "sub/f.new"), 0);
    assert_true(put("sub/f", 0600, "next secret"));
    assert_string_equal(content("other"), "other");
    assert_only("next secret");
}

static void test_two_writers(void **state)
{
    struct replacement r;

    (void)state;
    assert_true(replace_begin(&r, dir, "sub/f", 0600 | REPLACE_PARTIAL) &&
                write_fully(r.fd, "fir", 3));
    assert_true(!put("sub/f", 0600 | REPLACE_PARTIAL, "second") && errno == EWOULDBLOCK);
    assert_string_equal(content("sub/f.partial"), "fir");
    assert_string_equal(content("sub/f"), "old");
    assert_true(write_fully(r.fd, "st", 2) && replace_commit(&r));
    replace_end(&r);
    assert_only("first");

    assert_true(replace_begin(&r, dir, "sub/f", 0600 | REPLACE_CONCURRENT));
    assert_true(put("sub/f", 0600 | REPLACE_CONCURRENT, "second"));
    assert_true(write_fully(r.fd, "last", 4) && replace_commit(&r));
    replace_end(&r);
    assert_only("last");
}

/* As where there are no locks: the second writer has removed the first one's file. */
static void test_a_writer_commits_only_its_own_file(void **state)
{
    struct replacement first, second;

    (void)state;
    assert_true(replace_begin(&first, dir, "sub/f", 0600));
    assert_int_equal(unlinkat(dir, "sub/f.new", 0), 0);
    assert_true(replace_begin(&second, dir, "sub/f", 0600));
    assert_false(replace_commit(&first));
    replace_end(&first);
    assert_true(write_fully(second.fd, "second", 6) && replace_commit(&second));
    replace_end(&second);
    assert_only("second");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_file_is_flushed_before_the_rename_and_folder_after,
                                        begin, end),
        cmocka_unit_test_setup_teardown(test_short_and_interrupted_writes, begin, end),
        cmocka_unit_test_setup_teardown(test_a_failure_leaves_the_old_file_alone, begin, end),
        cmocka_unit_test_setup_teardown(test_a_folder_that_is_not_flushed, begin, end),
        cmocka_unit_test_setup_teardown(test_modes, begin, end),
        cmocka_unit_test_setup_teardown(test_a_leftover_gets_none_of_the_content, begin, end),
        cmocka_unit_test_setup_teardown(test_two_writers, begin, end),
        cmocka_unit_test_setup_teardown(test_a_writer_commits_only_its_own_file, begin, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
