// SPDX-License-Identifier: Apache-2.0
/*
 * Orders that take all of their articles or none, built from conditional writes alone.
 * A transaction (transfer.c) is the shorter way.
 *
 *     cc inventory.c $(pkg-config --cflags --libs libavocado) -o inventory
 *     avocado put stock:apple 10; avocado put stock:pear 10
 *     echo 'order-1 apple apple pear' | ./inventory avocado-data/client.yaml order
 *     ./inventory avocado-data/client.yaml repair      # finishes what dead workers began
 *
 *     order:ID        "open", "sold" or "void", then the articles, one word for each piece
 *     stock:ARTICLE   the number of free pieces, then " [ID]" for each order that has reserved some
 *
 * An order reserves its articles, is decided by one write to its record, and then removes its
 * reservations. Each step reads a key and writes it only if its version is the same. So anybody may
 * take up any order at any time, and after an unknown outcome it is enough to read again.
 */
#include <avocado.h>
#include <err.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ORDER_MAX = 256, TEXT_MAX = 16 << 10, STATE_LEN = 4 };

struct record {
    char key[2 * ORDER_MAX];
    char text[TEXT_MAX + 2 * ORDER_MAX]; /* "" if there is no such key; has room to grow */
    struct avo_tag version;
};

struct order {
    struct avo_client *store;
    const char *id;
    char mark[2 * ORDER_MAX]; /* how it appears in an article's record */
    const char *pieces[ORDER_MAX];
    size_t pieces_n;
};

/* False if it is worth trying again; ends the program on errors that last. */
static bool is_certain(struct avo_client *store, enum avo_status status)
{
    if (status == AVO_UNAVAILABLE || status == AVO_INDETERMINATE) {
        warnx("%s; trying again", avo_last_error(store));
        return false;
    }
    if (status != AVO_OK && status != AVO_NOT_FOUND && status != AVO_MISMATCH) {
        errx(1, "%s", avo_last_error(store));
    }
    return true;
}

static void load(struct avo_client *store, const char *kind, const char *name, struct record *ret)
{
    struct avo_request q = {.op = AVO_GET, .key = ret->key};
    struct avo_result r;

    (void)snprintf(ret->key, sizeof(ret->key), "%s:%s", kind, name);
    q.key_len = strlen(ret->key);
    while (!is_certain(store, avo_run(store, &q, &r))) {
    }
    if (r.value_len >= sizeof(ret->text)) {
        errx(1, "%s is too long to be a record of this program", ret->key);
    }
    (void)snprintf(ret->text, sizeof(ret->text), "%.*s", (int)r.value_len,
                   r.value == NULL ? "" : (const char *)r.value);
    ret->version = r.version;
}

/* False: the record has changed, or the outcome is unknown. Load it again. */
static bool replace(struct avo_client *store, const struct record *old, const char *text)
{
    const struct avo_request q = {.op = AVO_PUT,
                                  .when = AVO_IF_VERSION,
                                  .version = old->version,
                                  .key = old->key,
                                  .key_len = strlen(old->key),
                                  .value = text,
                                  .value_len = strlen(text)};
    enum avo_status status = avo_run(store, &q, NULL);

    return is_certain(store, status) && status == AVO_OK;
}

static bool has_state(const struct record *order, const char *state)
{
    return strncmp(order->text, state, STATE_LEN) == 0;
}

static long wanted(const struct order *o, const char *article)
{
    long n = 0;

    for (size_t i = 0; i < o->pieces_n; i++) {
        n += strcmp(o->pieces[i], article) == 0;
    }
    return n;
}

static bool reserve(const struct order *o, const char *article)
{
    struct record stock, order;
    char text[2 * TEXT_MAX], *marks;

    do {
        long free_n;

        load(o->store, "stock", article, &stock);
        if (strstr(stock.text, o->mark) != NULL) {
            return true;
        }
        /* Read second: if another worker sells the order later, the stock's version changes. */
        load(o->store, "order", o->id, &order);
        free_n = strtol(stock.text, &marks, 10);
        if (!has_state(&order, "open") || free_n < wanted(o, article) || strlen(marks) > TEXT_MAX) {
            return false;
        }
        (void)snprintf(text, sizeof(text), "%ld%s%s", free_n - wanted(o, article), marks, o->mark);
    } while (!replace(o->store, &stock, text));
    return true;
}

static void unreserve(const struct order *o, const char *article, bool is_sold)
{
    struct record stock;
    char text[2 * TEXT_MAX], *marks;

    do {
        const char *mark;
        long free_n;

        load(o->store, "stock", article, &stock);
        free_n = strtol(stock.text, &marks, 10) + (is_sold ? 0 : wanted(o, article));
        mark = strstr(marks, o->mark);
        if (mark == NULL) {
            return;
        }
        (void)snprintf(text, sizeof(text), "%ld%.*s%s", free_n, (int)(mark - marks), marks,
                       mark + strlen(o->mark));
    } while (!replace(o->store, &stock, text));
}

/* Takes an order from wherever it stands to its end. */
static void finish(struct avo_client *store, const char *id)
{
    struct order o = {.store = store, .id = id};
    struct record order;
    char words[2 * ORDER_MAX], *rest;

    (void)snprintf(o.mark, sizeof(o.mark), " [%s]", id);
    load(store, "order", id, &order);
    (void)snprintf(words, sizeof(words), "%.*s", ORDER_MAX + STATE_LEN, order.text);
    (void)strtok_r(words, " ", &rest);
    while ((o.pieces[o.pieces_n] = strtok_r(NULL, " ", &rest)) != NULL) {
        o.pieces_n++;
    }
    while (has_state(&order, "open")) {
        size_t reserved = 0;

        while (reserved < o.pieces_n && reserve(&o, o.pieces[reserved])) {
            reserved++;
        }
        memcpy(order.text, reserved == o.pieces_n ? "sold" : "void", STATE_LEN);
        (void)replace(store, &order, order.text);
        load(store, "order", id, &order);
    }
    for (size_t i = 0; i < o.pieces_n; i++) {
        unreserve(&o, o.pieces[i], has_state(&order, "sold"));
    }
    (void)printf("%s %s\n", id, order.text);
    (void)fflush(stdout);
}

/* An ID that is known already gets the answer of its first order. */
static void take_orders(struct avo_client *store)
{
    char line[ORDER_MAX + 2], text[2 * ORDER_MAX];
    struct record order;

    while (fgets(line, sizeof(line), stdin) != NULL) {
        char *pieces;

        line[strcspn(line, "\r\n")] = '\0';
        pieces = strchr(line, ' ');
        if (line[0] == '\0') {
            continue;
        }
        if (pieces == NULL || pieces == line || strlen(line) > ORDER_MAX ||
            strchr(line, ']') != NULL) {
            errx(2, "an order is a line 'ID ARTICLE...' of up to %d bytes, without ']'", ORDER_MAX);
        }
        (void)snprintf(text, sizeof(text), "open%s", pieces);
        *pieces = '\0';
        do {
            load(store, "order", line, &order);
        } while (order.text[0] == '\0' && !replace(store, &order, text));
        finish(store, line);
    }
}

static void repair(struct avo_client *store)
{
    const struct avo_scan_options orders = {.prefix = "order:", .prefix_len = 6};
    struct avo_scan *scan;
    struct avo_entry e;
    enum avo_status status;
    char id[ORDER_MAX];

    if (avo_scan_open(store, &orders, &scan) != AVO_OK) {
        errx(1, "%s", avo_last_error(store));
    }
    while ((status = avo_scan_next(scan, &e, -1)) != AVO_NOT_FOUND) {
        if (is_certain(store, status)) {
            (void)snprintf(id, sizeof(id), "%.*s", (int)(e.key_len - orders.prefix_len),
                           (const char *)e.key + orders.prefix_len);
            finish(store, id);
        }
    }
    avo_scan_close(scan);
}

int main(int argc, char **argv)
{
    struct avo_client *store;
    char why[512];

    if (argc != 3 || (strcmp(argv[2], "order") != 0 && strcmp(argv[2], "repair") != 0)) {
        errx(2, "usage: inventory CLIENT.YAML order < ORDERS, or: inventory CLIENT.YAML repair");
    }
    if (avo_open(argv[1], NULL, &store, why, sizeof(why)) != AVO_OK) {
        errx(1, "%s", why);
    }
    if (strcmp(argv[2], "order") == 0) {
        take_orders(store);
    } else {
        repair(store);
    }
    avo_close(store);
    return 0;
}
