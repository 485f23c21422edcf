// SPDX-License-Identifier: Apache-2.0
/* The end of `avocado owner bootstrap`: from a CAS that serves to a URL that works. */
#include "cli/owner/owner_home.h"

#include "admin/gateways.h"
#include "admin/redis_ca.h"
#include "admin/refusal.h"
#include "admin/verify_files.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static bool has_gateways(const struct owner_home *g)
{
    return g->policy->role[CAS_ROLE_GATEWAY].given;
}

/* The password is stored before the CAS gets its hash, so that an interruption cannot lose it. */
enum err first_user_add(struct first_user *u, const struct owner_home *g,
                        const struct cas_link *cas, struct explain *why)
{
    char path[OWNER_PATH_MAX];
    const bool is_stored = access(owner_home_path(g->dir, GATEWAYS_PASSWORD, path), F_OK) == 0;

    if (u->is_prepared || !has_gateways(g) || !g->policy->gateway.certificates_optional) {
        return OK;
    }
    TRY(gateways_read_password(AT_FDCWD, is_stored ? path : NULL, u->password, why));
    if (!is_stored && !replace_file(AT_FDCWD, path, 0600, u->password, strlen(u->password))) {
        explain(why, "cannot write %s: %s", path, strerror(errno));
        return ERR_IO;
    }
    TRY(gateways_add_default_user(cas, u->password, &u->is_new, why));
    if (!is_stored && !u->is_new) { /* The user has another password. */
        (void)unlink(path);
        u->password[0] = '\0';
    }
    u->is_prepared = true;
    return OK;
}

static int64_t count_live(const json_t *list)
{
    const json_t *item;
    int64_t n = 0;
    size_t i;

    json_array_foreach(list, i, item)
    {
        n += field_flag(item, "live");
    }
    return n;
}

/* HOST:PORT for the URL. */
static const char *redis_address(const struct owner_home *g, char to[static GATEWAYS_ADDRESS_MAX])
{
    const struct gateway_users *block = &g->policy->gateway;
    const char *host = block->hosts_n > 0 ? block->hosts[0] : g->policy->cluster.members[0].address;

    return gateways_address(host, block->port != 0 ? block->port : GATEWAYS_PORT, to);
}

/* The owner need not reach the gateways, so only a refusal counts. A new password takes a moment to
 * arrive there, and an old one may have been rotated. */
static enum err try_password(struct first_user *u, const struct owner_home *g,
                             const struct cas_link *cas, const json_t *health, struct explain *why)
{
    const uint32_t port = g->policy->gateway.port != 0 ? g->policy->gateway.port : GATEWAYS_PORT;
    const json_t *gateway;
    size_t i;

    json_array_foreach(json_object_get(health, "gateways"), i, gateway)
    {
        char address[GATEWAYS_ADDRESS_MAX], reply[GATEWAYS_REPLY_MAX];
        const struct gateways_probe login = {
            gateways_address(field_text(gateway, "host"), port, address), cas->ca_pem, u->password,
            NULL};

        if (!field_flag(gateway, "live") || gateways_probe(&login, reply)[0] != '-') {
            continue;
        }
        if (u->is_new || strcmp(reply, "-LOADING") == 0) {
            explain(why, "waiting until the gateways know the user default");
            return ERR_UNAVAILABLE;
        }
        u->password[0] = '\0';
        break;
    }
    return OK;
}

enum err first_user_await(struct first_user *u, const struct owner_home *g,
                          const struct cas_link *cas, const json_t *health, struct explain *why)
{
    const json_t *nodes = json_object_get(health, "nodes");
    const json_t *refusal = json_array_get(json_object_get(health, "refusals"), 0);
    const int64_t serving = count_live(json_object_get(health, "gateways"));
    const int64_t expected = g->policy->gateway.port != 0 ? count_live(nodes) : has_gateways(g);
    char path[OWNER_PATH_MAX];

    if (field_number(health, "vacancies") > 0) {
        explain(why, "waiting for %lld more nodes", (long long)field_number(health, "vacancies"));
    } else if (!field_is(health, "state", "whole")) {
        explain(why, "waiting for the nodes to serve: %lld of %zu have joined",
                (long long)count_live(nodes), json_array_size(nodes));
    } else if (serving < expected) {
        explain(why, "waiting for the gateways: %lld of %lld are attested", (long long)serving,
                (long long)expected);
    } else if (!has_gateways(g)) {
        return OK;
    } else {
        if (u->password[0] != '\0' && field_is(g->settings, "platform", "machines")) {
            TRY(try_password(u, g, cas, health, why));
        }
        return redis_ca_fetch(cas, AT_FDCWD, owner_home_path(g->dir, REDIS_CA_FILE, path), why);
    }
    if (refusal != NULL) {
        (void)refusal_explain(refusal, why);
    }
    return ERR_UNAVAILABLE;
}

void first_user_describe(const struct first_user *u, const struct owner_home *g,
                         const struct cas_link *cas, json_t *result)
{
    char address[GATEWAYS_ADDRESS_MAX], url[GATEWAYS_URL_MAX], path[OWNER_PATH_MAX];
    char fingerprint[INVITE_PIN_LEN + 1];

    (void)json_object_set_new(result, "fingerprint",
                              json_string(verify_fingerprint(cas->ca_pem, fingerprint)));
    if (has_gateways(g)) {
        gateways_url(u->password, redis_address(g, address), url);
        (void)json_object_set_new(result, "url", json_string(url));
        (void)owner_home_path(g->dir, REDIS_CA_FILE, path);
        cli_json_bytes(result, "redis_ca_file", path, strlen(path));
    }
}
