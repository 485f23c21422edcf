// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_FOLDER_SPACE_H
#define ADMIN_FOLDER_SPACE_H

/* The disk of a cluster's or a machine's folder. The file run/reserve holds some space, which is
 * given up when the disk is full, so that the supervisor and the CAS can still write their
 * files. */

#include <stdbool.h>
#include <stdint.h>

bool folder_space_is_full(int dir);
/* Removes the reserve if the disk is full. */
void folder_space_release(int dir);
/* The same, and makes it again once there is plenty of space. */
void folder_space_tend(int dir);
/* Writes and flushes a file in run/, and in the node's folder for journals if it has one. Returns
 * the errno of the failure, or 0. */
int folder_space_probe(int dir, uint32_t node);

#endif
