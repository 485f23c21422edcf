// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/fiber/fiber.h"

#include "common/check.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#if __has_feature(address_sanitizer)
#include <sanitizer/asan_interface.h>
#define START_SWITCH __sanitizer_start_switch_fiber
#define FINISH_SWITCH __sanitizer_finish_switch_fiber
#define UNPOISON __asan_unpoison_memory_region
#else
#define START_SWITCH(saved, stack, n) (void)(saved)
#define FINISH_SWITCH(saved, stack, n) (void)(saved)
#define UNPOISON(p, n) (void)(p)
#endif

#if __has_feature(thread_sanitizer)
#include <sanitizer/tsan_interface.h>
#define TSAN_CREATE() __tsan_create_fiber(0)
#define TSAN_DESTROY __tsan_destroy_fiber
#define TSAN_CURRENT __tsan_get_current_fiber
#define TSAN_SWITCH(to) __tsan_switch_to_fiber(to, 0)
#else
#define TSAN_CREATE() nullptr
#define TSAN_DESTROY(fiber) (void)(fiber)
#define TSAN_CURRENT() nullptr
#define TSAN_SWITCH(to) (void)(to)
#endif

/* A multiple of every page size, and more than any frame. */
enum { GUARD_BYTES = 64 << 10, MAPPED_BYTES = GUARD_BYTES + FIBER_STACK_BYTES };

struct fiber {
    ucontext_t own, caller;
    void (*run)(void *arg);
    void *arg;
    uint8_t *mapped;
    const void *caller_stack; /* for AddressSanitizer */
    size_t caller_stack_bytes;
    void *tsan_own, *tsan_caller; /* ThreadSanitizer keeps the targets of longjmp for each stack. */
};

/* makecontext passes only ints. */
static void enter(unsigned high, unsigned low)
{
    struct fiber *f = (struct fiber *)(uintptr_t)((uint64_t)high << 32 | low);

    FINISH_SWITCH(NULL, &f->caller_stack, &f->caller_stack_bytes);
    f->run(f->arg);
    CHECK(false);
}

/* Unlike swapcontext, this pair does not make AddressSanitizer print a warning. */
static void switch_to(ucontext_t *from, const ucontext_t *to)
{
#if __has_feature(address_sanitizer)
    volatile bool has_left = false;

    CHECK(getcontext(from) == 0);
    if (!has_left) {
        has_left = true;
        CHECK(setcontext(to) == 0);
    }
#else
    CHECK(swapcontext(from, to) == 0);
#endif
}

static void prepare(struct fiber *f)
{
    CHECK(getcontext(&f->own) == 0);
    f->own.uc_stack = (stack_t){.ss_sp = f->mapped + GUARD_BYTES, .ss_size = FIBER_STACK_BYTES};
    makecontext(&f->own, (void (*)(void))enter, 2, (unsigned)((uint64_t)(uintptr_t)f >> 32),
                (unsigned)(uintptr_t)f);
}

struct fiber *fiber_new(void (*run)(void *arg), void *arg)
{
    struct fiber *f = calloc(1, sizeof(*f));

    if (f == NULL) {
        return NULL;
    }
    f->mapped = mmap(NULL, MAPPED_BYTES, PROT_READ | PROT_WRITE,
                     MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    if (f->mapped == MAP_FAILED) {
        free(f);
        return NULL;
    }
    f->tsan_own = TSAN_CREATE();
    if (mprotect(f->mapped, GUARD_BYTES, PROT_NONE) != 0) {
        fiber_free(f);
        return NULL;
    }
    f->run = run;
    f->arg = arg;
    prepare(f);
    return f;
}

void fiber_free(struct fiber *f)
{
    TSAN_DESTROY(f->tsan_own);
    UNPOISON(f->mapped, MAPPED_BYTES);
    (void)munmap(f->mapped, MAPPED_BYTES);
    free(f);
}

void fiber_resume(struct fiber *f)
{
    void *saved = NULL;

    START_SWITCH(&saved, f->mapped + GUARD_BYTES, FIBER_STACK_BYTES);
    f->tsan_caller = TSAN_CURRENT();
    TSAN_SWITCH(f->tsan_own);
    switch_to(&f->caller, &f->own);
    FINISH_SWITCH(saved, NULL, NULL);
}

void fiber_yield(struct fiber *f)
{
    void *saved = NULL;

    START_SWITCH(&saved, f->caller_stack, f->caller_stack_bytes);
    TSAN_SWITCH(f->tsan_caller);
    switch_to(&f->own, &f->caller);
    FINISH_SWITCH(saved, &f->caller_stack, &f->caller_stack_bytes);
}
