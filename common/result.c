// SPDX-License-Identifier: Apache-2.0
#include "common/result.h"

#include <stdcountof.h>

static const struct {
    const char *name;
    const char *text;
} errors[] = {
    [OK] = {"OK", "ok"},
#define ERR(name, text) [ERR_##name] = {#name, text},
#include "common/errors.def"
#undef ERR
    [ERR_N] = {"UNKNOWN", "unknown error"},
    [ERR_HELD] = {"HELD", "a staged commit holds the key, nothing was done"},
};

static unsigned row_of(enum err err)
{
    return (unsigned)err < countof(errors) ? err : ERR_N;
}

const char *err_text(enum err err)
{
    return errors[row_of(err)].text;
}

const char *err_name(enum err err)
{
    return errors[row_of(err)].name;
}
