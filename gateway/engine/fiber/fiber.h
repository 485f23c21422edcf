// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_FIBER_FIBER_H
#define GATEWAY_ENGINE_FIBER_FIBER_H

/* A function with a stack of its own, which runs on its caller's thread until it yields. */

enum { FIBER_STACK_BYTES = 4 << 20 }; /* Only the pages that are touched take memory. */

struct fiber;

/* `run` begins at the first fiber_resume, and never returns. NULL: out of memory. */
struct fiber *fiber_new(void (*run)(void *arg), void *arg);
void fiber_free(struct fiber *f);
/* Returns when the fiber yields. */
void fiber_resume(struct fiber *f);
void fiber_yield(struct fiber *f);

#endif
