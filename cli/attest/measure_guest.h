// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_MEASURE_GUEST_H
#define CLI_ATTEST_MEASURE_GUEST_H

/* avocado measure --kind snp|tdx FIRMWARE */

#include "admin/cli.h"

/* The options as they were given; NULL or 0 where not. */
struct measure_guest {
    const char *kind, *kernel, *initrd, *append, *vcpu_type, *features;
    uint64_t vcpus;
    bool two_pass;
};

bool measure_guest_is_asked(const struct measure_guest *o);
/* Prints the launch measurement. Returns the exit code. */
int measure_guest(const struct cli *c, const struct measure_guest *o, const char *firmware);

#endif
