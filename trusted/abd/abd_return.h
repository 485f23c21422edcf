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
/* When the pause ends: applies or drops the commits that some source had accepted (STG-14). After
 * a failure for memory, the member has to stay paused. It also has to after BUSY, which means that
 * other shards are applying their parts (STG-47). Call it again in both cases. */
enum err abd_return_finish_commits(struct abd *a, struct abd_out *scratch);
/* Whether that has yet to succeed since the member was paused. */
bool abd_return_has_commits(const struct abd *a);
/* After that, if all members of the group were paused: every named write begun so far has ended. */
void abd_return_end_writes(struct abd *a);

#endif
