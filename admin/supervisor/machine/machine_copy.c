// SPDX-License-Identifier: Apache-2.0
/*
 * A cloned VM or a copied folder has the key of its original. Once its supervisor learns that the
 * node runs elsewhere, it starts nothing for the rest of its life, even if the original falls
 * silent. A new supervisor examines that again, so a copy that was meant as a move can be started
 * later. CAS-93
 */
#include "admin/supervisor/machine/machine.h"

#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/control/identity.h"
#include "trusted/crypto/entropy.h"

#include <openssl/err.h>

#include <unistd.h>

enum { ANNOUNCE_MS = 5000, PROBE_S = 1 };

void machine_copy_describe(struct machine *m, json_t *request)
{
    while (m->run == 0) {
        entropy_fill(&m->run, sizeof(m->run));
        m->run &= INT32_MAX;
    }
    (void)json_object_update_new(request, json_pack("{s:I,s:b,s:I,s:b}", "run", (json_int_t)m->run,
                                                    "fresh", !m->has_had_replica, "incarnation",
                                                    (json_int_t)m->last_incarnation, "pod",
                                                    machine_text(m, "pod") != NULL));
}

/* ---- asking the node's present address ---- */

static int connect_briefly(const struct address *a)
{
    const struct timeval limit = {.tv_sec = PROBE_S};
    const int fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) != 0 ||
                    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) != 0 ||
                    connect(fd, &a->any, a->len) != 0)) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/* The address may belong to anybody by now, so only the member's certificate counts. A server of
 * TLS 1.3 shows that before it asks for ours. */
static bool is_member_at(const struct machine *m, int fd, const json_t *member)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    SSL *ssl = ctx == NULL ? NULL : SSL_new(ctx);
    char ca[PATH_MAX + 16];
    struct identity_name name;
    bool is_member;

    (void)snprintf(ca, sizeof(ca), "%s/ca/ca.crt", m->path);
    is_member = ssl != NULL && SSL_CTX_load_verify_file(ctx, ca) == 1 && SSL_set_fd(ssl, fd) == 1 &&
                SSL_connect(ssl) == 1 && SSL_get_verify_result(ssl) == X509_V_OK &&
                SSL_get0_peer_certificate(ssl) != NULL &&
                identity_name_of(SSL_get0_peer_certificate(ssl), &name) == OK &&
                name.role == ROLE_REPLICA && name.node == machine_number(m) &&
                name.incarnation == field_number(member, "incarnation");
    SSL_free(ssl);
    SSL_CTX_free(ctx);
    ERR_clear_error();
    return is_member;
}

/* This also works while the CAS hears no member at all. */
bool machine_copy_finds_original(struct machine *m)
{
    struct explain unused; /* The enrolment reports a CAS that is away. */
    const json_t *member;
    json_t *health = NULL;
    struct address at;
    bool finds = false;
    int fd = -1;

    if (m->has_sought_original) {
        return false;
    }
    (void)unlinkat(m->fd, MACHINE_IS_COPY, 0);
    if (m->has_had_replica || machine_text(m, "pod") != NULL) {
        m->has_sought_original = true;
        return false;
    }
    m->has_sought_original = machine_health(m, &health, &unused) == OK;
    member = machine_in_health(m, health);
    if (field_flag(member, "joined") && !field_flag(member, "lost") &&
        address_parse(field_text(member, "address"), (uint16_t)field_number(member, "control_port"),
                      &at)) {
        fd = connect_briefly(&at);
    }
    if (fd >= 0) {
        finds = is_member_at(m, fd, member);
        (void)close(fd);
    }
    json_decref(health);
    return finds;
}

/* ---- being a copy ---- */

static enum err refuse(const struct machine *m, struct explain *why)
{
    explain(
        why,
        "node %u runs on another machine, so this folder is a copy, and starts nothing. Run "
        "'avocado down' here. To move the node here, also stop the other machine, and then join "
        "again; to add a node, join with an invite and an empty --dir",
        machine_number(m));
    return ERR_POLICY;
}

/* The request has no address and no ports, because it is no enrolment. */
static void announce(struct machine *m)
{
    struct cas_link_ask ask = {"POST", "/v1/enroll", NULL, MACHINE_ANSWER_MS};
    char address[HOST_MAX_LEN + 1];
    struct cas_link cas = {0};
    struct explain unused;
    json_t *answer = NULL;

    if (machine_link_kept(m, &cas, &unused) == OK &&
        machine_find_address(m, &cas.at, address, &unused) == OK) {
        ask.body = json_pack("{s:s}", "copy_at", address);
        machine_copy_describe(m, ask.body);
        (void)cas_link_call(&cas, &ask, &answer, &unused);
    }
    json_decref(answer);
    cas_link_close(&cas);
}

enum err machine_copy_step(struct supervision *v, struct machine *m, struct explain *why)
{
    /* A VM that was cloned with its memory has processes. An orderly stop would speak for the
     * original. */
    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        service_kill(&v->services[i], "this machine is a copy");
    }
    if (m->asked_at_ms == 0 || clock_now_ms() >= m->asked_at_ms + ANNOUNCE_MS) {
        announce(m);
        m->asked_at_ms = clock_now_ms();
        TRY(machine_write(m, MACHINE_IS_COPY, "", 0, why));
    }
    return refuse(m, why);
}

enum err machine_copy_check(const struct machine *m, struct explain *why)
{
    return machine_has(m, MACHINE_IS_COPY) ? refuse(m, why) : OK;
}
