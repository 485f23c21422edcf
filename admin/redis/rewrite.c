// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/rewrite.h"

bool word_is_one_of(struct bytes word, const char *const *names)
{
    while (*names != NULL && !word_is(word, *names)) {
        names++;
    }
    return *names != NULL;
}

/* Approximate trimming arrives with its exact result, but keeps its LIMIT. The options against
 * duplicates have done their work at the source. */
static void rewrite_stream_options(struct bytes *argv, size_t *argc)
{
    for (size_t at = 2; at + 1 < *argc;) {
        const size_t n = IS_ONE_OF(argv[at], "limit", "idmpauto") ? 2
                         : word_is(argv[at], "idmp")              ? 3
                                                                  : 0;

        if (n > 0 && at + n <= *argc) {
            *argc -= n;
            memmove(argv + at, argv + at + n, (*argc - at) * sizeof(*argv));
        } else if (IS_ONE_OF(argv[at], "maxlen", "minid")) {
            at += IS_ONE_OF(argv[at + 1], "=", "~") ? 3 : 2;
        } else if (IS_ONE_OF(argv[at], "nomkstream", "keepref", "delref", "acked")) {
            at++;
        } else {
            break;
        }
    }
}

/* Redis 8 also takes options behind the fields, and passes them on in that place. */
static void move_options_before_fields(struct bytes *argv, size_t argc, size_t step)
{
    size_t at = 2;
    int64_t n;

    while (at + 1 < argc && !word_is(argv[at], "fields")) {
        at++;
    }
    if (at + 1 >= argc || !word_to_integer(argv[at + 1], &n) || (uint64_t)n > argc) {
        return;
    }
    for (const size_t length = 2 + (size_t)n * step; at + length < argc; at++) {
        const struct bytes option = argv[at + length];

        memmove(argv + at + 1, argv + at, length * sizeof(*argv));
        argv[at] = option;
    }
}

void rewrite_command(struct bytes *argv, size_t *argc)
{
    if (IS_ONE_OF(argv[0], "xadd", "xtrim")) {
        rewrite_stream_options(argv, argc);
    } else if (IS_ONE_OF(argv[0], "hsetex", "hpexpireat")) {
        move_options_before_fields(argv, *argc, word_is(argv[0], "hsetex") ? 2 : 1);
    } else if (word_is(argv[0], "restore-asking")) {
        argv[0] = word_of("RESTORE");
    }
}
