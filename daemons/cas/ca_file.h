// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CA_FILE_H
#define DAEMONS_CAS_CA_FILE_H

/* The file of `avocado-cas --ca-out`, which nodes and clients read while the CAS changes it. */

#include "trusted/config/cluster.h"

/* A reader finds the former text or this one, whole. Only a file that cannot be exchanged (a
 * device, a mount point, another's file or one in another's folder) is written in place. IO */
enum err ca_file_write(const char *path, const char *pem, struct explain *why);

#endif
