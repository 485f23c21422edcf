// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_YAML_EDIT_H
#define ADMIN_YAML_EDIT_H

/* Edits YAML in place. libyaml's emitter would drop the comments and the layout of a user's file,
 * so its parser only says where a value is, and an edit replaces those bytes. */

#include <stdbool.h>

struct yaml_value {
    const char *key;         /* where its key begins; in a list, the same as `begin` */
    const char *begin, *end; /* with its quotes or brackets, but without a comment behind it */
    int indent;              /* the column of `key` */
    bool is_in_brackets;
    char scalar[32]; /* its first bytes, without quotes */
};

/* Follows a path such as "roles/0/evidence/sgx". A number selects the nth entry of a list or a
 * mapping. A literal block (|) on the way is read as YAML, too. */
__attribute__((format(printf, 3, 4))) bool yaml_find(const char *text, struct yaml_value *ret,
                                                     const char *path_format, ...);
/* A copy of `text` with another part between `begin` and `end`; heap. NULL: out of memory. */
__attribute__((format(printf, 4, 5))) char *yaml_splice(const char *text, const char *begin,
                                                        const char *end, const char *format, ...);
const char *yaml_next_line(const char *at);

#endif
