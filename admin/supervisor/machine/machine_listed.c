// SPDX-License-Identifier: Apache-2.0
/*
 * A machine that its owner does not trust: `avocado host`, or `join --owner`. It has no invite and
 * no key. The owner has listed its address in the cluster, and its programs are admitted by their
 * evidence alone, as those of a guest are (QRM-36).
 */
#include "admin/supervisor/machine/machine.h"

#include "common/decimal.h"
#include "os/address.h"
#include "os/json_field.h"
#include "os/net/probe.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <stdlib.h>

static const char ended_file[] = "run/ended-incarnation";

bool machine_is_listed(const struct machine *m)
{
    return machine_text(m, "owner") != NULL;
}

bool machine_has_address(const char *host, const char *given)
{
    struct address_list list, own;
    struct explain unused;

    if (address_resolve(host, 0, &list) != NULL ||
        (given != NULL && address_resolve(given, 0, &own) != NULL)) {
        return false;
    }
    for (size_t i = 0; i < list.n; i++) {
        char ip[ADDRESS_IP_TEXT], own_ip[ADDRESS_IP_TEXT];

        if (!address_ip_text(&list.at[i], ip, sizeof(ip))) {
            continue;
        }
        if (given == NULL &&
            probe_ports(&(struct probe){.address = ip}, unused.text, sizeof(unused.text))) {
            return true;
        }
        for (size_t k = 0; given != NULL && k < own.n; k++) {
            if (address_ip_text(&own.at[k], own_ip, sizeof(own_ip)) && strcmp(ip, own_ip) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Stores the CAs that `cas` trusts. If `owner` is given, the cluster must be that owner's. */
static enum err store_ca(const struct machine *m, const struct cas_link *cas, const char *owner,
                         struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/issuer", NULL, MACHINE_ANSWER_MS};
    json_t *answer = NULL;
    enum err err = ERR_POLICY;
    const char *ca;

    TRY(cas_link_call(cas, &ask, &answer, why));
    ca = field_text(answer, "trusted");
    explain(why,
            "the CAS at %s belongs to another owner; compare the addresses and --owner with what "
            "'avocado owner settings' prints",
            machine_text(m, "cas"));
    if (ca[0] != '\0' && (owner == NULL || field_is(answer, "owner", owner))) {
        err = machine_write(m, "ca/ca.crt", ca, strlen(ca), why);
    }
    json_decref(answer);
    return err;
}

/* The CA does not exist when the machine is started, so the first one that names our owner is kept.
 * The fingerprint only guards against mistakes: the host could name any CA anyway, and its enclaves
 * get nothing of the real cluster from a false one. */
static enum err fetch_first_ca(struct machine *m, bool *ret_is_occupied, struct explain *why)
{
    struct cas_link anybody = {0};
    struct explain reason;
    enum err err;

    TRY(https_peer_parse(machine_text(m, "cas"), &anybody.at, why));
    https_members_read(&anybody.at, m->fd, "ca/ca.crt");
    anybody.at.ret_is_occupied = ret_is_occupied;
    err = store_ca(m, &anybody, machine_text(m, "owner"), &reason);
    /* Only a CAS without a state gives this advice. */
    if (err == ERR_UNAVAILABLE && strstr(reason.text, "avocado owner bootstrap") != NULL) {
        m->waits_for = MACHINE_WAITS_FOR_BOOTSTRAP;
    }
    explain(why, "%s%s",
            m->waits_for == MACHINE_WAITS_FOR_BOOTSTRAP ? "waiting for 'avocado owner bootstrap': "
                                                        : "",
            reason.text);
    return err;
}

static enum err find_ca(struct machine *m, struct explain *why)
{
    bool is_occupied = false; /* Members of the CAS answer, but have no majority. */
    enum err err;

    if (m->is_place_unconfirmed && fetch_first_ca(m, NULL, why) == OK) {
        machine_guest_confirm_place(m);
    }
    if (machine_has(m, "ca/ca.crt")) {
        return OK;
    }
    err = fetch_first_ca(m, &is_occupied, why);
    /* POLICY: the owner's key may have been rotated since the guest's settings were written. */
    if (machine_is_guest(m) && ((err == ERR_UNAVAILABLE && is_occupied) || err == ERR_POLICY) &&
        machine_guest_restore_place(m)) {
        return OK;
    }
    return err;
}

/* A rotation announces the next CA under the present one (CAS-41). */
static enum err follow_cas(struct machine *m, json_t **ret_health, struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, MACHINE_ANSWER_MS};
    struct cas_link cas;
    enum err err;

    TRY(machine_link_kept(m, &cas, why));
    err = store_ca(m, &cas, NULL, why);
    if (err == OK) {
        err = cas_link_call(&cas, &ask, ret_health, why);
    }
    cas_link_close(&cas);
    if (err == ERR_AUTH) {
        explain(why,
                "the CAS does not have the CA that this machine knows; if the owner has replaced "
                "it, delete %.200s/ca/ca.crt, and start again with the present --owner",
                m->path);
    }
    return err;
}

static bool is_our_node(const struct machine *m, const json_t *node)
{
    const int64_t number = field_number(m->settings, "node");
    const int64_t port = field_number(m->settings, "port");

    return (number == 0 || number == field_number(node, "node")) &&
           (port == 0 || port == field_number(node, "control_port")) &&
           machine_has_address(field_text(node, "address"), machine_text(m, "address"));
}

static enum err find_own_node(struct machine *m, const json_t *health, struct explain *why)
{
    const json_t *node, *own = NULL;
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, node)
    {
        if (!is_our_node(m, node)) {
            continue;
        }
        if (own != NULL) {
            explain(why, "this machine has the addresses of several nodes; "
                         "choose one with --address or --port");
            return ERR_USAGE;
        }
        own = node;
    }
    if (own == NULL) {
        m->waits_for = MACHINE_WAITS_FOR_NODE;
        explain(why, "no node of the cluster has an address of this machine; the owner adds one "
                     "with 'avocado member add --address IP --no-wait'");
        return ERR_UNAVAILABLE;
    }
    TRY(machine_check_disk(m, health, why));
    (void)json_object_update_new(
        m->settings,
        json_pack("{s:I,s:I,s:I,s:s,s:b}", "node", (json_int_t)field_number(own, "node"), "port",
                  (json_int_t)field_number(own, "control_port"), "shards",
                  (json_int_t)field_number(health, "shards"), "listed-address",
                  field_text(own, "address"), "enrolled", true));
    return machine_save(m, why);
}

/* The CAS takes seconds to miss a replica. Until then its successor must not count as ready. */
static void note_ended_replica(const struct machine *m, const json_t *node)
{
    char text[24];
    const int n =
        snprintf(text, sizeof(text), "%lld\n",
                 field_flag(node, "joined") ? (long long)field_number(node, "incarnation") : 0);

    if (node_process_peek(m->fd, machine_number(m)).state != NODE_ALIVE) {
        (void)machine_write(m, ended_file, text, (size_t)n, &(struct explain){{0}});
    }
}

const json_t *machine_replica_in_health(const struct machine *m, const json_t *health)
{
    const json_t *node = machine_in_health(m, health);
    char ended[24];

    if (slurp_into(m->fd, ended_file, ended, sizeof(ended)) > 0 &&
        decimal_after(ended, "") == field_unsigned(node, "incarnation")) {
        return NULL;
    }
    return node;
}

enum err machine_find_place(struct machine *m, struct explain *why)
{
    json_t *health = NULL;
    enum err err;

    m->waits_for = MACHINE_WAITS_FOR_CAS;
    TRY(find_ca(m, why));
    err = follow_cas(m, &health, why);
    if (err == OK) {
        m->gateway.is_known = true;
        m->gateway.cluster_port = (uint16_t)field_number(health, "gateway_port");
        if (!field_flag(m->settings, "enrolled")) {
            err = find_own_node(m, health, why);
        }
        if (err == OK && machine_learn_workers(m, health)) {
            err = machine_save(m, why);
        }
        incarnation_note_predecessor(&m->incarnation, machine_in_health(m, health));
        note_ended_replica(m, machine_in_health(m, health));
    }
    json_decref(health);
    if (err == OK && machine_is_guest(m)) {
        machine_guest_save_place(m);
    }
    /* A replica waits for the CAS by itself, and meanwhile offers its disk to a recovery. */
    if (!field_flag(m->settings, "enrolled") || err == ERR_AUTH) {
        return err;
    }
    (void)snprintf(m->address, sizeof(m->address), "%s", field_text(m->settings, "listed-address"));
    return OK;
}

enum err machine_listed_cas_announce(const struct machine *m, struct explain *why)
{
    const struct https_ask ask = {
        .method = "GET", .path = "/v1/health", .timeout_ms = MACHINE_ANSWER_MS};
    struct https_answer answer = {0};
    char address[CAS_ADDRESS_MAX];
    struct https_peer own;
    bool serves;

    TRY(cas_link_peer(m->fd, address, &own, why));
    TRY(https_call(&own, &ask, &answer, why));
    serves = answer.status == 200;
    https_answer_free(&answer);
    if (m->is_quiet) {
        return OK;
    }
    if (m->cli->json) {
        cli_json_print(json_pack("{s:s,s:s,s:b}", "status", "OK", "cas", machine_cas_address(m),
                                 "waiting", !serves));
    } else {
        cli_print("The CAS at %s %s.\n", machine_cas_address(m),
                  serves ? "serves" : "waits for its owner or for the other members");
    }
    return OK;
}

enum err machine_listed_node_announce(const struct machine *m, struct explain *why)
{
    static const char *const awaited[] = {
        [MACHINE_WAITS_FOR_CAS] = "an answer of the CAS (check its addresses and the firewall)",
        [MACHINE_WAITS_FOR_BOOTSTRAP] = "'avocado owner bootstrap'",
        [MACHINE_WAITS_FOR_NODE] = "its owner to run 'avocado member add --address IP'"};

    if (field_flag(m->settings, "enrolled")) {
        return machine_node_announce(m, why);
    }
    if (!machine_is_supervised(m)) {
        explain(why, "the supervisor is starting");
        return ERR_UNAVAILABLE;
    }
    if (m->cli->json) {
        cli_json_print(json_pack("{s:s,s:b}", "status", "OK", "waiting", true));
    } else {
        cli_print("This machine waits for %s; its node and gateway then start automatically.\n",
                  awaited[m->waits_for]);
    }
    return OK;
}
