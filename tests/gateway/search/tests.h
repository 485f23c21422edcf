// SPDX-License-Identifier: Apache-2.0
#ifndef TESTS_GATEWAY_SEARCH_TESTS_H
#define TESTS_GATEWAY_SEARCH_TESTS_H

#include "fuzz/fakes/search_rig.h"
#include "gateway/resp/word.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

/* Returns how many have failed. */
int run_property_tests(void);

#endif
