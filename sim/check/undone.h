// SPDX-License-Identifier: Apache-2.0
#ifndef SIM_CHECK_UNDONE_H
#define SIM_CHECK_UNDONE_H

/* What a power cut may take from a history when members have a flush interval (DUR-20). */

#include "sim/run.h"

/* Before the verdict: a plain write that was not flushed when a process ended counts as of unknown
 * outcome, and a plain read of that time does not count. All other operations must stand. */
void undone_excuse(struct run *r);

#endif
