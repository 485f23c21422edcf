// SPDX-License-Identifier: Apache-2.0
#include "sim/shrink.h"

#include "common/check.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

struct search {
    struct run_spec best;
    enum verdict wanted;
    unsigned tries;
    char why[200];
};

/* Passes on what the child has written to stderr. If it has ended without a result, the first line
 * of that or else its signal is the reason, so that different crashes can be told apart. */
static void explain_end(int errors, int status, bool has_result, struct run_result *ret)
{
    char text[1024];
    ssize_t n;

    for (off_t at = 0; (n = pread(errors, text, sizeof(text), at)) > 0; at += n) {
        (void)fwrite(text, 1, (size_t)n, stderr);
    }
    if (has_result) {
        return;
    }
    n = pread(errors, text, sizeof(text) - 1, 0);
    CHECK(n >= 0);
    text[n] = '\0';
    *ret = (struct run_result){.verdict = VERDICT_CHECK};
    if (WIFSIGNALED(status)) {
        (void)snprintf(ret->why, sizeof(ret->why), "the process ended by SIG%s",
                       sigabbrev_np(WTERMSIG(status)));
        return;
    }

    const char *replay = strstr(text, ". Replay:");
    const size_t len = replay != nullptr ? (size_t)(replay - text) : strcspn(text, "\n");

    (void)snprintf(ret->why, sizeof(ret->why), "the process ended: %.*s", (int)len, text);
}

void run_apart(const struct run_spec *spec, bool twice, struct run_result *ret)
{
    const int errors = memfd_create("stderr", MFD_CLOEXEC);
    int ends[2], status;
    pid_t child;

    CHECK(errors >= 0 && pipe2(ends, O_CLOEXEC) == 0);
    (void)fflush(stdout);
    child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        CHECK(dup2(errors, STDERR_FILENO) >= 0);
        (twice ? run_twice : run_once)(spec, ret);
        (void)fflush(stdout);
        _exit(write(ends[1], ret, sizeof(*ret)) == (ssize_t)sizeof(*ret) ? 0 : 1);
    }
    (void)close(ends[1]);

    const bool has_result = read(ends[0], ret, sizeof(*ret)) == (ssize_t)sizeof(*ret);

    (void)close(ends[0]);
    CHECK(waitpid(child, &status, 0) == child);
    explain_end(errors, status, has_result, ret);
    (void)close(errors);
}

/* Whether two reasons differ only in their numbers. */
static bool is_same_reason(const char *a, const char *b)
{
    static const char digits[] = "0123456789";

    for (;; a++, b++) {
        a += strspn(a, digits);
        b += strspn(b, digits);
        if (*a != *b || *a == '\0') {
            return *a == *b;
        }
    }
}

/* True, and the best so far: it fails alike. */
static bool still_fails(struct search *s, const struct run_spec *spec)
{
    struct run_result result;

    if (s->tries == SHRINK_TRIES_MAX) {
        return false;
    }
    s->tries++;
    run_apart(spec, s->wanted == VERDICT_UNEQUAL, &result);
    /* A run can crash or stall for unrelated reasons, so the verdict alone says too little. */
    if (result.verdict != s->wanted ||
        ((s->wanted == VERDICT_NOT_LIVE || s->wanted == VERDICT_CHECK) &&
         !is_same_reason(result.why, s->why))) {
        return false;
    }
    s->best = *spec;
    memcpy(s->why, result.why, sizeof(result.why));
    return true;
}

static bool is_drawn(const struct swarm *drawn, const struct trait *t)
{
    const uint8_t *option = (const uint8_t *)drawn + t->at;

    for (size_t i = 0; i < t->size; i++) {
        if (option[i] != 0) {
            return true;
        }
    }
    return false;
}

static bool drop_traits(struct search *s, const struct swarm *drawn)
{
    bool any = false;

    for (size_t i = 0; i < traits_n; i++) {
        struct run_spec spec = s->best;

        spec.without |= UINT64_C(1) << i;
        any |= is_drawn(drawn, &traits[i]) && still_fails(s, &spec);
    }
    return any;
}

static bool lower(struct search *s, uint32_t *field_of_spec, struct run_spec *spec, uint32_t to)
{
    *field_of_spec = to;
    return still_fails(s, spec);
}

/* The smallest number, from 1 on. */
static bool drop_people(struct search *s, const struct swarm *drawn)
{
    struct run_spec spec = s->best;
    bool any = false;

    for (uint32_t n = 1; n < drawn->clients_n && !any; n++) {
        any = lower(s, &spec.clients_max, &spec, n);
    }
    spec = s->best;
    for (uint32_t n = 1; n < drawn->keys_n; n++) {
        if (lower(s, &spec.keys_max, &spec, n)) {
            return true;
        }
    }
    return any;
}

/* Steps of a half, a quarter, ... of what is there. A shorter run starts like the longer one. */
static bool drop_operations(struct search *s)
{
    uint32_t before = s->best.ops_n;

    for (uint32_t part = 2; part <= 64; part *= 2) {
        for (;;) {
            struct run_spec spec = s->best;
            uint32_t less = spec.ops_n / part > 0 ? spec.ops_n / part : 1;

            if (spec.ops_n <= less || !lower(s, &spec.ops_n, &spec, spec.ops_n - less)) {
                break;
            }
        }
    }
    return s->best.ops_n != before;
}

void shrink(struct run_spec *spec, enum verdict verdict, char ret_why[200])
{
    struct search s = {.best = *spec, .wanted = verdict};
    int loud = dup(STDERR_FILENO), null = open("/dev/null", O_WRONLY | O_CLOEXEC);
    bool smaller;

    CHECK(loud >= 0 && null >= 0 && dup2(null, STDERR_FILENO) >= 0); /* each try may fail a CHECK */
    s.best.verbose = false;
    memcpy(s.why, ret_why, sizeof(s.why));
    do {
        struct swarm drawn;

        swarm_draw(&drawn, &s.best);
        smaller = drop_traits(&s, &drawn);
        smaller |= drop_people(&s, &drawn);
        smaller |= drop_operations(&s);
    } while (smaller && s.tries < SHRINK_TRIES_MAX);
    CHECK(dup2(loud, STDERR_FILENO) >= 0);
    (void)close(loud);
    (void)close(null);
    *spec = s.best;
    memcpy(ret_why, s.why, sizeof(s.why));
}
