// SPDX-License-Identifier: Apache-2.0
/*
 * Calls whose behaviour has changed. A program that was linked with an earlier release may rely on
 * the old one, so the shared library keeps it under the symbol version of that release.
 * The .symver directive needs a file that is compiled without link-time optimization.
 */
#include "client/txn/transaction.h"

/* In release 0.1 these calls left their out-parameters alone when they failed. */
#define OF_RELEASE_0_1(name)                                                                       \
    AVO_API __typeof__(avo_##name) old_##name;                                                     \
    __asm__(".symver old_" #name ", avo_" #name "@AVOCADO_0")

OF_RELEASE_0_1(get);
OF_RELEASE_0_1(incr);
OF_RELEASE_0_1(mget);
OF_RELEASE_0_1(mput);
OF_RELEASE_0_1(scan_next);
OF_RELEASE_0_1(node_report);

/* In release 0.2 a transaction was refused beyond AVO_TXN_KEYS_MAX keys or value_max bytes. */
#define OF_RELEASE_0_2(name)                                                                       \
    AVO_API __typeof__(avo_##name) old_##name;                                                     \
    __asm__(".symver old_" #name ", avo_" #name "@AVOCADO_0.2")

OF_RELEASE_0_2(txn_begin);
OF_RELEASE_0_2(txn_run);

/* KND-3: programs of both releases know neither AVO_WRONG_KIND nor a result without its value. */
OF_RELEASE_0_1(open);

enum avo_status old_open(const char *path, const struct avo_options *options,
                         struct avo_client **ret_client, char *why, size_t why_size)
{
    const enum avo_status status = avo_open(path, options, ret_client, why, why_size);

    if (status == AVO_OK) {
        (*ret_client)->is_before_kinds = true;
        if ((*ret_client)->core != NULL) {
            core_disown_kinds((*ret_client)->core);
        }
    }
    return status;
}

enum avo_status old_txn_begin(struct avo_client *c, uint32_t flags, struct avo_txn **ret_txn)
{
    return transaction_begin(c, flags, true, ret_txn);
}

enum avo_status old_txn_run(struct avo_client *c, uint32_t flags, avo_txn_fn *body, void *arg)
{
    return transaction_run(c, flags, true, body, arg);
}

enum avo_status old_get(struct avo_client *c, const void *key, size_t key_len, void **ret_value,
                        size_t *ret_value_len)
{
    enum avo_status status;
    void *value;
    size_t len;

    if (ret_value == NULL || ret_value_len == NULL) {
        return AVO_USAGE;
    }
    status = avo_get(c, key, key_len, &value, &len);
    if (status == AVO_OK) {
        *ret_value = value;
        *ret_value_len = len;
    }
    return status;
}

enum avo_status old_incr(struct avo_client *c, const void *key, size_t key_len, int64_t delta,
                         int64_t *ret_sum)
{
    int64_t sum;
    enum avo_status status = avo_incr(c, key, key_len, delta, &sum);

    if (status == AVO_OK && ret_sum != NULL) {
        *ret_sum = sum;
    }
    return status;
}

static enum avo_status start_batch(__typeof__(avo_mget) *start, struct avo_client *c,
                                   struct avo_item *items, size_t n, struct avo_batch **ret_batch)
{
    struct avo_batch *batch = NULL;
    enum avo_status status = start(c, items, n, ret_batch == NULL ? NULL : &batch);

    if (status != AVO_USAGE && ret_batch != NULL) {
        *ret_batch = batch;
    }
    return status;
}

enum avo_status old_mget(struct avo_client *c, struct avo_item *items, size_t n,
                         struct avo_batch **ret_batch)
{
    return start_batch(avo_mget, c, items, n, ret_batch);
}

enum avo_status old_mput(struct avo_client *c, struct avo_item *items, size_t n,
                         struct avo_batch **ret_batch)
{
    return start_batch(avo_mput, c, items, n, ret_batch);
}

enum avo_status old_scan_next(struct avo_scan *s, struct avo_entry *ret_entry, int timeout_ms)
{
    struct avo_entry entry;
    enum avo_status status = ret_entry == NULL ? AVO_USAGE : avo_scan_next(s, &entry, timeout_ms);

    if (status == AVO_OK) {
        *ret_entry = entry;
    }
    return status;
}

enum avo_status old_node_report(struct avo_client *c, size_t place, int timeout_ms, char **ret_json,
                                char *why, size_t why_size)
{
    char *json = NULL;
    enum avo_status status =
        avo_node_report(c, place, timeout_ms, ret_json == NULL ? NULL : &json, why, why_size);

    if (status == AVO_OK && ret_json != NULL) {
        *ret_json = json;
    }
    return status;
}
