// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_CLOUD_JUMP_HOST_H
#define CLI_CLOUD_JUMP_HOST_H

/*
 * What the owner's folder knows about the SSH jump host of a cluster in a cloud. The module's
 * output describes the host. A copy in jump_host.json spares later commands the run of OpenTofu,
 * and ssh_config and ssh_known_hosts are made from it.
 */

#include "common/result.h"
#include "os/address.h"
#include "trusted/config/explain.h"

#include <limits.h>

#define JUMP_HOST_ALIAS "avocado-jump"
#define JUMP_HOST_CONFIG "ssh_config"
#define JUMP_HOST_VARIABLE "jump_host_user_key"

enum { JUMP_TARGETS_MAX = 16 };

struct jump_host {
    char dir[PATH_MAX], tofu_dir[PATH_MAX];
    char user_key[PATH_MAX]; /* the file that `owner init --jump-host` has named, or empty */

    /* From jump_host_load: */
    char address[ADDRESS_IP_TEXT], host_key[128];
    struct address targets[JUMP_TARGETS_MAX]; /* to which it forwards */
    size_t targets_n;
};

/* Whether the cluster of this folder has a jump host, or will have one after the next apply. */
bool jump_host_find(const char *dir, struct jump_host *ret);
/* Reads the description, and writes the files for ssh. It asks OpenTofu if the folder has no copy,
 * or if `refreshes` is set. USAGE, UNAVAILABLE, IO */
enum err jump_host_load(struct jump_host *h, bool refreshes, struct explain *why);
/* The length of "TYPE BASE64" at the start of `text`, or 0 if that is no public SSH key. */
size_t jump_host_key_length(const char *text);

#endif
