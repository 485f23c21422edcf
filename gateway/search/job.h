// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_JOB_H
#define GATEWAY_SEARCH_JOB_H

/*
 * What every part of a search needs: memory that is freed all at once, the count of its work, and
 * its first failure. A job that has failed allocates nothing and its loops end, so most functions
 * need no result for failure. Whoever began the job checks it before using what it has made.
 */

#include "common/arithmetic.h"
#include "gateway/json/work.h"
#include "gateway/resp/word.h"

struct job {
    struct memory *memory;
    struct work *work; /* NULL: the job never pauses */
    struct reply *error;
    struct job_block *blocks;
    struct mbytes unused; /* the rest of the current block */
    size_t taken;         /* bytes */
    bool has_failed;
};

/* May pause. Returns false if the job has failed. */
static inline bool job_spend(struct job *job, uint64_t steps)
{
    if (job->work != nullptr && !work_spend(job->work, steps)) {
        job->has_failed = true;
    }
    return !job->has_failed;
}

/* Returns true for the first failure. */
bool job_stop(struct job *job);
/* Fails, and replies with an error unless the job had failed before. */
#define JOB_REFUSE(job, ...)                                                                       \
    (job_stop(job) ? reply_error((job)->error, "ERR " __VA_ARGS__) : (void)0)

/* Returns n cleared items, or NULL if the job has failed. It pauses only for more than 64 KiB. */
void *job_take(struct job *job, size_t n, size_t size);
/* The copy is empty if the job has failed. */
struct bytes job_copy(struct job *job, struct bytes from);
/* Like memcpy, with pauses. */
void job_move(struct job *job, void *to, struct bytes from);
/* Frees all that the job has taken. */
void job_clear(struct job *job);

/* An array that grows in a job's memory. Adding to it may move its items, and may fail. */
#define ARRAY(type)                                                                                \
    struct {                                                                                       \
        type *items;                                                                               \
        size_t n, capacity;                                                                        \
    }
#define ARRAY_ADD(job, array, ...)                                                                 \
    do {                                                                                           \
        typeof(*(array)->items) added = __VA_ARGS__;                                               \
        if ((array)->n < (array)->capacity ||                                                      \
            job_grow(job, (void *)&(array)->items, &(array)->capacity, sizeof(typeof(added)))) {   \
            (array)->items[(array)->n++] = added;                                                  \
        }                                                                                          \
    } while (0)
bool job_grow(struct job *job, void **items, size_t *capacity, size_t size);

typedef ARRAY(struct bytes) span_array;
/* Returns the parts as one text, with a separator between them. */
struct bytes job_join(struct job *job, const struct bytes *parts, size_t n, const char *separator);

struct ordering {
    size_t size; /* of an item; a multiple of 8 */
    int (*compare)(void *context, const void *a, const void *b);
    void *context;
};
/* Moves the `first_n` least of n items to the front, in order. */
void job_sort(struct job *job, void *items, size_t n, size_t first_n, struct ordering ordering);

/* A map from names, which are not copied, to pointers. NULL is the empty map. */
struct names;
void *names_get(struct names *names, struct bytes name);
void names_put(struct job *job, struct names **names, struct bytes name, void *value);

#endif
