// SPDX-License-Identifier: Apache-2.0
#include "admin/quorum.h"

#include "admin/cli.h"
#include "admin/utf.h"
#include "os/json_field.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/pki/wrap.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

enum { KEYS_FILE_MAX = 64 << 10 };

bool quorum_voters(const json_t *health, struct explain *ret)
{
    long long voters = field_number(health, "cas_voters"),
              live = field_number(health, "cas_voters_live");

    explain(ret, "%lld of %lld voting members answer%s", live, voters,
            2 * (live - 1) > voters ? ""
            : live < voters         ? "; it stops if another fails, see 'avocado quorum'"
                                    : "; it takes three to bear a loss, see 'avocado join --cas'");
    return json_array_size(json_object_get(health, "cas_members")) > 1;
}

void quorum_print(const json_t *health)
{
    struct explain line;

    if (quorum_voters(health, &line)) {
        cli_print("CAS: %s\n", line.text);
    }
    if (field_flag(health, "cas_changes_lost")) {
        cli_print("CAS CHANGES LOST: it went on from an old disk ('avocado policy audit'). Check "
                  "revocations and invites, then set the policy again to clear this\n");
    }
}

enum err quorum_read_keys(const char *path, uint64_t need, char **ret_pem, struct explain *why)
{
    struct wrap_keys keys = {0};
    struct explain what;
    uint8_t *pem = NULL;
    size_t n = 0;
    enum slurp_result got = slurp_at(AT_FDCWD, path, KEYS_FILE_MAX, &pem, &n);
    bool good;

    explain(&what, "%s", strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
    good = got == SLURP_OK && utf_decode(&pem, &n, &what) == OK &&
           wrap_read_public((struct bytes){pem, n}, &keys, &what) == OK;
    if (good && strstr((const char *)pem, "PRIVATE KEY") != NULL) {
        explain(&what, "it has a private key; give public ones only (openssl pkey -pubout)");
        good = false;
    } else if (good && (keys.n > HOLDERS_MAX || need > keys.n || (need == 0 && keys.n > 1))) {
        explain(&what,
                "it has %zu different keys; give at most %d, and say how many of them are "
                "needed (see --help)",
                keys.n, HOLDERS_MAX);
        good = false;
    }
    wrap_keys_free(&keys);
    if (!good) {
        explain(why, "%s: %s", path, what.text);
        free(pem);
        return ERR_USAGE;
    }
    *ret_pem = (char *)pem;
    return OK;
}
