// SPDX-License-Identifier: Apache-2.0
#include "gateway/server/peer_certificate.h"

#include "gateway/commands/server/access_log.h"
#include "gateway/commands/server/audit.h"
#include "gateway/resp/word.h"
#include "gateway/server/account.h"
#include "gateway/server/directory.h"

/* GW-30: replicas check only the account's own certificate. So until the CAS has sent its list,
 * nobody would notice that a rotation has revoked an older certificate of the same client. */
static bool may_be_rotated(const struct peer_certificate *p, const struct gateway *g,
                           const struct user *user)
{
    const struct account *a =
        (const void *)((const char *)user - offsetof(struct account, driver.user));

    return g->directory == NULL && g->engine.lacks_users &&
           p->acl_version < a->identity.acl_version;
}

void peer_certificate_vouch(struct peer_certificate *p, struct gateway *g, struct session *s)
{
    X509 *cert = p->x509;
    struct identity_dates dates;
    struct identity_name name;
    struct access rules;
    struct account *a;

    if (cert == NULL || identity_name_of(cert, &name) != OK || !identity_dates_of(cert, &dates)) {
        return;
    }
    /* No client may act as the gateway's own account, whatever its certificate says. And a gateway
 * that replicas refuse must not reach them through this one (ACL-16). */
    if (strcmp(name.client, IDENTITY_GATEWAY_CLIENT) == 0 || name.gateway_version != 0) {
        return;
    }
    p->until_s = dates.until_s;
    p->acl_version = name.acl_version;
    p->awaits_users = g->engine.lacks_users;
    p->directory_changes = g->directory_changes;
    if (directory_judge(g, &name, &rules) == NULL) {
        a = account_by_certificate(g, &name);
        a = a != NULL ? a : directory_account_of(g, &name);
        if (a != NULL && !may_be_rotated(p, g, &a->driver.user)) {
            session_vouch(s, &a->driver.user, &rules);
            access_log_login(s, word_of(a->driver.user.name), "certificate", true);
        }
    } else {
        audit_note_handshake(s, name.client, true);
    }
}

bool peer_certificate_is_revoked(struct peer_certificate *p, struct gateway *g, struct session *s)
{
    struct identity_name name;

    if (p->x509 == NULL || s->peer_user == NULL) {
        return false;
    }
    if (p->directory_changes == g->directory_changes) {
        return may_be_rotated(p, g, s->peer_user);
    }
    if (identity_name_of(p->x509, &name) != OK ||
        directory_judge(g, &name, &s->peer_access) != NULL) {
        return true;
    }
    p->directory_changes = g->directory_changes;
    return false;
}
