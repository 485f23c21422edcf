// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_DATA_OBJECT_IDS_H
#define CLI_DATA_OBJECT_IDS_H

/*
 * KND-10: an object that is restored or imported gets a new id, so that its pages never mix with
 * those of a later state of the same object. This table says under which id the pages of each
 * object of the file belong in the cluster.
 */

#include "common/bytes.h"

/* All zero is an empty one. */
struct object_ids {
    void *tree;
};

/* The id for a root of the file: a function of its key, its bytes and the salt, and never 0. */
uint64_t object_id_for(struct bytes key, struct bytes root, uint64_t salt);
/* The pages with `old_id` of the root at `key` get `id`; 0: they are left out.
 * False: out of memory. */
bool object_ids_set(struct object_ids *t, struct bytes key, uint64_t old_id, uint64_t id);
/* Puts its object's id into the stored key of a page. False: the page is to be left out. */
bool object_ids_rename(const struct object_ids *t, struct mbytes page);
void object_ids_free(struct object_ids *t);

/* Whether this key, of a root or a page, is of an object whose root sorts above all pages. */
bool object_follows_its_pages(struct bytes stored);

#endif
