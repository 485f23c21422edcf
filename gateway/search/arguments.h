// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_ARGUMENTS_H
#define GATEWAY_SEARCH_ARGUMENTS_H

/* Reads the arguments of a command from left to right. A mistake fails the job. */

#include "gateway/search/job.h"

struct arguments {
    struct job *job;
    const struct bytes *words;
    size_t n;
    struct bytes keyword; /* the latest one, which errors name */
};

/* Returns false at the end, and once the job has failed. */
bool arguments_remain(struct arguments *a);
/* Takes the next word if it is this keyword, in any case. */
bool arguments_take(struct arguments *a, const char *keyword);
/* Refuses the next word as unknown. */
void arguments_refuse(struct arguments *a);

struct bytes arguments_word(struct arguments *a);
uint64_t arguments_count(struct arguments *a); /* from 0 to INT64_MAX */
double arguments_number(struct arguments *a, double min, double max);
/* Takes a count and as many words. */
struct arguments arguments_list(struct arguments *a);
/* Takes one of the keywords, which end with NULL, and returns its index. */
size_t arguments_choice(struct arguments *a, const char *const *keywords);

/* Compares in any case. Returns the index of the final NULL if the word is none of them. */
size_t keyword_index(struct bytes word, const char *const *keywords);

#endif
