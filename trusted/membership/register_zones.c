// SPDX-License-Identifier: Apache-2.0
/* The availability zones of nodes. They steer placement and nothing else (MEM-21). */
#include "common/check.h"
#include "trusted/config/explain.h"
#include "trusted/membership/register_internal.h"

#include <stdio.h>

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

enum err register_check_zone(const char *name, struct explain *why)
{
    size_t n = strspn(name, ALPHANUMERIC "._-");

    if (n == 0 || n > ZONE_NAME_MAX || name[n] != '\0' || strchr(ALPHANUMERIC, name[0]) == NULL ||
        strchr(ALPHANUMERIC, name[n - 1]) == NULL) {
        explain(why,
                "the zone's name is not valid: give 1 to %d letters, digits, '.', '_' or '-' that "
                "begin and end with a letter or digit, such as eu-west-1a",
                ZONE_NAME_MAX);
        return ERR_USAGE;
    }
    return OK;
}

static uint32_t find(const struct config_register *r, uint32_t node)
{
    uint32_t i = 0;

    while (i < r->zones_n && r->zones[i].node != node) {
        i++;
    }
    return i;
}

const char *register_zone_of(const struct config_register *r, uint32_t node)
{
    uint32_t i = find(r, node);

    return i < r->zones_n ? r->zones[i].name : "";
}

static void forget(struct config_register *r, uint32_t i)
{
    r->zones_n--;
    memmove(&r->zones[i], &r->zones[i + 1], (r->zones_n - i) * sizeof(r->zones[0]));
    r->zones[r->zones_n] = (struct register_zone){0};
}

static bool is_in_use(const struct config_register *r, uint32_t node)
{
    const struct cluster *c = register_latest(r);
    bool is = register_wish_of(r, node) != REGISTER_NOWHERE;

    for (uint32_t i = 0; i < c->members_n; i++) {
        is |= c->members[i].node == node;
    }
    return is;
}

void register_set_zone(struct config_register *r, uint32_t node, const char *name)
{
    struct register_zone entry = {.node = node};
    uint32_t i = find(r, node);

    CHECK(node != 0 && strlen(name) <= ZONE_NAME_MAX);
    if (strcmp(register_zone_of(r, node), name) == 0) {
        return;
    }
    (void)snprintf(entry.name, sizeof(entry.name), "%s", name);
    if (i == REGISTER_ZONED_MAX) { /* at least a third of a full table is of former nodes */
        for (i = 0; is_in_use(r, r->zones[i].node); i++) {
        }
    }
    if (i < r->zones_n) {
        forget(r, i);
    }
    if (entry.name[0] != '\0') {
        r->zones[r->zones_n++] = entry;
    }
    r->version++;
}

struct placement_zones register_member_zones(const struct config_register *r,
                                             const struct cluster *c)
{
    const char *names[CLUSTER_MAX] = {0};

    for (uint32_t i = 0; i < c->members_n; i++) {
        names[i] = register_zone_of(r, c->members[i].node);
    }
    return placement_zones_of(names, c->members_n);
}

struct placement_zones register_wish_zones(const struct config_register *r)
{
    const char *names[CLUSTER_MAX] = {0};

    for (uint32_t i = 0; i < r->wishes_n; i++) {
        names[i] = register_zone_of(r, r->wishes[i].node);
    }
    return placement_zones_of(names, r->wishes_n);
}
