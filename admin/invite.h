// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_INVITE_H
#define ADMIN_INVITE_H

/* Invites on the command line. CAS-60 */

#include "admin/cas_link.h"
#include "client/login/invite.h"
#include "os/options.h"

enum { INVITE_USES = 100, INVITE_VALID_S = 86400 };

/* The option --invite. It copies an invite out of the arguments and overwrites it there, because
 * every user of the machine can read those for as long as the process runs. */
#define INVITE_OPTION(to, help)                                                                    \
    CALL_OPTION("invite", "FILE", invite_take, (const char **){to}, help)
const char *invite_take(void *to, const char *word);

/* `word` is the text, a file with it, or "-" for standard input. USAGE */
enum err invite_read(const char *word, struct invite *ret, struct explain *why);
/* Turns "ca" and "secret" in an answer of the CAS into the text, as "invite". */
void invite_compose(json_t *answer);
/* Orders one; takes `order` over. *ret is the CAS's description, with the text as "invite". */
enum err invite_make(const struct cas_link *owner, json_t *order, json_t **ret,
                     struct explain *why);

#endif
