// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_CAS_STORE_PLACE_H
#define TESTS_CAS_STORE_PLACE_H

/* A state of the CAS in a folder of its own, and what a host with that folder can do. */

#include "tests/cas/store_open.h"
#include "trusted/cas/store/cas_store.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

struct place {
    char dir[64], path[96], anchor[96];
    struct secret key;
};

struct seen {
    char text[4096];
};

void place_make(struct place *p);
void place_remove(const struct place *p);
enum err open_at(const struct place *p, bool create, struct cas_store **ret, struct explain *why);
/* Fails unless it opens. */
struct cas_store *open_well(const struct place *p);
struct cas_row row(const char *id, const char *value);
void put(struct cas_store *s, const char *id, const char *value);
/* For cas_store_read: adds "id=value " to a struct seen. */
enum err see(void *ctx, const struct cas_row *r);
void expect_rows(const struct place *p, const char *wanted);
void expect_refused(const struct place *p, enum err err, const char *part);
void copy_file(const char *from, const char *to);
void sql(const struct place *p, const char *text);
/* A state of version 3: a=three b=two. */
void make_two(struct place *p);

#endif
