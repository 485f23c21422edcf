// SPDX-License-Identifier: Apache-2.0
#include "cli/owner/vms.h"

#include "admin/gateways.h"
#include "admin/refusal.h"
#include "os/clock.h"
#include "os/json_field.h"

#include <unistd.h>

enum { PAUSE_US = 500000 };

uint32_t vms_count(const struct vms *v)
{
    return v->home->policy->guests_n;
}

unsigned vms_all(const struct vms *v)
{
    return (1U << vms_count(v)) - 1;
}

unsigned vms_attested(const struct vms *v)
{
    unsigned set = 0;

    for (uint32_t i = 0; i < vms_count(v); i++) {
        set |= (unsigned)(v->at[i].registers != NULL) << i;
    }
    return set;
}

const char *vms_host(const struct vms *v, uint32_t i, char to[static HTTPS_HOST_MAX + 1])
{
    struct https_peer peer;

    to[0] = '\0';
    if (https_peer_parse(v->home->policy->guest[i], &peer, NULL) == OK) {
        memcpy(to, peer.host, sizeof(peer.host));
    }
    return to;
}

void vms_free(struct vms *v)
{
    for (size_t i = 0; i < CAS_GUESTS_MAX; i++) {
        json_decref(v->at[i].registers);
    }
}

bool vms_wait_more(const struct vms *v, struct vms_wait *wait, const struct explain *why)
{
    if (clock_now_ms() >= wait->until_ms) {
        return false;
    }
    if (!v->cli->json && strcmp(wait->printed.text, why->text) != 0) {
        cli_print("  waiting: %s\n", why->text);
        (void)fflush(stdout);
        wait->printed = *why;
    }
    (void)usleep(PAUSE_US);
    return true;
}

/* ---- evidence ---- */

void vms_attest(struct vms *v, uint32_t i)
{
    struct owner_home *g = v->home;
    struct vm *vm = &v->at[i];
    struct explain cause = {{0}};
    char hex[CLOUD_HEX_SIZE];

    json_decref(vm->registers);
    *vm = (struct vm){0};
    vm->err = owner_home_inspect(g, i == 0 ? g->address : g->policy->guest[i], &cause);
    /* A cloud's service for quotes may fail for a while, above all after a boot. */
    if (vm->err == ERR_AUTH && g->proof->refusal != NULL &&
        strcmp(g->proof->refusal, "NO_EVIDENCE") == 0) {
        vm->err = ERR_UNAVAILABLE;
    }
    if (vm->err != OK) {
        const bool has_other_image =
            vm->err == ERR_AUTH && attest_has_failed(&g->proof->verdict, ATTEST_RULE_MEASUREMENT);

        explain(&vm->why, "VM %u%s: %s", i + 1,
                has_other_image ? " has not booted an accepted image, so replace it" : "",
                cause.text);
        return;
    }
    vm->registers = json_object();
    for (uint32_t k = 0; k < g->proof->verdict.fields_n; k++) {
        const char *name = g->proof->verdict.field[k].name;

        (void)json_object_set_new(vm->registers, name,
                                  json_string(cloud_register_value(&g->proof->verdict, name, hex)));
    }
    memcpy(vm->key_hash, g->proof->binding.key_hash, sizeof(vm->key_hash));
    vm->has_state = g->proof->ca_pem[0] != '\0';
}

enum err vms_attest_all(struct vms *v, uint64_t wait_ms, struct explain *why)
{
    struct vms_wait wait = {.until_ms = clock_now_ms() + wait_ms};
    enum err err = OK;

    for (uint32_t i = 0; i < vms_count(v); i++) {
        const struct vm *vm = &v->at[i];

        do {
            vms_attest(v, i);
        } while (vm->err == ERR_UNAVAILABLE && vms_wait_more(v, &wait, &vm->why));
        if (vm->err != OK && err != ERR_AUTH) {
            err = vm->err;
            *why = vm->why;
        }
    }
    return err;
}

/* ---- health ---- */

const json_t *vms_node(const struct vms *v, const json_t *members, uint32_t i)
{
    char host[HTTPS_HOST_MAX + 1];
    const json_t *node;
    size_t k;

    json_array_foreach(json_object_get(members, "members"), k, node)
    {
        if (field_is(node, "address", vms_host(v, i, host))) {
            return node;
        }
    }
    return NULL;
}

static bool has_cas_voter(const json_t *members, const char *address)
{
    const json_t *seat;
    size_t i;

    json_array_foreach(json_object_get(members, "cas_members"), i, seat)
    {
        if (field_is(seat, "address", address) && field_flag(seat, "live") &&
            (field_is(seat, "role", "voter") || field_is(seat, "role", "leader"))) {
            return true;
        }
    }
    return false;
}

/* Returns NULL if the VM is healthy. */
static const char *find_problem(const struct vms *v, const json_t *members, uint32_t i)
{
    const json_t *node = vms_node(v, members, i);

    if (!has_cas_voter(members, v->home->policy->guest[i])) {
        return "its member of the CAS does not vote";
    }
    if (!field_flag(node, "live") || field_flag(node, "lost")) {
        return "its node is not up";
    }
    if (field_flag(node, "copying") ||
        (field_is(node, "role", "voter") && !field_flag(node, "ready"))) {
        return "its node is loading or copying keys";
    }
    if (field_number(members, "gateway_port") != 0 &&
        strcmp(gateways_state(node), "serving") != 0) {
        return "its gateway does not serve";
    }
    return NULL;
}

bool vms_are_healthy(const struct vms *v, const json_t *members, unsigned set, struct explain *why)
{
    const json_t *refusal = json_array_get(json_object_get(members, "refusals"), 0);
    struct explain cause;

    for (uint32_t i = 0; i < vms_count(v); i++) {
        const char *problem = (set >> i & 1) == 0 ? NULL : find_problem(v, members, i);

        if (problem != NULL) {
            explain(why, "VM %u: %s%s%s", i + 1, problem, refusal == NULL ? "" : "; ",
                    refusal == NULL ? "" : refusal_explain(refusal, &cause));
            return false;
        }
    }
    return true;
}
