// SPDX-License-Identifier: Apache-2.0
/* Carries a user's requests about tunnels and ledgers to libavocado, and the answers back. */
#include "client/forwarding/client_tunnels.h"
#include "client/forwarding/ledgers.h"
#include "client/forwarding/rivals.h"
#include "gateway/driver/internal.h"
#include "gateway/engine/contention.h"
#include "gateway/forward/forward.h"

/* ---- tunnels ---- */

static void view(struct user *u, struct relay_view *ret)
{
    ret->able = client_tunnels_view(((struct driver_user *)u)->tunnels, &ret->near, ret->nodes);
}

static enum err call(struct user *u, uint32_t place, struct bytes request, struct relay_call *owner)
{
    struct driver_user *d = (struct driver_user *)u;

    d->is_due = true;
    return client_tunnels_call(d->tunnels, d->engine->now_us * 1000, place, request, owner);
}

static void cancel(struct user *u, struct relay_call *owner)
{
    client_tunnels_cancel(((struct driver_user *)u)->tunnels, owner);
}

static uint64_t commit_proof(const struct store_txn *txn)
{
    return client_txn_commit_proof(txn->handle);
}

static void note_commit(struct user *u, uint64_t proof, struct bytes key)
{
    client_note_commit(((struct driver_user *)u)->client, proof, key_in_store(key));
}

_Static_assert((int)LEDGER_SECRET_LEN == (int)CLIENT_SECRET_LEN, "it is the key of the cipher");

static void seal_slot(struct user *u, const struct ledger_cipher *cipher, struct bytes plain,
                      uint8_t *to)
{
    client_seal(((struct driver_user *)u)->client, cipher->secret, cipher->nonce, plain, to);
}

static bool open_slot(struct user *u, const struct ledger_cipher *cipher, struct bytes sealed,
                      uint8_t *to)
{
    return client_open_sealed(((struct driver_user *)u)->client, cipher->secret, cipher->nonce,
                              sealed, to);
}

const struct relay_driver driver_relays = {.view = view,
                                           .call = call,
                                           .cancel = cancel,
                                           .commit_proof = commit_proof,
                                           .note_commit = note_commit,
                                           .draw_secret = client_draw_secret,
                                           .seal = seal_slot,
                                           .open = open_slot};

static void on_ended(void *owner, enum err status, struct bytes answer)
{
    relay_call_end(owner, status, answer);
}

static void on_pushed(void *user, uint32_t place, struct bytes body)
{
    forwarding_receive(user, place, body);
}

void driver_follow_forwarding(struct driver_user *d)
{
    const bool is_wanted = !d->keeps_commands && client_has_tunnels(d->client);
    struct bytes key;

    if (is_wanted && d->tunnels == NULL) {
        d->tunnels = client_tunnels_open(
            d->client, &(struct client_tunnels_hooks){on_ended, on_pushed, &d->user});
    }
    d->user.may_forward = is_wanted && d->tunnels != NULL;
    if (d->user.may_forward && client_take_contended_key(d->client, &key)) {
        contention_note_key(d->engine, &d->user, key);
    }
}

void driver_allow_forwarding(struct driver_user *d, bool is_allowed)
{
    d->keeps_commands = !is_allowed;
    driver_follow_forwarding(d);
    d->engine->are_batches_due |= d->user.forwarding != NULL;
}
