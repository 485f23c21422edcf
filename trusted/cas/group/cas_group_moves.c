// SPDX-License-Identifier: Apache-2.0
/* QRM-18: members find each other at new addresses before there is a leader to store them. An
 * address is only a hint, because every message names the seat that it is for. */
#include "trusted/cas/group/cas_group_internal.h"

#include <stdio.h>

static bool has_moved(const struct cas_group *g, int place)
{
    return cas_id_is(&g->move[place].seat, &g->c->seats.at[place].id);
}

const char *group_address(const struct cas_group *g, int place)
{
    return has_moved(g, place) ? g->move[place].address : g->c->seats.at[place].address;
}

/* A member that answers at its address has not moved, so whoever names another one is a copy. */
static bool is_in_place(const struct cas_group *g, int place)
{
    if (g->role == GROUP_LEADS) {
        return place == group_place(g) || lead_hears_seat(g, place);
    }
    return cas_group_is_led(g) && cas_id_is(&g->leader, &g->c->seats.at[place].id);
}

void group_learn_address(struct cas_group *g, const struct cas_id *seat, const char *address)
{
    int place = cas_seats_find(&g->c->seats, seat);

    if (place == CAS_NO_SEAT || address[0] == '\0' ||
        strcmp(address, group_address(g, place)) == 0) {
        return;
    }
    if (is_in_place(g, place)) {
        cas_claimants_note_seat(g->c, place);
    } else if (place != group_place(g)) {
        g->move[place] = (struct group_move){.seat = *seat};
        (void)snprintf(g->move[place].address, CAS_SEAT_ADDRESS_MAX, "%s", address);
    }
}

void group_tell_addresses(const struct cas_group *g, json_t *answer)
{
    int leader = cas_seats_find(&g->c->seats, &g->leader);
    json_t *list = json_pack("[{s:s,s:s}]", "seat", g->c->self.seat.hex, "at", g->c->self.address);

    if (leader != CAS_NO_SEAT) {
        (void)json_array_append_new(
            list, json_pack("{s:s,s:s}", "seat", g->leader.hex, "at", group_address(g, leader)));
    }
    (void)json_object_set_new(answer, "addresses", list);
}

void group_hear_addresses(struct cas_group *g, int place, const json_t *answer)
{
    const json_t *list = json_object_get(answer, "addresses");
    struct group_move *move = &g->move[place];

    if (move->is_tried && (answer == NULL || field_flag(answer, "stray"))) {
        *move = (struct group_move){0};
    }
    move->has_answered = move->is_tried;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const struct cas_id seat = cas_id_read(json_array_get(list, i), "seat");

        group_learn_address(g, &seat, field_text(json_array_get(list, i), "at"));
    }
}

const char *group_proven_address(const struct cas_group *g, int place)
{
    if (place == group_place(g)) {
        return g->c->self.address;
    }
    return g->move[place].has_answered ? group_address(g, place) : g->c->seats.at[place].address;
}
