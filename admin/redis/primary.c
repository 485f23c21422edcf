// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/primary.h"

#include "os/address.h"
#include "os/clock.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

constexpr int REDIS_PORT = 6379;
constexpr int CONNECT_MS = 5000;
constexpr int WAIT_MS = 100;

/* ---- the address ---- */

static bool is_address(const char *host)
{
    return address_parse(host, 0, &(struct address){0});
}

static bool read_host(struct primary *s, const char *text)
{
    char place[sizeof(s->name)];
    const int n = (int)strcspn(text, "/");
    const char *colon = memrchr(text, ':', (size_t)n);
    const bool has_port = colon != NULL && strchr(colon, ']') == NULL;

    if ((size_t)n + sizeof(":6379") > sizeof(place) || strlen(text + n) > 1) {
        return false;
    }
    (void)snprintf(place, sizeof(place), "%.*s", n, text);
    if (!has_port) {
        (void)snprintf(place + n, sizeof(place) - (size_t)n, ":%d", REDIS_PORT);
    }
    memcpy(s->name, place, sizeof(place));
    return address_split(place, s->address.host, sizeof(s->address.host), &s->address.port);
}

/* A Redis Cluster often announces addresses, while all its nodes have a certificate for the name
 * that the user gave. Whoever has that certificate could have announced anything anyway. */
static int accept_given_host(int is_valid, X509_STORE_CTX *store)
{
    const SSL *tls = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    const struct primary *s = SSL_get_app_data(tls);
    const int error = X509_STORE_CTX_get_error(store);
    X509 *certificate = X509_STORE_CTX_get0_cert(store);

    if (is_valid != 0 ||
        (error != X509_V_ERR_IP_ADDRESS_MISMATCH && error != X509_V_ERR_HOSTNAME_MISMATCH)) {
        return is_valid;
    }
    if (is_address(s->given_host) ? X509_check_ip_asc(certificate, s->given_host, 0) != 1
                                  : X509_check_host(certificate, s->given_host, 0, 0, NULL) != 1) {
        return 0;
    }
    X509_STORE_CTX_set_error(store, X509_V_OK);
    return 1;
}

static bool set_up_tls(struct primary *s)
{
    const struct redis_options *o = s->options;

    s->tls = SSL_CTX_new(TLS_client_method());
    if (s->tls == NULL || SSL_CTX_set_min_proto_version(s->tls, TLS1_2_VERSION) != 1 ||
        (o->tls_ca == NULL ? SSL_CTX_set_default_verify_paths(s->tls)
                           : SSL_CTX_load_verify_file(s->tls, o->tls_ca)) != 1) {
        return outcome_fail(s->outcome, AVO_USAGE, "--tls-ca: no certificates can be read from %s",
                            o->tls_ca == NULL ? "this system's store" : o->tls_ca);
    }
    SSL_CTX_set_verify(s->tls, SSL_VERIFY_PEER, accept_given_host);
    (void)SSL_CTX_set_mode(s->tls,
                           SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    if ((o->tls_cert != NULL || o->tls_key != NULL) &&
        (o->tls_cert == NULL || o->tls_key == NULL ||
         SSL_CTX_use_certificate_chain_file(s->tls, o->tls_cert) != 1 ||
         SSL_CTX_use_PrivateKey_file(s->tls, o->tls_key, SSL_FILETYPE_PEM) != 1 ||
         SSL_CTX_check_private_key(s->tls) != 1)) {
        return outcome_fail(s->outcome, AVO_USAGE,
                            "--tls-cert and --tls-key must name a certificate and its key, in PEM");
    }
    return true;
}

bool primary_init(struct primary *s, const char *url, const struct redis_options *options,
                  struct outcome *o)
{
    const bool is_tls = strncmp(url, "rediss:", strlen("rediss:")) == 0;
    const char *rest = strchr(url, '/') + 2, *at = strrchr(rest, '@');
    const size_t user_len = at == NULL ? 0 : (size_t)(at - rest);

    *s = (struct primary){.outcome = o, .options = options, .timeout_ms = PRIMARY_SILENCE_MS};
    if (memchr(rest, ':', user_len) != NULL) {
        return outcome_fail(o, AVO_USAGE,
                            "other users can see a password in a command line; leave it out of the "
                            "address, and put it in the environment as REDISCLI_AUTH");
    }
    if (user_len >= sizeof(s->user) || !read_host(s, at == NULL ? rest : at + 1)) {
        return outcome_fail(
            o, AVO_USAGE,
            "expected redis://[USER@]HOST[:PORT] or the same with rediss://, and no "
            "database: all of them are copied");
    }
    memcpy(s->user, rest, user_len);
    memcpy(s->given_host, s->address.host, sizeof(s->given_host));
    if (!is_tls &&
        (options->tls_ca != NULL || options->tls_cert != NULL || options->tls_key != NULL)) {
        return outcome_fail(o, AVO_USAGE, "redis:// has no TLS; say rediss://");
    }
    return !is_tls || set_up_tls(s);
}

void primary_init_like(struct primary *s, const struct primary *model,
                       const struct server_address *address)
{
    *s = (struct primary){.outcome = model->outcome,
                          .options = model->options,
                          .address = *address,
                          .timeout_ms = PRIMARY_SILENCE_MS,
                          .tls = model->tls,
                          .meanwhile = model->meanwhile,
                          .arg = model->arg};
    if (s->tls != NULL) {
        (void)SSL_CTX_up_ref(s->tls);
    }
    memcpy(s->user, model->user, sizeof(s->user));
    memcpy(s->given_host, model->given_host, sizeof(s->given_host));
    (void)snprintf(s->name, sizeof(s->name),
                   strchr(address->host, ':') != NULL ? "[%s]:%u" : "%s:%u", address->host,
                   address->port);
}

/* ---- connections ---- */

/* -1: see errno. */
static int connect_to(const struct address *a, int timeout_ms)
{
    struct pollfd p = {socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0),
                       POLLOUT, 0};
    int error = ETIMEDOUT;

    if (p.fd < 0) {
        return -1;
    }
    if (connect(p.fd, &a->any, a->len) != 0 && errno != EINPROGRESS) {
        error = errno;
    } else if (poll(&p, 1, timeout_ms < CONNECT_MS ? timeout_ms : CONNECT_MS) == 1) {
        (void)getsockopt(p.fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)});
    }
    if (error != 0) {
        (void)close(p.fd);
        errno = error;
        return -1;
    }
    (void)setsockopt(p.fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return p.fd;
}

static bool begin_tls(struct primary *s, struct link *l)
{
    char *name = is_address(s->address.host) ? s->given_host : s->address.host;

    l->tls = SSL_new(s->tls);
    if (l->tls == NULL || SSL_set_fd(l->tls, l->fd) != 1 || SSL_set_app_data(l->tls, s) != 1 ||
        (!is_address(name) && SSL_set_tlsext_host_name(l->tls, name) != 1)) {
        return false;
    }
    SSL_set_connect_state(l->tls);
    if (is_address(s->address.host)) {
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(l->tls), s->address.host) == 1;
    }
    return SSL_set1_host(l->tls, s->address.host) == 1;
}

bool primary_receive(struct primary *s, struct link *l)
{
    const uint64_t until_ms = clock_now_ms() + (uint64_t)s->timeout_ms;

    for (bool has_moved = false; !has_moved && l->broken == NULL;) {
        s->meanwhile(s->arg);
        has_moved = link_move(l);
        if (!outcome_is_good(s->outcome)) {
            l->broken = "the import has failed";
        } else if (!has_moved && clock_now_ms() > until_ms) {
            l->broken = "it does not answer";
        } else if (!has_moved && l->broken == NULL) {
            link_wait(l, WAIT_MS);
        }
    }
    return l->broken == NULL;
}

static void note_refusal(const struct primary *s, struct bytes command, struct bytes error,
                         struct outcome *why)
{
    const bool lacks_right = word_has_prefix(error, word_of("NOAUTH")) ||
                             word_is(command, "auth") || word_has_prefix(error, word_of("NOPERM"));

    (void)outcome_fail(
        why, lacks_right ? AVO_REFUSED : AVO_UNAVAILABLE, "%s refuses %s: %s%s", s->name,
        excerpt_of(command, 16).text, excerpt_of(error, 160).text,
        lacks_right ? "; put the password in REDISCLI_AUTH, of a user who may run INFO, CLUSTER "
                      "NODES, and PSYNC and REPLCONF or else SCAN, PTTL, DUMP and SELECT"
                    : "");
}

static void drop_reply(struct link *l)
{
    buffer_drop(&l->in, l->handed_out);
    l->handed_out = 0;
}

static struct reader await_reply(struct primary *s, struct link *l, struct bytes command,
                                 struct outcome *why)
{
    struct bytes reply, error;

    drop_reply(l);
    for (link_drop_newlines(l); (reply = link_reply(l, &error)).n == 0; link_drop_newlines(l)) {
        if (buffer_length(&l->in) > 0 && strchr("+-:$*", l->in.p[l->in.start]) == NULL) {
            l->broken = "it does not answer as Redis does";
        }
        if (!primary_receive(s, l)) {
            (void)outcome_fail(why, AVO_UNAVAILABLE, "%s: %s", s->name, l->broken);
            return (struct reader){.failed = true};
        }
    }
    l->handed_out = reply.n;
    if (error.n > 0) {
        note_refusal(s, command, error, why);
    }
    return (struct reader){reply, error.n > 0};
}

struct reader primary_reply(struct primary *s, const char *command, struct outcome *why)
{
    return await_reply(s, &s->questions, word_of(command), why);
}

bool primary_request(struct primary *s, struct link *l, struct buffer *to, struct outcome *why,
                     const struct bytes *argv, size_t argc)
{
    struct reader r;

    link_send(l, argv, argc);
    s->busy_n++;
    r = await_reply(s, l, argv[0], why);
    s->busy_n--;
    if (to != NULL && !r.failed) {
        buffer_append(to, token_next(&r).text);
        buffer_append(to, (struct bytes){(const uint8_t *)"", 1});
    }
    drop_reply(l);
    return !r.failed;
}

bool primary_log_in(struct primary *s, struct link *l, struct outcome *why)
{
    const char *password = getenv("REDISCLI_AUTH");
    struct address_list addresses;
    const char *unknown = address_resolve(s->address.host, s->address.port, &addresses);
    int fd = -1;

    link_close(l);
    for (size_t i = 0; unknown == NULL && fd < 0 && i < addresses.n; i++) {
        fd = connect_to(&addresses.at[i], s->timeout_ms);
    }
    s->refuses_connections = unknown == NULL && fd < 0 && errno == ECONNREFUSED;
    if (fd < 0) {
        return outcome_fail(why, AVO_UNAVAILABLE, "cannot connect to %s: %s", s->name,
                            unknown != NULL ? unknown : strerror(errno));
    }
    link_open(l, fd, NULL, &s->outcome->memory);
    if (s->tls != NULL && !begin_tls(s, l)) {
        return outcome_fail(why, AVO_NO_MEMORY, "TLS cannot be set up");
    }
    if (s->is_untrusted) {
        return true;
    }
    if (s->user[0] != '\0') {
        return primary_request(
            s, l, NULL, why,
            WORDS(word_of("AUTH"), word_of(s->user), word_of(password == NULL ? "" : password)));
    }
    return password == NULL || password[0] == '\0' ||
           primary_request(s, l, NULL, why, WORDS(word_of("AUTH"), word_of(password)));
}

/* The server may have closed a connection that was idle. */
static bool open_questions(struct primary *s, struct outcome *why)
{
    const bool was_open = s->questions.in.memory != NULL;

    return (was_open && !link_move(&s->questions) && s->questions.broken == NULL) ||
           primary_log_in(s, &s->questions, why);
}

const char *primary_ask(struct primary *s, struct buffer *room, const struct bytes *argv,
                        size_t argc)
{
    return open_questions(s, s->outcome) &&
                   primary_request(s, &s->questions, room, s->outcome, argv, argc) &&
                   outcome_is_good(s->outcome)
               ? (const char *)room->p
               : "";
}

/* A server that is followed is asked each second, so it is asked for no more than is needed. Redis
 * 6 takes only one section. */
static bool request_info(struct primary *s, struct buffer *to, struct outcome *why)
{
    if (!s->is_followed) {
        return primary_request(s, &s->questions, to, why, WORDS(word_of("INFO")));
    }
    if (s->info.major_version < 7) {
        return primary_request(s, &s->questions, to, why, WORDS(word_of("INFO"), word_of("all")));
    }
    return primary_request(s, &s->questions, to, why,
                           WORDS(word_of("INFO"), word_of("server"), word_of("persistence"),
                                 word_of("replication"), word_of("commandstats"),
                                 word_of("keyspace")));
}

bool primary_read_info(struct primary *s, struct outcome *why)
{
    struct buffer text = {.memory = &s->outcome->memory};
    const bool is_open = open_questions(s, why);
    const uint64_t asked_ms = clock_now_ms();
    const int64_t before_ms = (int64_t)clock_wall_ms();

    if (!is_open || !request_info(s, &text, why)) {
        buffer_clear(&text);
        link_close(&s->questions);
        return false;
    }
    const int64_t after_ms = (int64_t)clock_wall_ms();

    buffer_clear(&s->info_text);
    s->info_text = text;
    s->asked_ms = asked_ms;
    server_info_parse(buffer_bytes(&text), after_ms, &s->info);
    s->skew_least_ms = before_ms - s->info.latest_ms;
    s->skew_most_ms = after_ms - s->info.earliest_ms;
    return true;
}

static void close_connections(struct primary *s)
{
    primary_stop_stream(s);
    link_close(&s->questions);
    buffer_clear(&s->info_text);
    free(s->lineage.peers);
    s->lineage = (struct lineage){};
    SSL_CTX_free(s->tls);
    s->tls = NULL;
}

void primary_close_upstream(struct primary *s)
{
    while (s->upstream != nullptr) {
        struct primary *next = s->upstream;

        s->upstream = next->upstream;
        close_connections(next);
        free(next);
    }
}

void primary_close(struct primary *s)
{
    primary_close_upstream(s);
    close_connections(s);
}
