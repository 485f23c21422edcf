// SPDX-License-Identifier: Apache-2.0
/* Stores the ledger of disks: a row of the state, and a note for the marks. */
#include "trusted/cas/cas_disks.h"

#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/control/marks_text.h"

#include <stdio.h>

static const char MARKS_NOTE[] = "marks";

json_t *cas_disks_key_json(const uint8_t key[static LEDGER_KEY_LEN])
{
    char hex[2 * LEDGER_KEY_LEN + 1];
    json_t *text;

    (void)hex_encode(key, LEDGER_KEY_LEN, hex);
    text = json_string(hex);
    wipe(hex, sizeof(hex));
    return text;
}

int cas_disks_add_keys(json_t *to, const char *prefix, const struct ledger_keys *keys)
{
    char name[32];
    int failed;

    (void)snprintf(name, sizeof(name), "%skey", prefix);
    failed = json_object_set_new(to, name, cas_disks_key_json(keys->present.bytes));
    if (keys->has_former) {
        (void)snprintf(name, sizeof(name), "%sformer_key", prefix);
        failed |= json_object_set_new(to, name, cas_disks_key_json(keys->former.bytes));
    }
    return failed;
}

/* ---- reading ---- */

static bool read_key(const json_t *object, const char *name, uint8_t to[static LEDGER_KEY_LEN])
{
    const json_t *text = json_object_get(object, name);

    return json_is_string(text) && hex_decode(json_string_value(text), json_string_length(text),
                                              HEX_LOWER, to, LEDGER_KEY_LEN);
}

static bool read_keys(const json_t *o, struct ledger_keys *to)
{
    to->has_former = json_object_get(o, "former_key") != NULL;
    return read_key(o, "key", to->present.bytes) &&
           (!to->has_former || read_key(o, "former_key", to->former.bytes));
}

/* A key that was stored below level 6 has no origin, and is the disk's first. */
static void read_origin(const json_t *o, const char *name, bool is_inherited, struct ledger_key *to)
{
    const json_t *origin = json_object_get(o, name);

    to->number = field_unsigned(origin, "number");
    to->is_inherited = origin == NULL ? is_inherited : field_flag(origin, "inherited");
}

static bool read_disk(struct ledger *l, const json_t *o)
{
    struct ledger_disk *d = &l->disk[l->disks_n++];
    uint64_t mark = field_unsigned(o, "mark");

    *d = (struct ledger_disk){.node = cas_number(o, "node"),
                              .incarnation = cas_number(o, "incarnation"),
                              .flush_ms = cas_number(o, "flush_ms"),
                              .writer = cas_number(o, "writer"),
                              .writer_ms = cas_number(o, "writer_ms"),
                              .is_inherited = field_flag(o, "inherited"),
                              .is_closed = field_flag(o, "closed")};
    if (json_object_get(o, "closed") == NULL) { /* written by release 0.2 */
        d->is_closed = d->is_inherited && mark < mark_first(d->incarnation);
    }
    (void)marks_raise(&l->marks, d->node, mark);
    read_origin(o, "origin", d->is_inherited, &d->keys.present);
    read_origin(o, "former_origin", false, &d->keys.former);
    return read_keys(o, &d->keys);
}

static bool read_kept(struct ledger *l, const json_t *o)
{
    struct ledger_kept *k = &l->kept[l->kept_n++];

    *k = (struct ledger_kept){.node = cas_number(o, "node"),
                              .id = cas_number(o, "id"),
                              .is_aside = field_flag(o, "aside")};
    return read_keys(o, &k->keys);
}

static bool read_caches(struct ledger *l, const json_t *caches)
{
    bool good = json_array_size(caches) <= CLUSTER_MAX;

    for (; good && l->caches_n < json_array_size(caches); l->caches_n++) {
        const json_t *o = json_array_get(caches, l->caches_n);

        l->cache[l->caches_n].node = cas_number(o, "node");
        good = read_keys(o, &l->cache[l->caches_n].keys);
    }
    return good;
}

bool cas_disks_read(struct cas_disks *d, const json_t *row)
{
    const json_t *disks = json_object_get(row, "disks"), *kept = json_object_get(row, "kept");
    const json_t *gaps = json_object_get(row, "gaps"), *losses = json_object_get(row, "losses");
    struct ledger *l = &d->ledger;
    bool good = json_array_size(disks) <= CLUSTER_MAX && json_array_size(kept) <= LEDGER_KEPT_MAX &&
                json_array_size(gaps) <= LEDGER_GAPS_MAX &&
                read_key(row, "marks_key", d->marks_key.b);

    memset(l, 0, sizeof(*l));
    d->has_marks_key = good;
    l->keys_drawn = field_unsigned(row, "keys_drawn");
    l->marks_key_number = field_unsigned(row, "marks_key_number");
    while (good && l->disks_n < json_array_size(disks)) {
        good = read_disk(l, json_array_get(disks, l->disks_n));
    }
    while (good && l->kept_n < json_array_size(kept)) {
        good = read_kept(l, json_array_get(kept, l->kept_n));
    }
    for (; good && l->gaps_n < json_array_size(gaps); l->gaps_n++) {
        const json_t *o = json_array_get(gaps, l->gaps_n);

        l->gap[l->gaps_n] = (struct ledger_gap){cas_number(o, "node"), cas_number(o, "heir"),
                                                field_unsigned(o, "ended")};
    }
    l->losses = (struct ledger_losses){.unflushed_epoch = field_unsigned(losses, "unflushed_epoch"),
                                       .old_disk_epoch = field_unsigned(losses, "old_disk_epoch"),
                                       .old_disk_node = cas_number(losses, "old_disk_node"),
                                       .is_unannounced = field_flag(losses, "unannounced")};
    return good && read_caches(l, json_object_get(row, "caches"));
}

/* ---- writing ---- */

/* Takes `o` over. Returns NULL if memory runs out. */
static json_t *with_keys(json_t *o, const struct ledger_keys *keys)
{
    if (cas_disks_add_keys(o, "", keys) != 0) {
        json_decref(o);
        return NULL;
    }
    return o;
}

static json_t *origin_json(const struct ledger_key *key)
{
    return json_pack("{s:I,s:b}", "number", (json_int_t)key->number, "inherited",
                     key->is_inherited);
}

static json_t *disk_json(const struct ledger *l, const struct ledger_disk *d, bool *failed)
{
    json_t *o =
        json_pack("{s:i,s:I,s:I,s:I,s:b,s:b,s:I,s:i}", "flush_ms", (int)d->flush_ms, "node",
                  (json_int_t)d->node, "incarnation", (json_int_t)d->incarnation, "mark",
                  (json_int_t)marks_get(&l->marks, d->node), "inherited", d->is_inherited, "closed",
                  d->is_closed, "writer", (json_int_t)d->writer, "writer_ms", (int)d->writer_ms);

    if (l->keys_drawn != 0) {
        *failed |= json_object_set_new(o, "origin", origin_json(&d->keys.present)) != 0;
    }
    if (d->keys.has_former) {
        *failed |= json_object_set_new(o, "former_origin", origin_json(&d->keys.former)) != 0;
    }
    return with_keys(o, &d->keys);
}

static json_t *row_json(const struct cas_disks *all, bool *failed)
{
    const struct ledger *l = &all->ledger;
    json_t *disks = json_array(), *kept = json_array(), *gaps = json_array();

    for (const struct ledger_disk *d = l->disk; d < l->disk + l->disks_n; d++) {
        *failed |= json_array_append_new(disks, disk_json(l, d, failed)) != 0;
    }
    for (const struct ledger_kept *k = l->kept; k < l->kept + l->kept_n; k++) {
        json_t *o = json_pack("{s:I,s:I,s:b}", "node", (json_int_t)k->node, "id", (json_int_t)k->id,
                              "aside", k->is_aside);

        *failed |= json_array_append_new(kept, with_keys(o, &k->keys)) != 0;
    }
    for (const struct ledger_gap *g = l->gap; g < l->gap + l->gaps_n; g++) {
        *failed |= json_array_append_new(
                       gaps, json_pack("{s:I,s:I,s:I}", "node", (json_int_t)g->node, "heir",
                                       (json_int_t)g->heir, "ended", (json_int_t)g->ended)) != 0;
    }
    return json_pack("{s:o,s:o,s:o,s:{s:I,s:I,s:I,s:b},s:o}", "disks", disks, "kept", kept, "gaps",
                     gaps, "losses", "unflushed_epoch", (json_int_t)l->losses.unflushed_epoch,
                     "old_disk_epoch", (json_int_t)l->losses.old_disk_epoch, "old_disk_node",
                     (json_int_t)l->losses.old_disk_node, "unannounced", l->losses.is_unannounced,
                     "marks_key", cas_disks_key_json(all->marks_key.b));
}

static json_t *caches_json(const struct ledger *l, bool *failed)
{
    json_t *caches = json_array();

    for (const struct ledger_cache *k = l->cache; k < l->cache + l->caches_n; k++) {
        json_t *o = json_pack("{s:I}", "node", (json_int_t)k->node);

        *failed |= json_array_append_new(caches, with_keys(o, &k->keys)) != 0;
    }
    return caches;
}

void cas_disks_put(struct cas *c, const struct config_register *next, struct cas_batch *b)
{
    struct ledger *l = &c->disks.ledger;
    json_t *row;

    ledger_forget_former(l, next);
    if (!l->has_changed && (l->disks_n == 0 || (b->n == 0 && next->version == c->reg.version))) {
        return;
    }
    row = row_json(&c->disks, &b->failed);
    b->failed |= row == NULL;
    if (l->caches_n != 0 && json_object_set_new(row, "caches", caches_json(l, &b->failed)) != 0) {
        b->failed = true;
    }
    if (l->keys_drawn != 0) {
        json_t *numbers = json_pack("{s:I,s:I}", "keys_drawn", (json_int_t)l->keys_drawn,
                                    "marks_key_number", (json_int_t)l->marks_key_number);

        b->failed |= json_object_update_new(row, numbers) != 0;
    }
    cas_batch_put(b, "disks", "all", row);
    l->has_changed = false;
}

/* ---- marks ---- */

static void merge(struct cas_disks *all, const json_t *text)
{
    struct marks shown;

    if (all->has_marks_key && marks_from_text(&all->marks_key, json_string_value(text), &shown)) {
        ledger_take_marks(&all->ledger, &shown);
    }
}

static json_t *marks_json(const struct cas_disks *all)
{
    char text[MARKS_TEXT_MAX];

    marks_to_text(&all->marks_key, &all->ledger.marks, text);
    return json_string(text);
}

void cas_marks_load(struct cas *c)
{
    json_t *note = c->store == NULL ? NULL : cas_store_read_note(c->store, MARKS_NOTE);

    merge(&c->disks, note);
    c->disks.ledger.has_new_marks = false;
    json_decref(note);
}

void cas_marks_add(const struct cas *c, json_t *to)
{
    if (c->disks.ledger.disks_n != 0) {
        (void)json_object_set_new(to, "disk_marks", marks_json(&c->disks));
    }
}

bool cas_marks_take(struct cas *c, const json_t *from)
{
    json_t *note;

    merge(&c->disks, json_object_get(from, "disk_marks"));
    if (c->disks.ledger.has_new_marks && !c->broken) {
        note = marks_json(&c->disks);
        c->broken = cas_store_note(c->store, MARKS_NOTE, note, &c->broken_why) != OK;
        c->disks.ledger.has_new_marks = false;
        json_decref(note);
    }
    return !c->broken;
}
