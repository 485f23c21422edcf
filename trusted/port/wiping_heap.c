// SPDX-License-Identifier: Apache-2.0
/*
 * free() that wipes: for daemons that hold keys of a whole cluster, beside those of OpenSSL's own
 * memory. Libraries that read policies (libyaml) or rows (SQLite) keep copies of what passes
 * through them and offer no other place to wipe them. A program has it by naming this file among
 * its sources; glibc lets a program define these functions, and gives the memory all the same.
 * CRY-7
 */
#include "trusted/crypto/key.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#if !__has_feature(address_sanitizer) && !__has_feature(thread_sanitizer)
void __libc_free(void *p); /* glibc's own. NOLINT(bugprone-reserved-identifier) */

void free(void *p)
{
    if (p != NULL) {
        wipe(p, malloc_usable_size(p));
        __libc_free(p);
    }
}

/* glibc's would give the former block back by a way of its own. */
void *realloc(void *p, size_t n)
{
    size_t had = p == NULL ? 0 : malloc_usable_size(p);
    void *q = NULL;

    if (p == NULL) {
        return malloc(n);
    }
    if (n != 0 && n <= had) {
        return p;
    }
    q = n == 0 ? NULL : malloc(n);
    if (q != NULL) {
        memcpy(q, p, had);
    }
    if (q != NULL || n == 0) {
        free(p);
    }
    return q;
}
#else
typedef int heap_of_sanitizer; /* a file has to have something in it */
#endif
