// SPDX-License-Identifier: Apache-2.0
#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>

json_t *cas_place_json(const struct register_wish *w)
{
    return json_pack("{s:I,s:s,s:i,s:i}", "node", (json_int_t)w->node, "address", w->address,
                     "control_port", (int)w->control_port, "data_port", (int)w->data_port);
}

bool cas_place_read(const json_t *from, uint32_t shards, struct register_wish *ret)
{
    const char *address = json_string_value(json_object_get(from, "address"));
    uint32_t control = cas_number(from, "control_port"), data = cas_number(from, "data_port");

    *ret = (struct register_wish){.node = cas_number(from, "node"),
                                  .control_port = (uint16_t)control,
                                  .data_port = (uint16_t)data};
    return address != NULL && control >= 1 && control <= UINT16_MAX && data >= 1 &&
           data <= UINT16_MAX + 1U - shards && cluster_address(address, ret->address) == OK &&
           strcmp(ret->address, CLUSTER_VACANT) != 0;
}

struct machine_size cas_size_read(const json_t *from)
{
    return (struct machine_size){cas_number(from, "cores"), field_unsigned(from, "memory")};
}

const struct cas_machine *cas_fleet_find(const struct cas_fleet *f, uint32_t node)
{
    for (uint32_t i = 0; i < f->machines_n; i++) {
        if (f->machine[i].place.node == node) {
            return &f->machine[i];
        }
    }
    return NULL;
}

bool cas_fleet_forget(struct cas_fleet *f, uint32_t node)
{
    uint32_t before = f->machines_n;

    f->machines_n = 0;
    for (uint32_t i = 0; i < before; i++) {
        if (f->machine[i].place.node != node) {
            f->machine[f->machines_n++] = f->machine[i];
        }
    }
    return f->machines_n != before;
}

bool cas_fleet_set(struct cas_fleet *f, const struct cas_machine *m)
{
    uint32_t at;

    (void)cas_fleet_forget(f, m->place.node);
    if (f->machines_n == CAS_MACHINES_MAX) {
        return false;
    }
    for (at = f->machines_n++; at > 0 && f->machine[at - 1].place.node > m->place.node; at--) {
        f->machine[at] = f->machine[at - 1];
    }
    f->machine[at] = *m;
    return true;
}

/* Takes the node's entry out of `removed`. False: it has none. */
static bool take_removed(struct cas_fleet *f, uint32_t node, struct cas_machine *ret)
{
    for (uint32_t i = 0; i < f->removed_n; i++) {
        if (f->removed[i].place.node == node) {
            *ret = f->removed[i];
            memmove(&f->removed[i], &f->removed[i + 1], (--f->removed_n - i) * sizeof(*ret));
            return true;
        }
    }
    return false;
}

bool cas_fleet_remove(struct cas_fleet *f, uint32_t node)
{
    const struct cas_machine *m = cas_fleet_find(f, node);
    struct cas_machine former;
    const bool had_former = take_removed(f, node, &former); /* of the same number */

    if (m == NULL) {
        return had_former;
    }
    if (f->removed_n == CLUSTER_MAX) {
        (void)take_removed(f, f->removed[0].place.node, &former);
    }
    f->removed[f->removed_n++] = *m;
    return cas_fleet_forget(f, node);
}

bool cas_fleet_restore(struct cas_fleet *f, uint32_t node)
{
    struct cas_machine m;

    return take_removed(f, node, &m) && cas_fleet_set(f, &m);
}

static json_t *machines_json(struct cas_batch *b, const struct cas_machine *machine, uint32_t n)
{
    json_t *machines = json_array();
    char hex[2 * SHA256_LEN + 1];

    for (uint32_t i = 0; i < n; i++) {
        json_t *m = cas_place_json(&machine[i].place);

        (void)hex_encode(machine[i].key_hash, EVIDENCE_KEY_HASH_LEN, hex);
        b->failed |= json_object_set_new(m, "key", json_string(hex)) != 0;
        field_set_unsigned(m, "at", machine[i].enrolled_s);
        if (machine[i].size.cores != 0) {
            field_set_unsigned(m, "cores", machine[i].size.cores);
            field_set_unsigned(m, "memory", machine[i].size.memory);
        }
        b->failed |= json_array_append_new(machines, m) != 0;
    }
    return machines;
}

void cas_fleet_put(struct cas_batch *b, const struct cas_fleet *f)
{
    json_t *machines = machines_json(b, f->machine, f->machines_n), *invites = json_array(), *row;
    char hex[2 * SHA256_LEN + 1];

    for (uint32_t i = 0; i < f->invites_n; i++) {
        const struct cas_invite *v = &f->invite[i];

        (void)hex_encode(v->hash, sizeof(v->hash), hex);
        row =
            json_pack("{s:s,s:I,s:I,s:b,s:b,s:s,s:b}", "hash", hex, "until", (json_int_t)v->until_s,
                      "uses", (json_int_t)v->uses, "machines", v->for_machines, "clients",
                      v->for_clients, "client", v->client, "cas", v->for_cas);
        b->failed |= json_array_append_new(invites, row) != 0;
    }
    row = json_pack("{s:I,s:o,s:o}", "replace_after", (json_int_t)f->replace_after_s, "machines",
                    machines, "invites", invites);
    b->failed |= row == NULL;
    if (f->removed_n != 0) {
        b->failed |=
            json_object_set_new(row, "removed", machines_json(b, f->removed, f->removed_n)) != 0;
    }
    cas_batch_put(b, "meta", "fleet", row);
}

static bool read_hash(const json_t *hex, uint8_t to[static SHA256_LEN])
{
    return hex_decode(json_string_value(hex), json_string_length(hex), HEX_LOWER, to, SHA256_LEN);
}

static bool read_machines(const json_t *list, struct cas_machine *to, uint32_t max, uint32_t *n)
{
    bool good = json_array_size(list) <= max;

    while (good && *n < json_array_size(list)) {
        const json_t *j = json_array_get(list, *n);
        struct cas_machine *m = &to[(*n)++];

        m->enrolled_s = field_unsigned(j, "at");
        m->size = cas_size_read(j);
        good = cas_place_read(j, 1, &m->place) && read_hash(json_object_get(j, "key"), m->key_hash);
    }
    return good;
}

bool cas_fleet_read(struct cas_fleet *f, const json_t *row)
{
    const json_t *invites = json_object_get(row, "invites");
    bool good;

    *f = (struct cas_fleet){.replace_after_s = cas_number(row, "replace_after")};
    good = json_array_size(invites) <= CAS_INVITES_MAX &&
           read_machines(json_object_get(row, "machines"), f->machine, CAS_MACHINES_MAX,
                         &f->machines_n) &&
           read_machines(json_object_get(row, "removed"), f->removed, CLUSTER_MAX, &f->removed_n);
    while (good && f->invites_n < json_array_size(invites)) {
        const json_t *j = json_array_get(invites, f->invites_n);
        const char *client = json_string_value(json_object_get(j, "client"));
        struct cas_invite *v = &f->invite[f->invites_n++];

        v->until_s = (uint64_t)field_number(j, "until");
        v->uses = cas_number(j, "uses");
        v->for_machines = field_flag(j, "machines");
        v->for_cas = field_flag(j, "cas");
        v->for_clients = field_flag(j, "clients");
        (void)snprintf(v->client, sizeof(v->client), "%s", client == NULL ? "" : client);
        good = read_hash(json_object_get(j, "hash"), v->hash);
    }
    return good;
}

uint32_t cas_free_node(const struct cas *c)
{
    uint32_t node = 1;

    while (cas_fleet_find(&c->fleet, node) != NULL ||
           (cas_vacancies(c) == 0 && (register_wish_find(&c->reg, node) != NULL ||
                                      cas_find_member(&c->reg.current, node) != NULL ||
                                      cas_find_member(&c->reg.next, node) != NULL))) {
        node++;
    }
    return node;
}
