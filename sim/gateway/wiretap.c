// SPDX-License-Identifier: Apache-2.0
#include "sim/gateway/wiretap.h"

#include "client/core/core_internal.h"
#include "sim/replicas.h"
#include "trusted/rpc/rpc_internal.h"

/* Returns whether the datagram is the last one that this session has sealed. */
static bool decrypt(const struct rpc *rpc, const struct rpc_session *s, struct bytes datagram,
                    uint8_t *to)
{
    const uint64_t number = s->keys->send_number - 1;
    uint8_t nonce[AEAD_IV_LEN];

    memcpy(nonce, s->keys->send.iv, sizeof(nonce));
    for (size_t i = 0; i < sizeof(number); i++) { /* RPC-4 */
        nonce[AEAD_IV_LEN - 1 - i] ^= (uint8_t)(number >> 8 * i);
    }
    return aead_open(
               rpc->aead, &s->keys->send.key, nonce, (struct bytes){datagram.p, RPC_HEADER_LEN},
               (struct bytes){datagram.p + RPC_HEADER_LEN, datagram.n - RPC_HEADER_LEN}, to) == OK;
}

void wiretap_report(struct run *r, uint8_t end, struct bytes datagram)
{
    const struct wiretap *tap = &replicas_of(r)->wiretap;
    const struct core *core = replicas_of(r)->ends[end].core;
    uint8_t plaintext[DATAGRAM_MAX];

    for (uint32_t i = 0; i < core->config.nodes_n * SHARDS_MAX; i++) {
        const struct rpc_session *s =
            core->sessions[i].open ? rpc_session_find(core->rpc, core->sessions[i].index) : NULL;

        if (s != NULL && s->keys != NULL && decrypt(core->rpc, s, datagram, plaintext)) {
            tap->sent(tap->context,
                      (struct bytes){plaintext, datagram.n - RPC_HEADER_LEN - AEAD_TAG_LEN});
            return;
        }
    }
}
