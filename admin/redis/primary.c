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

enum {
    REDIS_PORT = 6379,
    CONNECT_MS = 5000,
    SILENCE_MS = 60000, /* Redis' repl-timeout */
    TICK_MS = 1000,
    WAIT_MS = 100,
    ATTEMPTS_MAX = 60,
    ANSWER_MAX = 64 << 10,
    MARK_LEN = 40,
};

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
    return address_split(place, s->host, sizeof(s->host), &s->port);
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

    *s = (struct primary){.outcome = o, .options = options};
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
    memcpy(s->given_host, s->host, sizeof(s->given_host));
    if (!is_tls &&
        (options->tls_ca != NULL || options->tls_cert != NULL || options->tls_key != NULL)) {
        return outcome_fail(o, AVO_USAGE, "redis:// has no TLS; say rediss://");
    }
    return !is_tls || set_up_tls(s);
}

void primary_init_like(struct primary *s, const struct primary *model, const char *host,
                       uint16_t port)
{
    *s = (struct primary){.outcome = model->outcome,
                          .options = model->options,
                          .port = port,
                          .tls = model->tls,
                          .meanwhile = model->meanwhile,
                          .arg = model->arg};
    if (s->tls != NULL) {
        (void)SSL_CTX_up_ref(s->tls);
    }
    memcpy(s->user, model->user, sizeof(s->user));
    memcpy(s->given_host, model->given_host, sizeof(s->given_host));
    (void)snprintf(s->host, sizeof(s->host), "%s", host);
    (void)snprintf(s->name, sizeof(s->name), strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host,
                   port);
}

/* ---- connections ---- */

/* -1: see errno. */
static int connect_to(const struct address *a)
{
    struct pollfd p = {socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0),
                       POLLOUT, 0};
    int error = ETIMEDOUT;

    if (p.fd < 0) {
        return -1;
    }
    if (connect(p.fd, &a->any, a->len) != 0 && errno != EINPROGRESS) {
        error = errno;
    } else if (poll(&p, 1, CONNECT_MS) == 1) {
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
    char *name = is_address(s->host) ? s->given_host : s->host;

    l->tls = SSL_new(s->tls);
    if (l->tls == NULL || SSL_set_fd(l->tls, l->fd) != 1 || SSL_set_app_data(l->tls, s) != 1 ||
        (!is_address(name) && SSL_set_tlsext_host_name(l->tls, name) != 1)) {
        return false;
    }
    SSL_set_connect_state(l->tls);
    if (is_address(s->host)) {
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(l->tls), s->host) == 1;
    }
    return SSL_set1_host(l->tls, s->host) == 1;
}

/* False: the link is broken, or the server has been silent for too long. */
static bool receive(struct primary *s, struct link *l)
{
    const uint64_t until_ms = clock_now_ms() + SILENCE_MS;

    for (bool has_moved = false; !has_moved && l->broken == NULL;) {
        if (!s->is_streaming) {
            s->meanwhile(s->arg);
        }
        has_moved = link_move(l);
        if (!outcome_is_good(s->outcome)) {
            l->broken = "the import has failed";
        } else if (!has_moved && clock_now_ms() > until_ms) {
            l->broken = "it has been silent for a minute";
        } else if (!has_moved && l->broken == NULL) {
            link_wait(l, WAIT_MS);
        }
    }
    return l->broken == NULL;
}

/* While it makes a snapshot, Redis sends newlines. */
static void drop_newlines(struct link *l)
{
    while (word_has_prefix(buffer_bytes(&l->in), word_of("\n"))) {
        buffer_drop(&l->in, 1);
    }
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
    for (drop_newlines(l); (reply = link_reply(l, &error)).n == 0; drop_newlines(l)) {
        if (buffer_length(&l->in) > 0 && strchr("+-:$*", l->in.p[l->in.start]) == NULL) {
            l->broken = "it does not answer as Redis does";
        }
        if (!receive(s, l)) {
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

/* Copies the text of the reply to `to`. False: see *why. */
static bool ask(struct primary *s, struct link *l, struct buffer *to, struct outcome *why,
                const struct bytes *argv, size_t argc)
{
    struct reader r;

    link_send(l, argv, argc);
    r = await_reply(s, l, argv[0], why);
    if (to != NULL && !r.failed) {
        buffer_append(to, token_next(&r).text);
        buffer_append(to, (struct bytes){(const uint8_t *)"", 1});
    }
    drop_reply(l);
    return !r.failed;
}

static bool log_in(struct primary *s, struct link *l, struct outcome *why)
{
    const char *password = getenv("REDISCLI_AUTH");
    struct address_list addresses;
    const char *unknown = address_resolve(s->host, s->port, &addresses);
    int fd = -1;

    link_close(l);
    for (size_t i = 0; unknown == NULL && fd < 0 && i < addresses.n; i++) {
        fd = connect_to(&addresses.at[i]);
    }
    if (fd < 0) {
        return outcome_fail(why, AVO_UNAVAILABLE, "cannot connect to %s: %s", s->name,
                            unknown != NULL ? unknown : strerror(errno));
    }
    link_open(l, fd, NULL, &s->outcome->memory);
    if (s->tls != NULL && !begin_tls(s, l)) {
        return outcome_fail(why, AVO_NO_MEMORY, "TLS cannot be set up");
    }
    if (s->user[0] != '\0') {
        return ask(
            s, l, NULL, why,
            WORDS(word_of("AUTH"), word_of(s->user), word_of(password == NULL ? "" : password)));
    }
    return password == NULL || password[0] == '\0' ||
           ask(s, l, NULL, why, WORDS(word_of("AUTH"), word_of(password)));
}

/* The server may have closed a connection that was idle. */
static bool open_questions(struct primary *s, struct outcome *why)
{
    const bool was_open = s->questions.in.memory != NULL;

    return (was_open && !link_move(&s->questions) && s->questions.broken == NULL) ||
           log_in(s, &s->questions, why);
}

const char *primary_ask(struct primary *s, struct buffer *room, const struct bytes *argv,
                        size_t argc)
{
    return open_questions(s, s->outcome) && ask(s, &s->questions, room, s->outcome, argv, argc) &&
                   outcome_is_good(s->outcome)
               ? (const char *)room->p
               : "";
}

static bool number_behind(const struct buffer *text, const char *label, int64_t *ret)
{
    const char *at = text->p == NULL ? NULL : strstr((const char *)text->p, label);

    at = at == NULL ? NULL : at + strlen(label);
    return at != NULL &&
           word_to_integer((struct bytes){(const uint8_t *)at, strspn(at, "0123456789")}, ret) &&
           *ret < INT64_MAX / 2;
}

static void note_counts(struct primary *s, const struct buffer *info)
{
    for (unsigned database = 0; database < KEY_SPACE_DATABASES; database++) {
        char label[32];

        (void)snprintf(label, sizeof(label), "\ndb%u:keys=", database);
        if (!number_behind(info, label, &s->keys_n[database])) {
            s->keys_n[database] = 0;
        }
    }
}

static bool ask_offset(struct primary *s, bool counts_keys, struct outcome *why)
{
    const struct bytes section = word_of(counts_keys ? "default" : "replication");
    struct buffer text = {.memory = &s->outcome->memory};
    const bool is_told =
        open_questions(s, why) &&
        ask(s, &s->questions, &text, why, WORDS(word_of("INFO"), section)) &&
        (number_behind(&text, "\nmaster_repl_offset:", &s->newest) ||
         outcome_fail(why, AVO_UNAVAILABLE, "%s tells no offset of replication", s->name));

    if (is_told && counts_keys) {
        note_counts(s, &text);
    }
    buffer_clear(&text);
    if (!is_told) {
        link_close(&s->questions);
    }
    return is_told;
}

bool primary_ask_offset(struct primary *s)
{
    struct outcome unused = {0};

    return ask_offset(s, false, &unused);
}

bool primary_ask_counts(struct primary *s)
{
    struct outcome unused = {0};

    return ask_offset(s, true, &unused);
}

/* Valkey sends a replica of unknown version no hash fields that expire. Redis refuses this option.
 */
static bool announce_version(struct primary *s)
{
    struct outcome unused = {0};

    (void)ask(s, &s->stream, NULL, &unused,
              WORDS(word_of("REPLCONF"), word_of("version"), word_of("9.1.0")));
    return true;
}

/* Sends PSYNC. If the reply begins with `expected`, notes the history and offset behind it. */
static bool synchronize(struct primary *s, const char *expected, struct outcome *why)
{
    struct buffer text = {.memory = &s->outcome->memory};
    uint8_t digits[WORD_INTEGER_MAX];
    bool is_good = log_in(s, &s->stream, why) &&
                   ask(s, &s->stream, NULL, why,
                       WORDS(word_of("REPLCONF"), word_of("capa"), word_of("eof"), word_of("capa"),
                             word_of("psync2"))) &&
                   announce_version(s) &&
                   ask(s, &s->stream, &text, why,
                       WORDS(word_of("PSYNC"), word_of(s->is_streaming ? s->history : "?"),
                             word_from_integer(s->is_streaming ? s->received + 1 : -1, digits)));

    if (is_good && word_has_prefix(buffer_bytes(&text), word_of(expected)) &&
        buffer_length(&text) > strlen(expected) + MARK_LEN) {
        memcpy(s->history, text.p + strlen(expected), MARK_LEN);
        text.p[strlen(expected) - 1] = '_';
        is_good = s->is_streaming || number_behind(&text, " ", &s->received);
    } else {
        is_good = false;
    }
    buffer_clear(&text);
    s->heard_ms = clock_now_ms();
    return is_good || outcome_fail(why, AVO_USAGE,
                                   s->is_streaming ? "%s no longer has the writes that were missed"
                                                   : "%s does not answer PSYNC as Redis does",
                                   s->name);
}

/* ---- the snapshot ---- */

/* Reads "$LENGTH", or "$EOF:MARK" for one that ends with the mark; *ret_length is then -1. */
static bool read_snapshot_head(struct primary *s, int64_t *ret_length,
                               uint8_t mark[static MARK_LEN])
{
    struct link *l = &s->stream;
    const uint8_t *end = NULL;
    struct bytes line;

    for (;;) {
        drop_newlines(l);
        line = buffer_bytes(&l->in);
        end = line.n == 0 ? NULL : memchr(line.p, '\n', line.n);
        if (end != NULL || line.n > ANSWER_MAX || !receive(s, l)) {
            break;
        }
    }
    line.n = end == NULL ? 0 : (size_t)(end - line.p) - 1;
    if (word_has_prefix(line, word_of("$EOF:")) && line.n == strlen("$EOF:") + MARK_LEN) {
        memcpy(mark, line.p + strlen("$EOF:"), MARK_LEN);
        *ret_length = -1;
    } else if (!word_has_prefix(line, word_of("$")) ||
               !word_to_integer((struct bytes){line.p + 1, line.n - 1}, ret_length) ||
               *ret_length < 0) {
        return outcome_fail(s->outcome, AVO_UNAVAILABLE, "%s sends no snapshot: %s; see its log",
                            s->name, l->broken != NULL ? l->broken : excerpt_of(line, 160).text);
    }
    buffer_drop(&l->in, line.n + 2);
    return true;
}

/* True: the snapshot is complete. After a mark Redis sends nothing until it is acknowledged. */
static bool take_snapshot_bytes(struct primary *s, struct spool *to, int64_t length,
                                const uint8_t *mark)
{
    struct bytes in = buffer_bytes(&s->stream.in);
    const bool has_mark =
        length < 0 && in.n >= MARK_LEN && memcmp(in.p + in.n - MARK_LEN, mark, MARK_LEN) == 0;

    if (length < 0) {
        in.n = in.n > MARK_LEN ? in.n - MARK_LEN : 0;
    } else if (in.n > (uint64_t)length - to->length) {
        in.n = (uint64_t)length - to->length;
    }
    spool_write(to, s->outcome, in);
    buffer_drop(&s->stream.in, in.n + (has_mark ? MARK_LEN : 0));
    return has_mark || to->length == (uint64_t)length;
}

bool primary_request_snapshot(struct primary *s, struct outcome *why)
{
    return ask_offset(s, false, why) && synchronize(s, "FULLRESYNC ", why);
}

bool primary_receive_snapshot(struct primary *s, struct spool *to)
{
    uint8_t mark[MARK_LEN] = {0};
    int64_t length = 0;

    if (!read_snapshot_head(s, &length, mark)) {
        return false;
    }
    while (!take_snapshot_bytes(s, to, length, mark) && outcome_is_good(s->outcome)) {
        if (!receive(s, &s->stream)) {
            return outcome_fail(s->outcome, AVO_UNAVAILABLE,
                                "the snapshot of %s is incomplete: %s; see its log", s->name,
                                s->stream.broken);
        }
    }
    s->applied = s->received;
    s->heard_ms = clock_now_ms();
    s->is_streaming = true;
    return outcome_is_good(s->outcome);
}

/* ---- the stream ---- */

void primary_acknowledge(struct primary *s)
{
    uint8_t digits[WORD_INTEGER_MAX];

    if (s->stream.broken == NULL) {
        link_send(&s->stream, WORDS(word_of("REPLCONF"), word_of("ACK"),
                                    word_from_integer(s->applied, digits)));
    }
}

static void tick(struct primary *s)
{
    struct outcome why = {0};

    if (s->stream.broken == NULL && clock_now_ms() - s->heard_ms < SILENCE_MS) {
        primary_acknowledge(s);
        (void)primary_ask_offset(s);
    } else if (synchronize(s, "CONTINUE ", &why)) {
        s->attempts = 0;
    } else {
        link_close(&s->stream);
        if (why.status != AVO_UNAVAILABLE || ++s->attempts == ATTEMPTS_MAX) {
            (void)snprintf(s->lost, sizeof(s->lost), "%.300s", why.why);
        }
    }
    s->ticked_ms = clock_now_ms();
}

void primary_serve(struct primary *s)
{
    enum { CHUNKS_MAX = 256 };
    bool has_more = s->is_streaming && s->lost[0] == '\0';

    for (int i = 0; has_more && i < CHUNKS_MAX; i++) {
        has_more = link_move(&s->stream);
        s->heard_ms = has_more ? clock_now_ms() : s->heard_ms;
        /* If FLUSHALL kills the process that has just sent the snapshot, Redis may send one more
         * keep-alive before it closes the connection. That does not count in its offset. */
        if (!s->has_sent_commands) {
            drop_newlines(&s->stream);
            s->has_sent_commands = buffer_length(&s->stream.in) > 0;
        }
        s->received += (int64_t)buffer_length(&s->stream.in);
        backlog_add(&s->backlog, s->outcome, &s->stream.in);
    }
    if (s->is_streaming && s->lost[0] == '\0' && clock_now_ms() - s->ticked_ms >= TICK_MS) {
        tick(s);
    }
}

void primary_stop_stream(struct primary *s)
{
    link_close(&s->stream);
    backlog_close(&s->backlog);
    s->is_streaming = false;
}

void primary_close(struct primary *s)
{
    primary_stop_stream(s);
    link_close(&s->questions);
    SSL_CTX_free(s->tls);
    s->tls = NULL;
}
