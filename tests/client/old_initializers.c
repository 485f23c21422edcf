// SPDX-License-Identifier: Apache-2.0
/* Initializers as programs for each release could write them. This file is only compiled. */
#include "client/avocado.h"

/* Before the reserved words of each struct became a union: until 0.1, 0.2 and 0.5. */
struct avo_options options_0_1 = {1000, 1000, 16, 0, {0}};
struct avo_result result_0_2 = {0, AVO_GET, AVO_OK, NULL, 0, {0, 0, 0}, 0, {0}};
struct avo_login_options login_0_5 = {"cas:7000", "invite", NULL, NULL, NULL, 1000, {0}};
struct avo_login_options all_words_0_5 = {
    "cas:7000", "invite", NULL, NULL, NULL, 1000, {0, 0, 0, 0, 0, 0, 0, 0, 0}};

/* And since. */
struct avo_options options_0_6 = {1000, 1000, 16, 0, {{0}}};
struct avo_login_options login_0_6 = {"cas:7000", "invite", NULL, NULL, NULL, 1000, {{0}}};
struct avo_login_options named_0_6 = {.cas = "cas:7000", .client_only = 1};
struct avo_login_options reserved_0_6 = {.cas = "cas:7000", .reserved = {0}};
