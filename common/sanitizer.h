// SPDX-License-Identifier: Apache-2.0
#ifndef COMMON_SANITIZER_H
#define COMMON_SANITIZER_H

/* HAS_ASAN is 1 under the address sanitizer, which gcc and clang announce in different ways. */

#if defined(__SANITIZE_ADDRESS__)
#define HAS_ASAN 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define HAS_ASAN 1
#endif
#endif
#ifndef HAS_ASAN
#define HAS_ASAN 0
#endif

#endif
