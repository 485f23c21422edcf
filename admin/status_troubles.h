// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_STATUS_TROUBLES_H
#define ADMIN_STATUS_TROUBLES_H

/* The lines of `avocado status` about full and slow disks, and about nodes that have ended. */

#include <jansson.h>

/* From the section `disk` of a node's report, which may be NULL. */
void status_troubles_print_disk(const char *node, const json_t *disk);
/* The same for all nodes, from the CAS's health. */
void status_troubles_print_disks(const json_t *health);
void status_troubles_print_ends(const json_t *health);
/* A line if the disk of this folder is full. */
void status_troubles_print_folder(const char *path);

#endif
