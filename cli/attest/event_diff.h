// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_EVENT_DIFF_H
#define CLI_ATTEST_EVENT_DIFF_H

/* Explains an unexpected register: compares a guest's event log with the events of the image. */

#include "common/bytes.h"

#include <jansson.h>

/* In a release's list, each value is followed by a line of this form for each of its events. */
#define EVENT_DIFF_PREFIX "#   event "

struct event_diff {
    const char *name, *quoted; /* the register, and its value in verified evidence, in hex */
    struct bytes log;          /* not trusted; empty if there is none */
    const char *list, *cloud;  /* the text of the release's list, which may be empty */
    const json_t *accepted;    /* the policy's set of registers; other values are ignored */
};

/*
 * Returns an object with the sentence "finding". If the log reproduces the quoted value, there is
 * also "events", with a text for each logged one. If the list has the image's events too, "logged"
 * and "expected" describe the first pair that differs.
 */
json_t *event_diff(const struct event_diff *d);

#endif
