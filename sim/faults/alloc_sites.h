// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_FAULTS_ALLOC_SITES_H
#define SIM_FAULTS_ALLOC_SITES_H

/*
 * Lets the simulator fail the allocations of one line of the product's code. The compiler includes
 * this file first in all that it builds with injected bugs (sim/meson.build). Each call of the heap
 * then leaves its file and line in the section `alloc_sites`, and asks before it allocates.
 */

#include "trusted/mem/heap.h"

struct alloc_site {
    _Alignas(16) const char *file;
    int line;
};

/* Weak, because unit tests link the same objects without the simulator. */
__attribute__((weak)) bool alloc_site_fails(const struct alloc_site *site);

#ifdef AVOCADO_PLANTS
#define ALLOC_SITE_FAILS()                                                                         \
    __extension__({                                                                                \
        static const struct alloc_site alloc_site_here                                             \
            __attribute__((section("alloc_sites"), used)) = {__FILE__, __LINE__};                  \
        alloc_site_fails != NULL &&alloc_site_fails(&alloc_site_here);                             \
    })
#define heap_alloc(...) (ALLOC_SITE_FAILS() ? NULL : heap_alloc(__VA_ARGS__))
#define heap_zalloc(...) (ALLOC_SITE_FAILS() ? NULL : heap_zalloc(__VA_ARGS__))
#define heap_alloc_brief(...) (ALLOC_SITE_FAILS() ? NULL : heap_alloc_brief(__VA_ARGS__))
#define heap_alloc_own(...) (ALLOC_SITE_FAILS() ? NULL : heap_alloc_own(__VA_ARGS__))
#define heap_alloc_movable(...) (ALLOC_SITE_FAILS() ? NULL : heap_alloc_movable(__VA_ARGS__))
#endif

#endif
