// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_PROGRAMS_H
#define TRUSTED_CAS_CAS_PROGRAMS_H

/*
 * Where the owner and the supervisors of machines leave word for each other about restarts and
 * upgrades (CAS-69). Nothing of it is stored: both sides repeat themselves every few seconds.
 */

#include "trusted/cas/cas_fleet.h"
#include "trusted/cas/group/cas_seats.h"

enum { CAS_PROGRAMS_TEXT = 128, CAS_PROGRAMS_LINE = 512, CAS_SUPERVISORS_MAX = CLUSTER_MAX + 8 };

struct cas_supervisor {
    uint64_t until_s;                      /* clock.steady_s; after that the entry is free */
    uint32_t node;                         /* 0: it keeps a CAS, */
    char address[CAS_SEAT_ADDRESS_MAX];    /* which serves there */
    char run[CAS_PROGRAMS_TEXT];           /* drawn at its start */
    char release[CAS_PROGRAMS_TEXT];       /* a digest of its programs */
    char trouble[CAS_PROGRAMS_LINE];       /* why it has not obeyed */
    char gateway[24], gateway_program[72]; /* the state of its gateway, and that one's hash */
    uint32_t gateway_port;
    char check[24];  /* the check whose result is in `trouble` */
    bool is_keyless; /* Anybody may have sent this report. */
    bool is_hybrid;  /* It came with a post-quantum key exchange. */
    /* CAS-93: a `run` that returns after another one shows that two machines report. */
    char former_run[CAS_PROGRAMS_TEXT];
    uint64_t doubled_until_s;
};

struct cas_programs {
    struct cas_supervisor supervisor[CAS_SUPERVISORS_MAX];
    /* The owner's order, to the supervisor of this `run`: */
    uint64_t until_s;
    char run[CAS_PROGRAMS_TEXT], release[CAS_PROGRAMS_TEXT], folder[CAS_PROGRAMS_LINE];
    char check[24];      /* If set, all supervisors check whether they could start `release`. */
    bool is_for_replica; /* The other programs of the machine keep running. */
};

/* What the supervisor of a CAS shows, and a CAS that has lost its seal key (QRM-11). */
struct cas_id cas_programs_pass(const struct cas_id *seat);

struct cas;
/* Adds what the node's supervisor has reported of its gateway, if anything. */
void cas_programs_describe_gateway(const struct cas *c, uint32_t node, json_t *to);
/* CTL-20: a new array that names the supervisors with a key and a classical key exchange. */
json_t *cas_programs_classical(const struct cas *c);

struct cas_turn;
void cas_on_programs(struct cas_turn *t);
void cas_on_restart(struct cas_turn *t);
/* Whether the request has the pass of this seat. */
bool cas_programs_shows_pass(const struct cas_turn *t, const struct cas_id *seat);
/* The address of the member whose pass the request has; NULL: it has none. */
const char *cas_programs_address_of_pass(const struct cas_turn *t);

#endif
