// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SEARCH_FUNCTIONS_H
#define GATEWAY_SEARCH_FUNCTIONS_H

/* The operators and functions of APPLY and FILTER. */

#include "gateway/search/value.h"

struct function_call {
    struct job *job;
    struct value *arguments;
    size_t n;
    int variant;
};

struct function {
    const char *name;
    /* One letter for each argument: n for a number, t for a text, v for any value. The last one
     * repeats. An argument that does not convert makes the result null. */
    const char *types;
    uint32_t min, max; /* arguments */
    struct value (*call)(const struct function_call *c);
    int variant;
    unsigned precedence; /* of an operator between its operands; 0 for all others */
};

enum { PRECEDENCE_COMPARISON = 3, PRECEDENCE_POWER = 6 };

/* It ends with an empty row. An operator precedes those with which it begins. */
extern const struct function search_functions[];

/* Converts the arguments in place. */
struct value function_apply(struct job *job, const struct function *f, struct value *arguments,
                            size_t n);

#endif
