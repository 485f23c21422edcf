// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ABD_RETURN_H
#define TRUSTED_ABD_ABD_RETURN_H

/* What a member forgets when a return from disks pauses it, so that no unfinished write outlives
 * the return (DUR-10). */

#include "trusted/abd/abd.h"

/* Before the change of configuration: all operations time out at the next step. */
void abd_return_end_operations(struct abd *a);
/* After it. A result is answered or read only once a majority has applied it, so a proposal that
 * no member has applied was seen by nobody. */
void abd_return_drop_proposals(struct abd *a);
/* After it, if all members of the group are paused: every named write begun so far has ended. */
void abd_return_end_writes(struct abd *a);

#endif
