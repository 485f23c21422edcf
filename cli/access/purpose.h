// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ACCESS_PURPOSE_H
#define CLI_ACCESS_PURPOSE_H

/* Tells the user when a certificate is valid for TLS servers although they may expect otherwise. */

#include "client/login/login.h"

/* Call it after a certificate was ordered with --client-only, which an older cluster ignores. */
void purpose_warn_if_ignored(const char *client_yaml);

/* Says why status will count this certificate, and how to end that. It prints nothing for one that
 * is client-only or the owner's. */
void purpose_print_advice(const char *name, const char *client_yaml);

/* login_run, with that warning. It also says when a login ceases to be client-only. */
enum err purpose_log_in(struct login *l, struct explain *why);

#endif
