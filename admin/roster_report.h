// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_ROSTER_REPORT_H
#define ADMIN_ROSTER_REPORT_H

/* Turns the CAS's lists "unfit", "firmware" and "exposed_keys" into sentences (ROS-9). */

#include <jansson.h>

enum roster_topic {
    ROSTER_UNFIT,
    ROSTER_FIRMWARE_REFUSED,
    ROSTER_FIRMWARE_ANNOUNCED,
    ROSTER_FIRMWARE_EXCUSED, /* Only the emergency admits it. */
    ROSTER_KEYS_EXPOSED,
    ROSTER_KEYS_ROTATED,
    ROSTER_TOPICS_N,
};

/* The name of the topic's alarm, in capitals. */
const char *roster_topic_name(enum roster_topic topic);
/* Names the programs, and says what to do. NULL: the topic concerns none in this answer. */
json_t *roster_topic_text(const json_t *answer, enum roster_topic topic);
/* Prints a line for each topic from `first` to `last` that concerns a program. */
void roster_print(const json_t *answer, enum roster_topic first, enum roster_topic last);

#endif
