// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ACCESS_PURPOSE_H
#define CLI_ACCESS_PURPOSE_H

/* Tells the user when a certificate is valid for TLS servers although they may expect otherwise. */

#include "client/login/login.h"

#define PURPOSE_OLD_LIBRARY_HELP                                                                   \
    "get a certificate for a library before 0.5, which a TLS server could use too"

/* Call it after a certificate was ordered with --client-only, which an older cluster ignores. */
void purpose_warn_if_ignored(const char *client_yaml);

enum renew_purpose purpose_of_options(bool client_only, bool for_old_library);

/* login_run, with that warning. */
enum err purpose_log_in(struct login *l, struct explain *why);

#endif
