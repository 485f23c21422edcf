// SPDX-License-Identifier: Apache-2.0
/*
 * Who may use the gateway of `avocado up`. By default only our own Unix user does, on loopback. At
 * any other address clients need a password, unless --redis-no-password is given at this start.
 */
#include "admin/supervisor/local/up_gateway.h"

#include "admin/cli.h"
#include "admin/supervisor/enclave.h"
#include "os/address.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/config/gateway_users.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static const char users_text[] =
    "# Who may use this cluster's Redis port; see avocado-gateway(8). Changes apply at once.\n"
    "users:\n"
    "  - user: default\n"
    "    client: client.yaml\n"
    "    uid: own              # the Unix user who started the cluster needs no password\n"
    "    transactions: atomic  # or one-by-one: MULTI, MSET, MGET, DEL of any size, not atomic\n";

static const char hash_key[] = "    password_hash: ";

/* Containers of CI services often take no arguments. An empty variable counts as unset. */
static const char *or_variable(const char *option, const char *name)
{
    const char *value = getenv(name);

    return option != NULL ? option : value != NULL && value[0] != '\0' ? value : NULL;
}

enum err up_access_check(struct up_gateway *g, struct explain *why)
{
    const char *password = or_variable(NULL, "AVOCADO_REDIS_PASSWORD");
    const char *is_open =
        or_variable(g->has_no_password ? "yes" : NULL, "AVOCADO_REDIS_NO_PASSWORD");

    g->bind = or_variable(g->bind, "AVOCADO_REDIS_BIND");
    g->password_file = or_variable(g->password_file, "AVOCADO_REDIS_PASSWORD_FILE");
    g->has_no_password = is_open != NULL && strcmp(is_open, "yes") == 0;
    if (g->bind != NULL && !address_parse(g->bind, 0, &(struct address){0})) {
        explain(why, "--redis-bind %.80s: must be an IP address; --redis takes the port", g->bind);
    } else if (is_open != NULL && !g->has_no_password && strcmp(is_open, "no") != 0) {
        explain(why, "AVOCADO_REDIS_NO_PASSWORD must be yes or no");
    } else if ((password != NULL) + (g->password_file != NULL) + g->has_no_password > 1) {
        explain(why, "give only one of AVOCADO_REDIS_PASSWORD, --redis-password-file and "
                     "--redis-no-password, or of their variables");
    } else if (password != NULL &&
               snprintf(g->password, sizeof(g->password), "%s", password) > PASSWORD_MAX) {
        explain(why, "AVOCADO_REDIS_PASSWORD has more than %d bytes", PASSWORD_MAX);
    } else {
        (void)unsetenv("AVOCADO_REDIS_PASSWORD"); /* The daemons would inherit it. */
        return g->password_file == NULL
                   ? OK
                   : gateways_read_password(AT_FDCWD, g->password_file, g->password, why);
    }
    return ERR_USAGE;
}

bool up_access_is_given(const struct up_gateway *g)
{
    return g->bind != NULL || g->has_no_password ||
           (g->password[0] != '\0' && !g->is_password_drawn);
}

/* Whether the file of users is absent, or as we have written it. */
static bool is_unedited(int dir)
{
    char text[sizeof(users_text) + sizeof(hash_key) + GATEWAY_HASH_LEN + 8] = "";
    const char *rest = text + strlen(users_text);

    if (faccessat(dir, UP_GATEWAY_USERS, F_OK, 0) != 0) {
        return true;
    }
    (void)slurp_into(dir, UP_GATEWAY_USERS, text, sizeof(text));
    return strncmp(text, users_text, strlen(users_text)) == 0 &&
           (rest[0] == '\0' || (strncmp(rest, hash_key, strlen(hash_key)) == 0 &&
                                strcspn(rest, "\n") + 1 == strlen(rest)));
}

/* A drawn password is kept for later starts. */
static bool draw_password(struct up_gateway *g, int dir)
{
    struct explain unused;

    g->is_password_drawn = true;
    return gateways_read_password(dir, GATEWAYS_PASSWORD, g->password, &unused) == OK ||
           (gateways_read_password(dir, NULL, g->password, &unused) == OK &&
            replace_file(dir, GATEWAYS_PASSWORD, 0600, g->password, strlen(g->password)));
}

bool up_access_write_users(struct up_gateway *g, int dir)
{
    char text[sizeof(users_text) + sizeof(hash_key) + GATEWAY_HASH_LEN + 8] = "",
                                                                         hash[GATEWAY_HASH_LEN + 1];
    /* An enclave cannot ask the kernel which Unix user has connected. */
    const bool needs_password = !g->has_no_password && (g->bind != NULL || enclave_is_chosen(dir));
    const bool is_given = g->password[0] != '\0';
    bool good;

    if (!is_unedited(dir)) {
        explain(&g->note, "%s",
                is_given ? UP_GATEWAY_USERS
                    " was edited, so set the password there, or remove that file"
                         : "");
        return !is_given;
    }
    (void)slurp_into(dir, UP_GATEWAY_USERS, text, sizeof(text));
    if (is_given) {
        (void)unlinkat(dir, GATEWAYS_PASSWORD, 0);
    } else if (strstr(text, hash_key) != NULL && faccessat(dir, GATEWAYS_PASSWORD, F_OK, 0) != 0) {
        return true; /* A password that the user has chosen stays. */
    }
    if (is_given || needs_password) {
        good = (is_given || draw_password(g, dir)) &&
               password_hash(g->password, hash, sizeof(hash)) &&
               snprintf(text, sizeof(text), "%s%s\"%s\"\n", users_text, hash_key, hash) > 0 &&
               replace_file(dir, UP_GATEWAY_USERS, 0600, text, strlen(text));
    } else {
        good = text[0] != '\0' ||
               replace_file(dir, UP_GATEWAY_USERS, 0600, users_text, strlen(users_text));
    }
    if (!good) {
        explain(&g->note, UP_GATEWAY_USERS " cannot be written: %s", strerror(errno));
    }
    return good;
}

const char *up_access_listen(const struct up_gateway *g, uint16_t port,
                             char to[static GATEWAYS_ADDRESS_MAX])
{
    char address[GATEWAYS_ADDRESS_MAX];

    (void)snprintf(to, GATEWAYS_ADDRESS_MAX, "%s%.100s",
                   g->has_no_password      ? "open:"
                   : up_access_is_given(g) ? "plain:"
                                           : "",
                   gateways_address(g->bind != NULL ? g->bind : "127.0.0.1", port, address));
    return to;
}

void up_access_print(const struct up_gateway *g)
{
    const char *host = g->bind == NULL || strcmp(g->bind, "0.0.0.0") == 0 ? "127.0.0.1"
                       : strcmp(g->bind, "::") == 0                       ? "::1"
                                                                          : g->bind;
    char address[GATEWAYS_ADDRESS_MAX];

    (void)gateways_address(host, g->port, address);
    if (g->has_no_password) {
        cli_print("Redis clients, without TLS and WITHOUT A PASSWORD: redis://%s\n", address);
    } else {
        cli_print("Redis clients, without TLS: redis://default:%s@%s\n",
                  g->is_password_drawn ? g->password : "PASSWORD", address);
    }
}
