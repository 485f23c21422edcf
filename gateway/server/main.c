// SPDX-License-Identifier: Apache-2.0
/* avocado-gateway: lets Redis clients use an Avocado cluster. */
#include "common/arithmetic.h"
#include "daemons/enroll/private.h"
#include "gateway/commands/commands.h"
#include "gateway/commands/server/categories.h"
#include "gateway/engine/hooks.h"
#include "gateway/resp/word.h"
#include "gateway/rings/rings.h"
#include "gateway/server/acl_poll.h"
#include "gateway/server/budget.h"
#include "gateway/server/listener.h"
#include "gateway/server/sources.h"
#include "os/address.h"
#include "os/begin.h"
#include "os/courtesy.h"
#include "os/enclave.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/options.h"
#include "os/password.h"
#include "os/quota.h"
#include "trusted/config/gateway_users.h"

#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

enum exit_code { EXIT_USAGE = 2, EXIT_UNAVAILABLE = 3, EXIT_REFUSED = 5 };

enum { DESCRIPTORS_SPARE = 1024 }; /* for the users' connections to the replicas */

static const char usage[] =
    "Usage: avocado-gateway --cluster client.yaml [--users FILE] [--listen WHERE]...\n"
    "       avocado-gateway --cas HOST:PORT --cas-ca FILE (--las PATH | --evidence KIND[:DIR])\n"
    "                       --host NAME --listen tls:ADDRESS:PORT\n"
    "\n"
    "Lets Redis clients use an Avocado cluster. It keeps no data: run as many as you like.\n"
    "With --cas it is attested, and gets its users and certificates from the cluster's policy.\n";
static const char notes[] = "Exit: 0 graceful stop, 2 usage, 3 cannot serve, 5 refused.\n";

static int fail(enum exit_code code, const char *what)
{
    return node_log_exit((int)code, what);
}

static int print_hash(void)
{
    char line[PASSWORD_MAX + 4] = "", hash[GATEWAY_HASH_LEN + 1];
    size_t n;

    if (isatty(STDIN_FILENO)) {
        n = EVP_read_pw_string(line, PASSWORD_MAX, "Password: ", 1) == 0 ? strlen(line) : 0;
    } else {
        n = fread(line, 1, sizeof(line) - 1, stdin);
        n -= n > 0 && line[n - 1] == '\n';
        n -= n > 0 && line[n - 1] == '\r';
    }
    line[n] = '\0';
    if (n == 0 || n > PASSWORD_MAX || strcspn(line, "\r\n") != n) {
        return fail(EXIT_USAGE,
                    "expected a password on standard input: one line of 1 to 511 bytes");
    }
    if (!password_hash(line, hash, sizeof(hash))) {
        return fail(EXIT_UNAVAILABLE, "libcrypt cannot compute yescrypt here");
    }
    return puts(hash) >= 0 && fflush(stdout) == 0 ? 0
                                                  : fail(EXIT_UNAVAILABLE, "cannot print the hash");
}

static int check_deny(const char *list)
{
    struct command_table table;
    struct command_mask mask;
    struct bytes unknown;

    command_table_init(&table, redis_commands.families);
    if (!denials_parse(&table, word_of(list), &mask, &unknown)) {
        (void)printf("'%.*s' is no command or category that can be denied; write a list "
                     "such as flushall,config|set,@dangerous,+info\n",
                     WORD_QUOTE(unknown));
        return EXIT_USAGE;
    }
    if (memcmp(&mask, &(struct command_mask){0}, sizeof(mask)) == 0) {
        (void)puts("this list denies nothing; to allow only some commands, begin it with @all");
        return EXIT_USAGE;
    }
    return 0;
}

/* Runs --hash-password or --check-deny. */
static int run_tool(int argc, const char *deny)
{
    if (deny != NULL) {
        return check_deny(deny);
    }
    return argc == 2 ? print_hash()
                     : fail(EXIT_USAGE, "--hash-password stands alone, and reads standard input");
}

/* NULL if the options fit together. */
static const char *misfit(const struct gateway_options *o)
{
    bool has_files = o->cluster != NULL || o->users != NULL;
    int tls_files = (o->tls_cert != NULL) + (o->tls_key != NULL);
    int proofs = (o->las != NULL) + (o->evidence != NULL);
    int cas_parts = (o->cas != NULL) + (o->cas_ca != NULL) + (o->host != NULL);

    if ((o->arena_dir != NULL) + (o->ring_file != NULL) != (o->io == GATEWAY_IO_RING ? 2 : 0)) {
        return "--io ring, --arena-dir and --ring-file need each other; 'avocado-enclave"
               " run' sets them";
    }
    if (cas_parts + proofs > 0 || o->collateral != NULL) {
        if (has_files || tls_files > 0) {
            return "an attested gateway gets users and certificates from the CAS; leave out "
                   "--cluster, --users, --tls-cert and --tls-key";
        }
        if (o->certificates_optional && enclave_runs_us()) {
            return "in an enclave the host may not waive the certificates of clients; leave out "
                   "--client-certificates";
        }
        return cas_parts == 3 && proofs == 1 ? NULL
                                             : "an attested gateway needs --cas, --cas-ca, --host, "
                                               "and either --las or --evidence";
    }
    if (!has_files) {
        return "which cluster? Say --cluster client.yaml; see `avocado-gateway --help`";
    }
    return tls_files == (o->has_tls ? 2 : 0)
               ? NULL
               : "--listen tls:ADDRESS:PORT, --tls-cert and --tls-key need each other";
}

static const char *take_listen(void *ctx, const char *text)
{
    struct gateway_options *o = ctx;

    if (o->listen_n == GATEWAY_LISTENERS_MAX) {
        return "at most 8 listeners are possible";
    }
    o->listen[o->listen_n++] = text;
    o->has_tls = o->has_tls || listener_is_tls(text);
    return NULL;
}

static const char *take_announce(void *ctx, const char *text)
{
    struct gateway_options *o = ctx;

    return address_split(text, o->announced_host, sizeof(o->announced_host), &o->announced_port) &&
                   o->announced_port != 0 &&
                   gateways_is_good_name(word_of(o->announced_host), GATEWAY_HOST_MAX)
               ? NULL
               : "expected HOST:PORT, as clients reach this gateway";
}

static const char *take_sentinel_name(void *ctx, const char *text)
{
    ((struct gateway_options *)ctx)->sentinel_name = text;
    return gateways_is_good_name(word_of(text), GATEWAY_NAME_MAX)
               ? NULL
               : "expected 1 to 64 letters, digits or . - _ :";
}

static int read_options(int argc, char **argv, struct gateway_options *o)
{
    bool wants_hash = false;
    const char *deny = NULL, *wrong;
    const struct option_spec specs[] = {
#define FLAG_SETTING(flag, member, help, details) FLAG_OPTION(flag, &o->member, help),
#define TEXT_SETTING(flag, value, member, help, details) TEXT_OPTION(flag, value, &o->member, help),
#define CHOICE_SETTING(flag, choices, member, help, details)                                       \
    CHOICE_OPTION(flag, choices, &o->member, help),
#define NUMBER_SETTING(flag, value, member, initial, min, max, config_name, help, details)         \
    U32_OPTION(flag, value, &o->member, min, max, help),
#define PARSED_SETTING(flag, value, take, help, details) CALL_OPTION(flag, value, take, o, help),
#include "gateway/engine/settings.def"
        TEXT_OPTION("check-deny", "LIST", &deny, "check a list for `avocado client --deny`"),
        FINAL_OPTION("hash-password", &wants_hash, "read a password, and print its password_hash"),
        {0},
    };
    const struct program program = {usage, notes, specs, "avocado-gateway " AVOCADO_VERSION,
                                    .usage_code = EXIT_USAGE};
    int code = options_of_program(&program, argc, argv);

    if (code != OPTIONS_RUN) {
        return code;
    }
    if (wants_hash || deny != NULL) {
        return run_tool(argc, deny);
    }
    if (o->is_polling_off) {
        courtesy_turn_off();
    }
    o->memory_max = (size_t)o->memory_mib << 20;
    wrong = misfit(o);
    return wrong == NULL ? OPTIONS_RUN : fail(EXIT_USAGE, wrong);
}

static uint32_t connections_possible(uint32_t wanted)
{
    struct rlimit files;
    rlim_t most;

    if (getrlimit(RLIMIT_NOFILE, &files) != 0) {
        return wanted;
    }
    most = files.rlim_cur -
           (files.rlim_cur / 4 < DESCRIPTORS_SPARE ? files.rlim_cur / 4 : DESCRIPTORS_SPARE);
    return most < wanted ? (uint32_t)most : wanted;
}

/* GW-56. The least number comes out of the spare descriptors. */
static uint32_t surplus_possible(const struct gateway_options *o)
{
    enum { SURPLUS_SHARE = 8, SURPLUS_MIN = 16 };
    const uint32_t wanted = o->connections_max + o->connections_max / SURPLUS_SHARE;
    const uint32_t all = o->io == GATEWAY_IO_SOCKETS ? connections_possible(wanted) : wanted;

    return SURPLUS_MIN + all - o->connections_max;
}

/* The other half of the cores is for the node that usually shares the machine. With fewer than
 * four, handing requests over would cost more than it gains. */
static uint32_t default_threads(void)
{
    enum { CORES_MIN = 4 };
    const uint32_t cores = quota_usable_cores();

    return cores < CORES_MIN ? 1 : (uint32_t)lesser(cores / 2, GATEWAY_THREADS_MAX);
}

/* Each thread needs a lane. */
static enum err take_rings(struct gateway_options *o, struct handover *ret, struct explain *why)
{
    char text[HANDOVER_WHY];

    if (handover_take_file(o->arena_dir, o->ring_file, ret, text) != OK) {
        explain(why, "cannot use the rings of avocado-hostd: %s", text);
        return ERR_UNAVAILABLE;
    }
    if (o->threads > ret->shards) {
        node_log("warning", "--threads is lowered to %u; for more, give avocado-hostd --shards %u",
                 ret->shards, o->threads);
    }
    o->threads = (uint32_t)lesser(o->threads == 0 ? GATEWAY_THREADS_MAX : o->threads, ret->shards);
    return OK;
}

static enum err run(struct gateway *g, const struct handover *rings, struct explain *why)
{
    if (g->options.proxy_from != NULL && !networks_parse(g->options.proxy_from, &g->proxies)) {
        explain(why, "--proxy-from %s: expected " NETWORKS_SYNTAX, g->options.proxy_from);
        return ERR_USAGE;
    }
    if (g->options.io == GATEWAY_IO_RING && (g->rings = rings_open(rings, g->base)) == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    for (size_t i = 0; i < g->options.listen_n; i++) {
        TRY(listener_open(g, g->options.listen[i], why));
    }
    TRY(listeners_name_gateway(g, why));
    TRY(g->options.cas != NULL ? attested_start(g, why) : files_start(g, why));
    TRY(g->options.cas != NULL ? OK : acl_poll_start(g, why));
    node_log("info", "avocado-gateway %s, for up to %u connections", AVOCADO_VERSION,
             g->options.connections_max);
    private_warn();
    return gateway_run(g, why);
}

int main(int argc, char **argv)
{
    struct gateway_options options = gateway_defaults;
    int code = read_options(argc, argv, &options);
    struct explain why = {0};
    struct handover rings = handover_none();
    struct gateway *g;
    enum err err;

    if (code != OPTIONS_RUN) {
        return code;
    }
    if (options.listen_n == 0) {
        options.listen[options.listen_n++] = "127.0.0.1:6379";
    }
    daemon_begin();
    log_queue_start();
    if (options.io == GATEWAY_IO_SOCKETS) {
        options.connections_max = connections_possible(options.connections_max);
        options.threads = options.threads == 0 ? default_threads() : options.threads;
    } else if (take_rings(&options, &rings, &why) != OK) {
        return fail(EXIT_UNAVAILABLE, why.text);
    }
    if (budget_fit(&options, &why) != OK) {
        return fail(EXIT_UNAVAILABLE, why.text);
    }
    options.surplus_max = surplus_possible(&options);
    g = private_start() ? gateway_new(&options) : NULL;
    if (g == NULL) {
        return fail(EXIT_UNAVAILABLE, "out of memory");
    }
    err = run(g, &rings, &why);
    gateway_free(g);
    if (err == ERR_POLICY || err == ERR_AUTH) {
        return fail(EXIT_REFUSED, why.text);
    }
    return err == OK ? 0 : fail(err == ERR_UNAVAILABLE ? EXIT_UNAVAILABLE : EXIT_USAGE, why.text);
}
