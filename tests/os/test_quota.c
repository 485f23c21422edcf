// SPDX-License-Identifier: Apache-2.0
/* Limits of control groups, in imitations of the files of machines and containers. */
#include "os/quota.h"

#include <fcntl.h>
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

static const uint64_t MIB = 1 << 20;
static const char meminfo[] = "MemTotal:       4194304 kB\nMemFree:  1 kB\nMemAvailable:   "
                              "2097152 kB\n";

static char dir[64];
static int root;

static int setup(void **state)
{
    (void)state;
    (void)snprintf(dir, sizeof(dir), "/tmp/avocado-test-XXXXXX");
    assert_non_null(mkdtemp(dir));
    root = open(dir, O_RDONLY | O_DIRECTORY);
    return root >= 0 ? 0 : -1;
}

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

static int teardown(void **state)
{
    (void)state;
    (void)close(root);
    return nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void put(const char *path, const char *text)
{
    char part[256];
    int fd;

    for (const char *p = strchr(path, '/'); p != NULL; p = strchr(p + 1, '/')) {
        (void)snprintf(part, sizeof(part), "%.*s", (int)(p - path), path);
        (void)mkdirat(root, part, 0700);
    }
    fd = openat(root, path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    (void)close(fd);
}

static struct quota look(void)
{
    struct quota q;

    quota_read(root, &q);
    return q;
}

static void a_machine_without_limits(void **state)
{
    struct quota q;

    (void)state;
    assert_int_equal(look().memory, 0); /* nothing is known */
    put("proc/meminfo", meminfo);
    put("proc/self/cgroup", "0::/user.slice\n");
    put("sys/fs/cgroup/user.slice/memory.max", "max\n");
    put("sys/fs/cgroup/user.slice/cpu.max", "max 100000\n");
    q = look();
    assert_int_equal(q.memory, 4096 * MIB);
    assert_int_equal(q.memory_free, 2048 * MIB);
    assert_int_equal(q.cpu_milli, 0);
    assert_false(q.is_limited);
}

/* The tightest holds, wherever it is; pages of files that can be dropped are free. */
static void version_2_up_the_hierarchy(void **state)
{
    struct quota q;

    (void)state;
    put("proc/meminfo", meminfo);
    put("proc/self/cgroup", "0::/a/b/c\n");
    put("sys/fs/cgroup/a/memory.max", "125829120\n");
    put("sys/fs/cgroup/a/memory.current", "62914560\n");
    put("sys/fs/cgroup/a/memory.stat", "anon 1\ninactive_file 31457280\n");
    put("sys/fs/cgroup/a/cpu.max", "50000 100000\n");
    put("sys/fs/cgroup/a/b/memory.max", "max\n");
    put("sys/fs/cgroup/a/b/c/memory.max", "1073741824\n");
    put("sys/fs/cgroup/a/b/c/memory.current", "0\n");
    put("sys/fs/cgroup/a/b/c/cpu.max", "400000 100000\n");
    q = look();
    assert_int_equal(q.memory, 120 * MIB);
    assert_int_equal(q.memory_free, 90 * MIB);
    assert_int_equal(q.cpu_milli, 500);
    assert_true(q.is_limited);
}

/* A container's path is its host's, and its own group is the root of what is mounted. */
static void version_1_in_a_container(void **state)
{
    struct quota q;

    (void)state;
    put("proc/meminfo", meminfo);
    put("proc/self/cgroup",
        "4:memory:/docker/0123\n3:cpu,cpuacct:/docker/0123\n2:cpuset:/\n0::/\n");
    put("sys/fs/cgroup/memory/memory.limit_in_bytes", "268435456\n");
    put("sys/fs/cgroup/memory/memory.usage_in_bytes", "1048576\n");
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "150000\n");
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n");
    q = look();
    assert_int_equal(q.memory, 256 * MIB);
    assert_int_equal(q.memory_free, 255 * MIB);
    assert_int_equal(q.cpu_milli, 1500);
    put("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n");
    q = look();
    assert_int_equal(q.memory, 4096 * MIB);
    assert_int_equal(q.cpu_milli, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_machine_without_limits, setup, teardown),
        cmocka_unit_test_setup_teardown(version_2_up_the_hierarchy, setup, teardown),
        cmocka_unit_test_setup_teardown(version_1_in_a_container, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
