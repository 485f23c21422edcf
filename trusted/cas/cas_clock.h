// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_CAS_CLOCK_H
#define TRUSTED_CAS_CAS_CLOCK_H

/*
 * What time it is, whatever the host's clock says of late. CAS-28, CAS-29;
 * ADR 132
 *
 * steady_s counts what has gone by, and nothing else: ages of nonces, silence of members.
 *
 * time_s is the time by which certificates are judged. It never goes back, not even over a restart,
 * and follows the clock ahead only when nobody who renews in time can be hurt by that. For the same
 * reason it stands still while the CAS is out of reach.
 *
 * The later of time_s and the clock dates certificates, and judges what vendors have signed.
 *
 * Pure: readings in, time out.
 */

#include "trusted/attest/attest.h"

/* What a vendor has said to us. */
struct cas_vendor {
    uint64_t signed_s;   /* the newest of its statements that we accepted was signed then */
    uint32_t evaluation; /* the highest TCB evaluation number among them */
};

struct cas_clock {
    bool is_running;            /* there was a reading in this process */
    uint64_t wall_s, up_s;      /* the last one */
    uint64_t first_s, steady_s; /* at the first reading, and now */
    uint64_t reached_s;         /* `steady_s` at the last cas_clock_note_reached; 0: none */
    uint64_t time_s;            /* 0: never had one */
    uint64_t lead_s;  /* the clock has been ahead of `time_s` by at least this; 0: it is not */
    uint64_t ahead_s; /* and for so long */
    uint64_t kept_s;  /* `time_s` in the state */
    bool has_news;    /* of vendors, that the state does not have */
    uint64_t born_s;  /* no vendor's statement that we accept is from before our founding */
    struct cas_vendor vendor[ATTEST_KINDS_N];
};

/* A reading of the clock (Unix time) and of one that cannot be set (seconds since whenever; 0:
 * there is none, and the clock is believed whenever it goes ahead). Certificates live for life_s.
 */
void cas_clock_read(struct cas_clock *c, uint64_t wall_s, uint64_t up_s, uint64_t life_s);
/* A majority of the members reaches the CAS, so clients can be expected to renew. */
void cas_clock_note_reached(struct cas_clock *c);
/* A member was told this time by us, perhaps before a restart. */
void cas_clock_witness(struct cas_clock *c, uint64_t told_s);
/* Unix time for what is issued now. */
uint64_t cas_clock_dated(const struct cas_clock *c);
/* The earliest time at which evidence may be judged whose collateral may be so old (0: no limit).
 */
uint64_t cas_clock_floor(const struct cas_clock *c, enum attest_kind kind, uint64_t max_age_s);
/* Evidence was accepted: what the vendor has said. */
void cas_clock_learn(struct cas_clock *c, const struct attest_verdict *v);
/* It belongs into the state with the next commit; it is there. */
bool cas_clock_is_due(const struct cas_clock *c);
void cas_clock_kept(struct cas_clock *c);

#endif
