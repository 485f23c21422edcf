// SPDX-License-Identifier: Apache-2.0
#include "gateway/search/dictionary.h"

static uint32_t *bucket_of(const struct dictionary *d, enum word_chain chain, uint64_t hash)
{
    const uint64_t mask = (UINT64_C(1) << bit_width(d->end - 1)) - 1;
    const uint64_t i = (hash & mask) < d->end ? hash & mask : hash & mask >> 1;

    return &dictionary_word(d, (uint32_t)i)->buckets[chain];
}

static void link_word(struct dictionary *d, enum word_chain chain, uint32_t id)
{
    struct word *w = dictionary_word(d, id);
    uint32_t *bucket = bucket_of(d, chain, w->hashes[chain]);

    w->next[chain] = *bucket;
    *bucket = id;
}

static uint32_t find_hash(const struct dictionary *d, enum word_chain chain, uint64_t hash,
                          uint32_t after)
{
    if (d->end == 0) {
        return 0;
    }
    uint32_t id = after == 0 ? *bucket_of(d, chain, hash) : dictionary_word(d, after)->next[chain];

    while (id != 0 && dictionary_word(d, id)->hashes[chain] != hash) {
        id = dictionary_word(d, id)->next[chain];
    }
    return id;
}

uint32_t dictionary_find(const struct dictionary *d, struct bytes text)
{
    const uint64_t hash = siphash(d->secret, text);
    uint32_t id = 0;

    do {
        id = find_hash(d, BY_TEXT, hash, id);
    } while (id != 0 && !bytes_equal(word_text(dictionary_word(d, id)), text));
    return id;
}

uint32_t dictionary_find_stem(const struct dictionary *d, struct bytes stem, uint32_t after)
{
    return find_hash(d, BY_STEM, siphash(d->secret, stem), after);
}

/* Adds a free number. Its buckets take their share of the words of one older number's. */
static bool grow(struct dictionary *d)
{
    const uint32_t added = d->end;

    if (added == UINT32_MAX || !column_resize(&d->words, added + 1)) {
        return false;
    }
    *dictionary_word(d, added) = (struct word){};
    d->first_free = d->end++;
    struct word *split = dictionary_word(d, added - (uint32_t)(1ULL << bit_width(added) >> 1));

    for (enum word_chain chain = BY_TEXT; chain < WORD_CHAINS; chain++) {
        uint32_t id = split->buckets[chain];

        split->buckets[chain] = 0;
        for (uint32_t next; id != 0; id = next) {
            next = dictionary_word(d, id)->next[chain];
            link_word(d, chain, id);
        }
    }
    return true;
}

static uint32_t add_new(struct dictionary *d, struct bytes text)
{
    const struct bytes stem = text_stem(d->stemmer, text);

    while (d->first_free == 0) {
        if (!grow(d)) {
            return 0;
        }
    }
    const uint32_t id = d->first_free;
    struct word *w = dictionary_word(d, id);

    if (stem.p == nullptr || (w->text = memory_take(d->memory, text.n + 1)) == nullptr) {
        d->memory->failed = true;
        return 0;
    }
    d->first_free = w->next[BY_TEXT];
    bytes_copy(w->text, text);
    w->size = text.n;
    w->hashes[BY_TEXT] = siphash(d->secret, text);
    w->hashes[BY_STEM] = siphash(d->secret, stem);
    link_word(d, BY_TEXT, id);
    link_word(d, BY_STEM, id);
    return id;
}

uint32_t dictionary_add(struct dictionary *d, struct bytes text)
{
    uint32_t id = dictionary_find(d, text);

    if (id != 0 || (id = add_new(d, text)) != 0) {
        dictionary_word(d, id)->references++;
    }
    return id;
}

void dictionary_release(struct dictionary *d, uint32_t id)
{
    struct word *w = id == 0 ? nullptr : dictionary_word(d, id);

    if (w == nullptr || --w->references > 0) {
        return;
    }
    for (enum word_chain chain = BY_TEXT; chain < WORD_CHAINS; chain++) {
        uint32_t *link = bucket_of(d, chain, w->hashes[chain]);

        while (*link != id) {
            link = &dictionary_word(d, *link)->next[chain];
        }
        *link = w->next[chain];
    }
    memory_give(d->memory, w->text, w->size + 1);
    w->text = nullptr;
    w->next[BY_TEXT] = d->first_free;
    d->first_free = id;
}

bool dictionary_free_last(struct dictionary *d)
{
    if (d->end > 0) {
        const struct word *w = dictionary_word(d, --d->end);

        memory_give(d->memory, w->text, w->size + 1);
    }
    column_resize(&d->words, d->end);
    return d->end > 0;
}
