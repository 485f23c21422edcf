// SPDX-License-Identifier: Apache-2.0
/* Lets the simulator link against the product's archives, which do not define these functions. */
#include "client/channels/channels.h"
#include "client/core/core.h"
#include "common/check.h"
#include "trusted/replica/replica.h"

void abd_plant(struct abd *a, uint64_t plants)
{
    CHECK(a != NULL && plants == 0);
}

void channels_plant(struct channels *c, unsigned plants)
{
    CHECK(c != NULL && plants == 0);
}

void core_plant(struct core *c, unsigned plants)
{
    CHECK(c != NULL && plants == 0);
}

void replica_plant(struct replica *r, uint64_t plants)
{
    CHECK(r != NULL && plants == 0);
}

void store_plant(struct store *s, unsigned plants)
{
    CHECK(s != NULL && plants == 0);
}
