// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_WIRE_DISK_WIRE_H
#define TRUSTED_WIRE_DISK_WIRE_H

/* The records of a journal (DUR-3). */

/* A record is kind u8 | group u8 | body. Disks keep these numbers. */
enum disk_record {
    DISK_ENTRIES = 1,     /* as in copy_wire.h */
    DISK_DROP = 2,        /* one such entry: a tombstone that was collected */
    DISK_GC = 3,          /* abd_gc_export */
    DISK_GC_SEALED = 4,   /* the same, and its list is sealed */
    DISK_GROUP_EMPTY = 5, /* no body: what was recorded of the group before is void */
    /* DUR-21 */
    DISK_TIME = 6,   /* of all groups; u64: so many milliseconds have passed */
    DISK_PAGE = 7,   /* entries whose heads say how much time is left, as in a copy */
    DISK_TIMER = 8,  /* one such entry, whose value is only that head */
    DISK_GROUPS = 9, /* GROW-11; no body: the group's byte is the number of groups from here on */
    /* STG-12 */
    DISK_NOTES = 10,  /* a page of COPY_NOTES: an accepted commit, or a verdict on one */
    DISK_COMMIT = 11, /* tag 16 | name | the results that were applied, as in commit_wire.h */
    /* DUR-34. Of all groups; i64: timers have skipped so many milliseconds, or
     * were set back | i64: the host's Unix time in milliseconds at this point, or 0 if unknown
     * | u64: how far a correction of that date may set the timers back (EXP-13). */
    DISK_DATE = 12,
};

/* This byte ends a DISK_GROUPS if hash tags decide the slots (GROW-14). The
 * second value says that they decide only the group (GROW-25). */
enum { DISK_HASH_TAGS = 1, DISK_GROUP_HASH_TAGS = 2 };

#endif
