// SPDX-License-Identifier: Apache-2.0
/*
 * Moves money between two accounts, never below zero. The receipt that it writes in the same
 * transaction makes it safe to give the command again after a crash or an unknown outcome.
 *
 *     cc transfer.c $(pkg-config --cflags --libs libavocado) -o transfer
 *     avocado mput ada 100 bob 0
 *     ./transfer avocado-data/client.yaml ada bob 30 receipt:1
 */
#include <avocado.h>
#include <err.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct transfer {
    const char *from, *to, *receipt;
    long long amount;
};

static enum avo_status add(struct avo_txn *txn, const char *account, long long amount)
{
    const void *value;
    size_t n;
    enum avo_status status = avo_txn_get(txn, account, strlen(account), &value, &n);
    char text[24], *end;
    long long balance;

    if (status != AVO_OK) {
        return status;
    }
    errno = 0;
    balance = strtoll(value, &end, 10);
    if (errno != 0 || n == 0 || *end != '\0') {
        return AVO_NOT_NUMBER;
    }
    if (__builtin_add_overflow(balance, amount, &balance)) {
        return AVO_OVERFLOW;
    }
    if (amount < 0 && balance < 0) {
        return AVO_MISMATCH;
    }
    n = (size_t)snprintf(text, sizeof(text), "%lld", balance);
    return avo_txn_put(txn, account, strlen(account), text, n);
}

/* This may run several times, so it changes nothing but the transaction. */
static enum avo_status move_money(struct avo_txn *txn, void *arg)
{
    const struct transfer *t = arg;
    const void *value;
    size_t n;
    enum avo_status status = avo_txn_get(txn, t->receipt, strlen(t->receipt), &value, &n);

    if (status != AVO_NOT_FOUND) {
        return status; /* With a receipt it was done before. */
    }
    status = add(txn, t->from, -t->amount);
    if (status == AVO_OK) {
        status = add(txn, t->to, t->amount);
    }
    if (status == AVO_OK) {
        status = avo_txn_put(txn, t->receipt, strlen(t->receipt), "paid", 4);
    }
    return status;
}

int main(int argc, char **argv)
{
    struct avo_client *store;
    enum avo_status status;
    struct transfer t;
    char why[512], *end;

    if (argc != 6) {
        errx(2, "usage: transfer CLIENT.YAML FROM TO AMOUNT RECEIPT");
    }
    t = (struct transfer){argv[2], argv[3], argv[5], strtoll(argv[4], &end, 10)};
    if (*end != '\0' || t.amount < 1 || t.amount > INT32_MAX) {
        errx(2, "'%s' is no number from 1 to %d", argv[4], INT32_MAX);
    }
    if (avo_open(argv[1], NULL, &store, why, sizeof(why)) != AVO_OK) {
        errx(1, "%s", why);
    }
    status = avo_txn_run(store, 0, move_money, &t);
    if (status == AVO_MISMATCH) {
        warnx("%s has too little money", t.from);
    } else if (status == AVO_INDETERMINATE) {
        warnx("the outcome is unknown; give the same command again");
    } else if (status != AVO_OK) {
        warnx("%s", avo_status_text(status));
    }
    avo_close(store);
    return status == AVO_OK ? 0 : 1;
}
