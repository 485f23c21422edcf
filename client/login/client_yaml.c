// SPDX-License-Identifier: Apache-2.0
#include "client/login/client_yaml.h"

#include "common/hex.h"

#include <stdio.h>
#include <stdlib.h>

char *client_yaml_format(const struct cluster *c, const char *ca_file, const char *cas)
{
    char *text = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&text, &n);
    char id[2 * CLUSTER_ID_LEN + 1];
    bool failed = false;

    if (f == NULL) {
        return NULL;
    }
    failed |= fprintf(f,
                      "cluster: \"%s\"\nname: \"%s\"\nca_file: %s\ncert_file: client.crt\n"
                      "key_file: client.key\nmembers:\n",
                      hex_encode(c->id, CLUSTER_ID_LEN, id), c->name, ca_file) < 0;
    for (uint32_t i = 0; i < c->members_n; i++) {
        failed |= fprintf(f, "  - node: %u\n    address: \"%s\"\n    control_port: %u\n",
                          c->members[i].node, c->members[i].address,
                          (unsigned)c->members[i].control_port) < 0;
    }
    failed |= cas != NULL && fprintf(f, "#@1 cas: %s\n", cas) < 0;
    failed |= fclose(f) != 0;
    if (failed) {
        free(text);
        return NULL;
    }
    return text;
}
