// SPDX-License-Identifier: Apache-2.0
/* avocado-gateway: lets Redis clients use an Avocado cluster. */
#include "daemons/enroll/private.h"
#include "gateway/server/listener.h"
#include "gateway/server/passwords.h"
#include "gateway/server/sources.h"
#include "os/begin.h"
#include "os/log.h"

#include <getopt.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

enum exit_code { GO_ON = -1, EXIT_USAGE = 2, EXIT_UNAVAILABLE = 3, EXIT_REFUSED = 5 };

enum { DESCRIPTORS_SPARE = 1024 }; /* for the users' connections to the replicas */

static const char help[] =
    "Usage: avocado-gateway --cluster client.yaml [--users FILE] [--listen WHERE]...\n"
    "       avocado-gateway --cas HOST:PORT --cas-ca FILE (--las PATH | --evidence KIND[:DIR])\n"
    "                       --host NAME --listen tls:ADDRESS:PORT\n"
    "\n"
    "Lets Redis clients use an Avocado cluster. It keeps no data: run as many as you like.\n"
    "\n"
    "  --listen WHERE        127.0.0.1:6379 (the default), unix:PATH or tls:ADDRESS:PORT\n"
    "  --cluster FILE        serve as this client, to your own Unix user and to its certificate\n"
    "  --users FILE          users, with their clients and passwords; read again when it changes\n"
    "  --tls-cert FILE, --tls-key FILE\n"
    "                        what tls: shows to clients; read again when they change\n"
    "  --client-certificates required|optional\n"
    "                        with optional, a password is enough at tls: (default required)\n"
    "  --connections N       at most so many (default 16384)\n"
    "  --memory MIB          for requests and unread replies (default 1024)\n"
    "  --address-file FILE   write there where it listens, once it does; useful with port 0\n"
    "  --hash-password       read a password, and print its password_hash\n"
    "  --help, --version\n"
    "\n"
    "An attested gateway gets its users and certificates from the cluster's policy:\n"
    "  --cas HOST:PORT       the CAS\n"
    "  --cas-ca FILE         certificate of the cluster's CA\n"
    "  --las PATH            socket of this machine's LAS, or\n"
    "  --evidence KIND[:DIR] sgx, snp, tdx, software:DIR; with --collateral DIR to send along\n"
    "  --host NAME           the name or address by which clients know it\n"
    "\n"
    "Exit: 0 stopped in order, 2 usage, 3 cannot serve, 5 refused.\n";

static const struct option longs[] = {
    {"listen", required_argument, NULL, 'l'},
    {"cluster", required_argument, NULL, 'c'},
    {"users", required_argument, NULL, 'u'},
    {"tls-cert", required_argument, NULL, 't'},
    {"tls-key", required_argument, NULL, 'k'},
    {"client-certificates", required_argument, NULL, 'r'},
    {"connections", required_argument, NULL, 'n'},
    {"memory", required_argument, NULL, 'm'},
    {"address-file", required_argument, NULL, 'a'},
    {"cas", required_argument, NULL, 'C'},
    {"cas-ca", required_argument, NULL, 'A'},
    {"las", required_argument, NULL, 'L'},
    {"evidence", required_argument, NULL, 'E'},
    {"collateral", required_argument, NULL, 'O'},
    {"host", required_argument, NULL, 'H'},
    {"hash-password", no_argument, NULL, 'p'},
    {"help", no_argument, NULL, 'h'},
    {"version", no_argument, NULL, 'V'},
    {NULL, 0, NULL, 0},
};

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
    if (!password_hash(line, hash)) {
        return fail(EXIT_UNAVAILABLE, "libcrypt cannot compute yescrypt here");
    }
    return puts(hash) >= 0 && fflush(stdout) == 0 ? 0
                                                  : fail(EXIT_UNAVAILABLE, "cannot print the hash");
}

/* 0 unless it is a number from 1 to a million. */
static uint32_t read_count(const char *text)
{
    char *end;
    unsigned long value = strtoul(text, &end, 10);

    return *end == '\0' && value <= 1000000 ? (uint32_t)value : 0;
}

/* NULL if the options fit together. */
static const char *misfit(const struct gateway_options *o)
{
    bool has_files = o->cluster != NULL || o->users != NULL;
    int tls_files = (o->tls_cert != NULL) + (o->tls_key != NULL);
    int proofs = (o->las != NULL) + (o->evidence != NULL);
    int cas_parts = (o->cas != NULL) + (o->cas_ca != NULL) + (o->host != NULL);

    if (o->connections_max == 0 || o->memory_max == 0) {
        return "--connections and --memory take a number from 1 to 1000000";
    }
    if (cas_parts + proofs > 0 || o->collateral != NULL) {
        if (has_files || tls_files > 0) {
            return "an attested gateway gets users and certificates from the CAS; leave out "
                   "--cluster, --users, --tls-cert and --tls-key";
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

static int read_options(int argc, char **argv, struct gateway_options *o)
{
    const char *certificates = "required", *connections = "16384", *memory = "1024", *wrong;
    const char **texts[128] = {['c'] = &o->cluster, ['u'] = &o->users,       ['t'] = &o->tls_cert,
                               ['k'] = &o->tls_key, ['r'] = &certificates,   ['n'] = &connections,
                               ['m'] = &memory,     ['C'] = &o->cas,         ['A'] = &o->cas_ca,
                               ['L'] = &o->las,     ['E'] = &o->evidence,    ['O'] = &o->collateral,
                               ['H'] = &o->host,    ['a'] = &o->address_file};
    int c;

    while ((c = getopt_long(argc, argv, "", longs, NULL)) != -1) {
        if (c == 'h' || c == 'V') {
            (void)fputs(c == 'h' ? help : "avocado-gateway " AVOCADO_VERSION "\n", stdout);
            return 0;
        }
        if (c == 'p') {
            return argc == 2
                       ? print_hash()
                       : fail(EXIT_USAGE, "--hash-password stands alone, and reads standard input");
        }
        if (c == 'l' && o->listen_n < GATEWAY_LISTENERS_MAX) {
            o->listen[o->listen_n++] = optarg;
            o->has_tls = o->has_tls || listener_is_tls(optarg);
        } else if (texts[c & 127] != NULL) {
            *texts[c & 127] = optarg;
        } else {
            return fail(EXIT_USAGE, c == 'l' ? "--listen may be given 8 times"
                                             : "see `avocado-gateway --help`");
        }
    }
    if (o->listen_n == 0) {
        o->listen[o->listen_n++] = "127.0.0.1:6379";
    }
    o->connections_max = read_count(connections);
    o->memory_max = (size_t)read_count(memory) << 20;
    o->certificates_optional = strcmp(certificates, "optional") == 0;
    if (!o->certificates_optional && strcmp(certificates, "required") != 0) {
        return fail(EXIT_USAGE, "--client-certificates is required or optional");
    }
    wrong = optind != argc ? "it takes options only; see `avocado-gateway --help`" : misfit(o);
    return wrong == NULL ? GO_ON : fail(EXIT_USAGE, wrong);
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

static enum err run(struct gateway *g, struct explain *why)
{
    for (size_t i = 0; i < g->options.listen_n; i++) {
        TRY(listener_open(g, g->options.listen[i], why));
    }
    TRY(g->options.cas != NULL ? attested_start(g, why) : files_start(g, why));
    node_log("info", "avocado-gateway %s, for up to %u connections", AVOCADO_VERSION,
             g->options.connections_max);
    private_warn();
    return gateway_run(g, why);
}

int main(int argc, char **argv)
{
    struct gateway_options options = {0};
    int code = read_options(argc, argv, &options);
    struct explain why = {0};
    struct gateway *g;
    enum err err;

    if (code != GO_ON) {
        return code;
    }
    daemon_begin();
    options.connections_max = connections_possible(options.connections_max);
    g = private_start() ? gateway_new(&options) : NULL;
    if (g == NULL) {
        return fail(EXIT_UNAVAILABLE, "out of memory");
    }
    err = run(g, &why);
    gateway_free(g);
    if (err == ERR_POLICY || err == ERR_AUTH) {
        return fail(EXIT_REFUSED, why.text);
    }
    return err == OK ? 0 : fail(err == ERR_UNAVAILABLE ? EXIT_UNAVAILABLE : EXIT_USAGE, why.text);
}
