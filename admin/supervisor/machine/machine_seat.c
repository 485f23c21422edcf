// SPDX-License-Identifier: Apache-2.0
/* A machine as one of several members of the CAS. QRM-10 */
#include "admin/supervisor/machine/machine.h"

#include "os/address.h"
#include "os/json_field.h"
#include "os/net/ports.h"
#include "os/net/probe.h"
#include "trusted/config/explain.h"

#include <unistd.h>

const char *machine_cas_address(const struct machine *m)
{
    return field_text(m->settings, machine_text(m, "address") != NULL ? "address" : "listen");
}

enum err machine_check_cas_address(const char *listen, const char *address, struct explain *why)
{
    struct https_peer at;

    TRY(https_peer_parse(listen, &at, why));
    TRY(address == NULL ? OK : https_peer_parse(address, &at, why));
    explain(
        why,
        "nobody can dial %s: say with --address HOST:PORT where the other machines reach this one",
        at.host);
    return strcmp(at.host, "0.0.0.0") == 0 || strcmp(at.host, "::") == 0 ? ERR_USAGE : OK;
}

bool machine_is_loopback_alias(const char *host)
{
    struct address_list list;
    bool is = strcasestr(host, "localhost") == NULL && !address_parse(host, 0, &list.at[0]) &&
              address_resolve(host, 0, &list) == NULL;

    for (size_t i = 0; is && i < list.n; i++) {
        is = address_is_loopback(&list.at[i]);
    }
    return is;
}

enum err machine_check_listen(const char *listen, const char *dir, struct explain *why)
{
    char ca[PATH_MAX];
    struct https_peer at;

    TRY(https_peer_parse(listen, &at, why));
    if (!machine_is_loopback_alias(at.host)) {
        return OK;
    }
    explain(why,
            "--listen %s is loopback here (see /etc/hosts), where no other machine reaches the "
            "CAS; give --listen 0.0.0.0:%u --address %s, or 127.0.0.1 for a cluster on one machine",
            listen, at.port, listen);
    (void)snprintf(ca, sizeof(ca), "%s/ca/ca.crt", dir);
    if (access(ca, F_OK) != 0) {
        return ERR_USAGE;
    }
    cli_error("warning: %s", why->text);
    return OK;
}

enum err machine_fetch_cas_files(const struct machine *m, const char *key, const char *at,
                                 json_t *body, struct explain *why)
{
    const struct cas_link_ask ask = {"POST", "/v1/seat-files", body, MACHINE_ANSWER_MS};
    json_t *answer = NULL, *platform;
    struct cas_link cas;
    enum err err =
        cas_link_open_files(m->fd, &(struct cas_link_files){at, "ca/ca.crt", key}, &cas, why);

    if (err != OK) {
        json_decref(body);
        return err;
    }
    err = cas_link_call(&cas, &ask, &answer, why);
    cas_link_close(&cas);
    platform = json_object_get(answer, "platform");
    if (err == OK && machine_text(m, "evidence") == NULL && (key == NULL || platform != NULL)) {
        err = machine_write_platform(m, platform, why);
    }
    json_decref(answer);
    return err;
}

/* Our address towards the CAS, and its port. Whoever tries this out on one machine gets another. */
static enum err choose_address(struct machine *m, const char *cas, struct explain *why)
{
    char host[HOST_MAX_LEN + 1];
    struct https_peer at;

    if (machine_text(m, "address") != NULL) {
        (void)json_object_set(m->settings, "listen", json_object_get(m->settings, "address"));
        return OK;
    }
    TRY(https_peer_parse(cas, &at, why));
    TRY(machine_find_address(m, &at, host, why));
    at.port = strncmp(host, "127.", 4) == 0 ? ports_find(1, 1) : at.port;
    (void)json_object_set_new(
        m->settings, "listen",
        json_sprintf(strchr(host, ':') == NULL ? "%s:%u" : "[%s]:%u", host, (unsigned)at.port));
    return OK;
}

enum err machine_take_seat(struct machine *m, const char *cas, const char *invite,
                           struct explain *why)
{
    struct https_peer at;

    TRY(machine_text(m, "listen") != NULL ? OK : choose_address(m, cas, why));
    TRY(https_peer_parse(machine_text(m, "listen"), &at, why));
    if (!machine_is_supervised(m) &&
        !probe_ports(&(struct probe){.address = at.host, .tcp = at.port}, why->text,
                     sizeof(why->text))) {
        const struct explain cause = *why;

        explain(why,
                "%s. If this machine is a node, it may run a member of the CAS already; see "
                "'avocado quorum'",
                cause.text);
        return ERR_IO;
    }
    TRY(machine_fetch_cas_files(
        m, NULL, cas, json_pack("{s:s,s:s}", "invite", invite, "address", machine_cas_address(m)),
        why));
    TRY(machine_write(m, "ca/ca.crt.cas", cas, strlen(cas), why));
    TRY(machine_write(m, "cas/cas.db.invite", invite, strlen(invite), why));
    TRY(machine_save(m, why));
    return machine_write(m, "cas/founded", "", 0, why);
}

const char *machine_seat(const struct machine *m, const json_t *health)
{
    const json_t *members = json_object_get(health, "cas_members"), *member;
    const char *role =
        json_array_size(members) == 0 && !machine_has(m, "cas/cas.db.invite") ? "leader" : NULL;
    size_t i;

    json_array_foreach(members, i, member)
    {
        if (field_is(member, "address", machine_cas_address(m)) && field_flag(member, "live") &&
            !field_is(member, "role", "returning")) {
            role = field_text(member, "role");
        }
    }
    return role;
}
