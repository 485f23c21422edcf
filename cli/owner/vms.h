// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_VMS_H
#define CLI_OWNER_VMS_H

/* What the owner learns about guests that run all roles: from their own evidence, which their
 * member of the CAS gives even while it is refused, and from the cluster. VM i + 1 has the i-th
 * address of the policy's role `cas`. A set of VMs has bit i for it. */

#include "cli/owner/owner_home.h"

struct vm {
    /* OK: its evidence is genuine and fresh, and meets the policy except for a cloud's firmware. */
    enum err err;
    struct explain why;
    json_t *registers;                    /* {NAME: HEX}; NULL unless it is OK */
    uint8_t key_hash[HTTPS_KEY_HASH_LEN]; /* differs after each boot */
    bool has_state;                       /* It has joined a CAS. */
};

/* Begins zeroed, except for the first three members. */
struct vms {
    const struct cli *cli;
    struct owner_home *home;
    const char *accept_firmware; /* the option, or NULL */
    struct vm at[CAS_GUESTS_MAX];
};

/* ---- vms.c ---- */

uint32_t vms_count(const struct vms *v);
unsigned vms_all(const struct vms *v);
unsigned vms_attested(const struct vms *v);
const char *vms_host(const struct vms *v, uint32_t i, char to[static HTTPS_HOST_MAX + 1]);
/* Asks one VM for evidence. */
void vms_attest(struct vms *v, uint32_t i);
/* Asks all, and waits for those that do not answer yet. Returns the error of one that has failed:
 * AUTH, UNAVAILABLE. */
enum err vms_attest_all(struct vms *v, uint64_t wait_ms, struct explain *why);
void vms_free(struct vms *v);

/* In these, `members` is the answer of /v1/members. NULL: no node has the VM's address. */
const json_t *vms_node(const struct vms *v, const json_t *members, uint32_t i);
/* Whether node, member of the CAS and gateway of each VM in the set serve. */
bool vms_are_healthy(const struct vms *v, const json_t *members, unsigned set, struct explain *why);

/* A wait that prints what it waits for. */
struct vms_wait {
    uint64_t until_ms;
    struct explain printed;
};
/* Pauses before the next attempt. Returns false if the time is up. */
bool vms_wait_more(const struct vms *v, struct vms_wait *wait, const struct explain *why);

/* ---- firmware.c: these do nothing outside a cloud ---- */

/* Shows the values of attested VMs that the policy lacks, and gets the owner's consent. POLICY */
RESULT firmware_confirm(const struct vms *v, struct explain *why);
/* Adds the values of the attested VMs to the policy, or with `prunes` keeps only these. The result
 * goes to the CAS, or if that is NULL only into the folder. Call firmware_confirm first. */
RESULT firmware_admit(const struct vms *v, const struct cas_link *cas, bool prunes,
                      struct explain *why);
/* Prints " --accept-firmware LIST" with all values of the policy, for `avocado verify`. */
void firmware_print_option(const struct owner_home *g);

/* ---- vms_recover.c: the steps before and after the recovery of the CAS ---- */

/* Gets consent to new firmware. *ret_serves: the CAS needs no recovery. */
RESULT vms_begin_recovery(struct vms *v, bool *ret_serves, struct explain *why);
/* Puts that firmware in force, and waits until all roles of the running VMs serve. */
RESULT vms_finish_recovery(struct vms *v, struct explain *why);

#endif
