// SPDX-License-Identifier: Apache-2.0
/* The input is a guest's place.json. What is accepted must be safe on a command line, and must be
 * accepted again after the supervisor has saved it. */
#include "admin/supervisor/machine/machine_place.h"
#include "common/check.h"
#include "common/limits.h"
#include "os/json_field.h"

#include <ctype.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *place = machine_place_parse((struct bytes){data, size});

    if (place == NULL) {
        return 0;
    }
    const char *address = field_text(place, "listed-address");
    char *saved = json_dumps(place, JSON_COMPACT);
    json_t *again = machine_place_parse((struct bytes){(const uint8_t *)saved, strlen(saved)});

    CHECK(json_object_size(place) == 6 && json_equal(place, again));
    CHECK(field_number(place, "node") > 0 && field_number(place, "port") <= UINT16_MAX);
    CHECK(field_number(place, "shards") <= SHARDS_MAX && address[0] != '-');
    for (; *address != '\0'; address++) {
        CHECK(isgraph((unsigned char)*address));
    }
    json_decref(again);
    free(saved);
    json_decref(place);
    return 0;
}
