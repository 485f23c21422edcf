// SPDX-License-Identifier: Apache-2.0
#include "os/libcurl.h"

#include <dlfcn.h>
#include <string.h>

static bool bind_call(void *library, const char *name, void *to)
{
    void *call = dlsym(library, name);

    memcpy(to, &call, sizeof(call));
    return call != NULL;
}

bool libcurl_load(struct libcurl *ret)
{
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
    bool good = library != NULL;

#define BIND(name) good = good && bind_call(library, "curl_" #name, &ret->name);
    LIBCURL_CALLS(BIND)
#undef BIND
    return good;
}
