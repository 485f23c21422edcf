// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/machine_place.h"

#include "common/limits.h"
#include "os/json_field.h"
#include "trusted/config/cluster.h"

static bool is_in_range(const json_t *place, const char *name, int64_t max)
{
    return field_number(place, name) >= 1 && field_number(place, name) <= max;
}

/* The address reaches the replica's command line, and the log. */
static bool is_address(const char *text)
{
    const size_t n = strlen(text);

    for (size_t i = 0; i < n; i++) {
        if (text[i] <= ' ' || text[i] > '~') {
            return false;
        }
    }
    return n > 0 && n <= HOST_MAX_LEN && text[0] != '-';
}

json_t *machine_place_parse(struct bytes text)
{
    json_t *file = json_loadb((const char *)text.p, text.n, 0, NULL);
    json_t *place = NULL;

    if (is_in_range(file, "node", INT32_MAX) && is_in_range(file, "port", UINT16_MAX) &&
        is_in_range(file, "shards", SHARDS_MAX) && is_address(field_text(file, "listed-address")) &&
        field_flag(file, "enrolled") && !field_is(file, "ca", "")) {
        place = json_pack("{s:s,s:O,s:O,s:O,s:s,s:b}", "ca", field_text(file, "ca"), "node",
                          json_object_get(file, "node"), "port", json_object_get(file, "port"),
                          "shards", json_object_get(file, "shards"), "listed-address",
                          field_text(file, "listed-address"), "enrolled", true);
    }
    json_decref(file);
    return place;
}
