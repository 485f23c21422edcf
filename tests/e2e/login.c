// SPDX-License-Identifier: Apache-2.0
/* An application with nothing but libavocado: login PATH CAS INVITE POLICY ROOT */
#include "client/avocado.h"

#include <stdio.h>

int main(int argc, char **argv)
{
    struct avo_login_options options = {0};
    struct avo_client *client = NULL;
    enum avo_status status;
    char why[512];

    if (argc != 6) {
        return AVO_USAGE;
    }
    options = (struct avo_login_options){
        .cas = argv[2], .invite = argv[3], .policy = argv[4], .software_root = argv[5]};
    status = avo_login(argv[1], &options, why, sizeof(why));
    if (status == AVO_OK) {
        status = avo_open(argv[1], &(struct avo_options){.connect_ms = 30000}, &client, why,
                          sizeof(why));
    }
    if (status != AVO_OK) {
        (void)fprintf(stderr, "%s\n", why);
    }
    avo_close(client);
    return (int)status;
}
