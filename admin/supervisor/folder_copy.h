// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_FOLDER_COPY_H
#define ADMIN_SUPERVISOR_FOLDER_COPY_H

/* A copy of a cluster's folder has the keys and addresses of its original, so a command that is
 * meant for the copy would reach the original. This tells such a copy from the folder itself. */

#include <stdbool.h>

/* Whether any process runs in this folder, in whichever PID namespace. */
bool folder_is_in_use(const char *path);

/* Whether nothing runs in this folder, while its cluster runs in another one on this machine. */
bool folder_is_copy(const char *path);

#endif
