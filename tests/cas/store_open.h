// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_CAS_STORE_OPEN_H
#define TESTS_CAS_STORE_OPEN_H

#include "trusted/cas/store/cas_store.h"

/* Opens the state as a CAS that is no member of a group does. */
static inline enum err cas_store_open(const struct cas_store_options *o, struct cas_store **ret,
                                      struct explain *why)
{
    struct cas_store *s = NULL;
    enum err err;

    TRY(cas_store_open_any_age(o, NULL, &s, why));
    err = o->create ? OK : cas_store_check_age(s, why);
    if (err != OK) {
        cas_store_close(s);
        return err;
    }
    *ret = s;
    return OK;
}

#endif
