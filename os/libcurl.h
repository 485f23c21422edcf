// SPDX-License-Identifier: Apache-2.0
#ifndef OS_LIBCURL_H
#define OS_LIBCURL_H

/* libcurl is loaded on first use, so that a program needs it only for the commands and settings
 * that use HTTP, and does not pay for its start otherwise. */

#include <curl/curl.h>

#include <stdbool.h>

/* clang-format off */
#define LIBCURL_CALLS(X)                                                                           \
    X(easy_init) X(easy_cleanup) X(easy_reset) X(easy_setopt) X(easy_perform) X(easy_getinfo)      \
    X(easy_header) X(easy_strerror) X(easy_unescape) X(free) X(slist_append) X(slist_free_all)
/* clang-format on */

struct libcurl {
#define MEMBER(name) __typeof__(curl_##name) *(name);
    LIBCURL_CALLS(MEMBER)
#undef MEMBER
};

/* False if the library is missing or too old. */
bool libcurl_load(struct libcurl *ret);

#endif
