// SPDX-License-Identifier: Apache-2.0
/* The level of the cluster: who may join at it, when it rises, and the owner's hold on it. */
#include "trusted/cas/cas_internal.h"

static bool read_level(const json_t *j, uint32_t *ret)
{
    json_int_t level = json_is_integer(j) ? json_integer_value(j) : -1;

    *ret = (uint32_t)level;
    return level >= 0 && level <= LEVEL_LIMIT;
}

bool cas_level_read(struct cas_turn *t, struct levels *ret)
{
    const json_t *pair = json_object_get(t->body, "levels");
    struct levels known = {0};

    if (pair != NULL &&
        (!read_level(json_array_get(pair, 0), &known.oldest) ||
         !read_level(json_array_get(pair, 1), &known.newest) || known.oldest > known.newest)) {
        cas_refuse(t, 400, "MALFORMED", "levels: permitted is [oldest, newest], each 0 to %d",
                   LEVEL_LIMIT);
        return false;
    }
    *ret = known;
    return true;
}

bool cas_level_admits(struct cas_turn *t)
{
    uint32_t level = t->c->cluster.level;
    struct levels known;

    if (!cas_level_read(t, &known)) {
        return false;
    }
    if (!levels_include(known, level)) {
        cas_refuse(t, 409, "LEVEL",
                   "the cluster is at level %u and this program knows levels %u to %u; %s", level,
                   known.oldest, known.newest,
                   known.newest < level
                       ? "a level is never lowered: run the release that the other members run"
                       : "upgrade the cluster to a release in between first");
        return false;
    }
    return true;
}

void cas_level_raise(struct cas_turn *t, struct config_register *next, struct cas_batch *b)
{
    uint32_t newest[CLUSTER_MAX] = {0};

    for (uint32_t i = 0; i < next->current.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(t->c, next->current.members[i].incarnation);

        newest[i] = claim == NULL ? 0 : claim->levels.newest;
    }
    if (t->c->level_held || !register_raise(next, newest, LEVEL_NEWEST)) {
        return;
    }
    cas_batch_audit(b, t->r->now_s, "level", "register", "level %u follows level %u",
                    next->next.level, next->current.level);
}

void cas_level_describe(const struct cas *c, json_t *to)
{
    (void)json_object_set_new(to, "level", json_integer(c->cluster.level));
    (void)json_object_set_new(to, "level_held", json_boolean(c->level_held));
    (void)json_object_set_new(to, "levels", json_pack("[i,i]", LEVEL_FLOOR, LEVEL_NEWEST));
}

void cas_on_level(struct cas_turn *t)
{
    const json_t *hold = json_object_get(t->body, "hold");
    struct config_register next = t->c->reg;
    bool was_held = t->c->level_held;
    struct cas_batch b;
    json_t *answer;

    if (!cas_is_owner(t)) {
        return;
    }
    if (!json_is_boolean(hold)) {
        cas_refuse(t, 400, "USAGE", "say \"hold\": true to keep the level, false to let it rise");
        return;
    }
    cas_batch_start(t->c, &b);
    t->c->level_held = json_is_true(hold);
    if (t->c->level_held != was_held) {
        cas_batch_put(&b, "meta", "level", json_pack("{s:b}", "held", t->c->level_held));
        cas_batch_audit(&b, t->r->now_s, "level", "owner", "level %u %s", t->c->cluster.level,
                        was_held ? "may rise" : "is held");
    }
    if (!cas_register_commit(t, &next, &b)) {
        t->c->level_held = was_held;
        return;
    }
    answer = json_object();
    cas_level_describe(t->c, answer);
    cas_answer(t, 200, answer);
}
