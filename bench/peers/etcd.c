// SPDX-License-Identifier: Apache-2.0
/*
 * etcd as a target. A transaction takes two calls: one Txn reads all keys, and a second writes if
 * their revisions are unchanged. One that only reads takes the first alone.
 */
#include "bench/bench_txn.h"
#include "bench/peers/grpc.h"
#include "bench/peers/protobuf.h"

/* Field numbers of etcdserverpb/rpc.proto and mvccpb/kv.proto. */
enum { REQUEST_KEY = 1, REQUEST_VALUE = 2 };
enum { RANGE_KVS = 2 };
enum { KV_MOD_REVISION = 3, KV_VALUE = 5 };
enum { OP_RANGE = 1, OP_PUT = 2 };
enum { COMPARE_TARGET = 2, COMPARE_KEY = 3, COMPARE_MOD_REVISION = 6, TARGET_MOD = 2 };
enum { TXN_COMPARE = 1, TXN_SUCCESS = 2 };
enum { TXN_SUCCEEDED = 2, TXN_RESPONSES = 3 };

static const uint64_t USER_IS_TXN = UINT64_C(1) << 32;

static enum avo_status submit(void *handle, const struct avo_rmw *op, uint64_t user)
{
    static const char *const paths[] = {
        [AVO_GET] = "/etcdserverpb.KV/Range",
        [AVO_PUT] = "/etcdserverpb.KV/Put",
        [AVO_DELETE] = "/etcdserverpb.KV/DeleteRange",
    };
    struct peer_buffer *m = grpc_message(handle);

    if (op->op > AVO_DELETE) {
        return AVO_USAGE;
    }
    if (m == NULL || !protobuf_add_bytes(m, REQUEST_KEY, op->key, op->key_len) ||
        (op->op == AVO_PUT && !protobuf_add_bytes(m, REQUEST_VALUE, op->value, op->value_len))) {
        return AVO_UNAVAILABLE;
    }
    return grpc_call(handle, paths[op->op], op->op, user);
}

static size_t poll_calls(void *handle, struct avo_completion *got, size_t max)
{
    size_t n = grpc_poll(handle, got, max);

    for (struct avo_completion *c = got; c < got + n; c++) {
        struct bytes reply = {c->value, c->value_len}, value = {0};

        if ((c->user & USER_IS_TXN) != 0 || c->status != AVO_OK) {
            continue;
        }
        if (c->op == AVO_GET) {
            struct bytes kv = protobuf_find(reply, RANGE_KVS).bytes;

            c->status = kv.n == 0 ? AVO_NOT_FOUND : AVO_OK;
            value = protobuf_find(kv, KV_VALUE).bytes;
        }
        c->value = value.p;
        c->value_len = value.n;
    }
    return n;
}

static bool add_operation(struct peer_buffer *m, unsigned op, const struct bench_txn_key *key)
{
    size_t from = m->n;

    return protobuf_add_bytes(m, REQUEST_KEY, key->name, key->name_len) &&
           (op != OP_PUT || protobuf_add_bytes(m, REQUEST_VALUE, key->value, key->value_len)) &&
           protobuf_wrap(m, op, from) && protobuf_wrap(m, TXN_SUCCESS, from);
}

static bool add_comparison(struct peer_buffer *m, const struct bench_txn_key *key)
{
    size_t from = m->n;

    return protobuf_add_number(m, COMPARE_TARGET, TARGET_MOD) &&
           protobuf_add_bytes(m, COMPARE_KEY, key->name, key->name_len) &&
           protobuf_add_number(m, COMPARE_MOD_REVISION, key->revision) &&
           protobuf_wrap(m, TXN_COMPARE, from);
}

static enum avo_status send_txn(struct bench_txn *t)
{
    struct peer_buffer *m = grpc_message(t->handle);
    bool good = m != NULL;

    for (const struct bench_txn_key *key = t->keys; good && key < t->keys + t->keys_n; key++) {
        good = t->is_committing
                   ? add_comparison(m, key) && (!key->is_written || add_operation(m, OP_PUT, key))
                   : add_operation(m, OP_RANGE, key);
    }
    if (!good || grpc_call(t->handle, "/etcdserverpb.KV/Txn", t->is_committing ? AVO_PUT : AVO_GET,
                           t->user | USER_IS_TXN) != AVO_OK) {
        return AVO_UNAVAILABLE;
    }
    t->pending++;
    return AVO_OK;
}

static enum avo_status take_txn(struct bench_txn *t, const struct avo_completion *got)
{
    struct bytes reply = {got->value, got->value_len};
    enum avo_status status = got->status;

    if (status == AVO_OK && t->is_committing) {
        return protobuf_find(reply, TXN_SUCCEEDED).number != 0 ? AVO_OK : AVO_CONFLICT;
    }
    for (size_t i = 0; status == AVO_OK && i < t->keys_n; i++) {
        struct bytes range =
            protobuf_find(protobuf_next(&reply, TXN_RESPONSES).bytes, OP_RANGE).bytes;
        struct bytes kv = protobuf_find(range, RANGE_KVS).bytes;

        t->keys[i].revision = protobuf_find(kv, KV_MOD_REVISION).number;
        status = bench_txn_store(&t->keys[i], 0, protobuf_find(kv, KV_VALUE).bytes);
    }
    return status;
}

static const struct bench_txn_driver driver = {
    .reads_snapshots = true, .read = send_txn, .commit = send_txn, .take = take_txn};

const struct bench_target bench_etcd = {
    .name = "etcd",
    .txn = &driver,
    .look = peer_look,
    .open = grpc_open,
    .submit = submit,
    .poll = poll_calls,
    .fd = grpc_fd,
    .next_ms = grpc_next_ms,
    .last_error = grpc_last_error,
    .close = grpc_close,
};
