// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_VMS_H
#define CLI_OWNER_VMS_H

/* What the owner learns about guests that run all roles: from their own evidence, which their
 * member of the CAS gives even while it is refused, and from the cluster. VM i + 1 has the i-th
 * address of the policy's role `cas`. A set of VMs has bit i for it. */

#include "cli/owner/owner_home.h"

struct vm {
    /* OK: its evidence is genuine and fresh, and meets the policy except for what the owner can
     * accept in a cloud: the provider's firmware, and old firmware of the processor. */
    enum err err;
    struct explain why;
    json_t *registers;   /* {NAME: HEX}; NULL unless it is OK */
    bool has_state;      /* It is OK, and has joined a CAS. */
    bool is_unreachable; /* It has neither accepted nor refused the connection. */

    /* These are set for a refused VM too, if it has sent evidence. */
    json_t *evidence;                     /* as in /v1/evidence */
    json_t *failures;                     /* [{"rule", "found", "wanted"}] */
    json_t *machine;                      /* emergency_describe_machine; NULL unless it verifies */
    uint8_t key_hash[HTTPS_KEY_HASH_LEN]; /* differs after each boot */
    bool claims_state;
};

/* Begins zeroed, except for the first three members. */
struct vms {
    const struct cli *cli;
    struct owner_home *home;
    const char *accept_firmware; /* the option, or NULL */
    struct vm at[CAS_GUESTS_MAX];
    bool accepts_old_firmware; /* The owner has consented in the last firmware_confirm. */
    json_t *details;           /* further keys for the JSON of a failure, or NULL */
};

/* ---- vms.c ---- */

uint32_t vms_count(const struct vms *v);
unsigned vms_all(const struct vms *v);
unsigned vms_attested(const struct vms *v);
const char *vms_host(const struct vms *v, uint32_t i, char to[static HTTPS_HOST_MAX + 1]);
/* HOST:PORT, at which this machine reaches the VM's member of the CAS. */
const char *vms_address(const struct vms *v, uint32_t i);
/* Asks one VM for evidence. */
void vms_attest(struct vms *v, uint32_t i);
/* Asks all, and waits for those that do not answer yet. Returns the error of one that has failed:
 * AUTH, UNAVAILABLE. */
enum err vms_attest_all(struct vms *v, uint64_t wait_ms, struct explain *why);
void vms_free(struct vms *v);

/* Takes over the value. */
void vms_add_detail(struct vms *v, const char *key, json_t *value);
/* Like cli_fail and cli_fail_err, with v->details. */
__attribute__((format(printf, 4, 5))) int vms_fail(const struct vms *v, int code, const char *name,
                                                   const char *format, ...);
int vms_fail_err(const struct vms *v, enum err err, const char *text);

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

/* ---- vms_silent.c ---- */

/* Sets `why` and `is_unreachable` of a VM that has failed without being refused. */
void vms_explain_silence(struct vms *v, uint32_t i, const struct explain *cause,
                         uint64_t elapsed_ms);

/* ---- firmware.c: these do nothing outside a cloud ---- */

/* Shows the values and versions of attested VMs, and gets the owner's consent to those that the
 * policy refuses. POLICY */
enum err firmware_confirm(struct vms *v, struct explain *why);
/* Adds the values of the attested VMs to the policy, or with `prunes` keeps only these. The result
 * goes to the CAS, or if that is NULL only into the folder. Call firmware_confirm first. */
enum err firmware_admit(const struct vms *v, const struct cas_link *cas, bool prunes,
                        struct explain *why);
/* Prints the options for `avocado verify`: " --accept-firmware LIST" with all values of the policy,
 * and " --allow-emergency" during one. */
void firmware_print_option(const struct owner_home *g);

/* ---- old_firmware.c: processors whose security versions are below the policy ---- */

/* Whether the refused evidence in g->proof would pass if the owner accepted its versions. If it
 * fails for another reason too, *why names that one. */
bool old_firmware_is_acceptable(struct owner_home *g, json_t *machine, struct explain *why);
/* Returns the items of --accept-firmware that this VM needs, as the keys of an object. */
json_t *old_firmware_items(const struct vms *v, uint32_t i);
/* Returns {"versions", "lacks"} with a text for each. */
json_t *old_firmware_describe(const json_t *machine);
/* Prints the versions of all attested VMs, and the fixes that they lack. */
void old_firmware_print_versions(const struct vms *v);
/* Says how the policy would change. `items` are those of all VMs. */
void old_firmware_print_effect(const struct vms *v, const json_t *items);
bool old_firmware_is_refused(const struct vms *v);
/* Changes the policy in memory, so that it admits the versions of the attested VMs. USAGE */
enum err old_firmware_admit(const struct vms *v, struct explain *why);

/* ---- vms_recover.c: the steps before and after the recovery of the CAS ---- */

/* Gets consent to new firmware. *ret_serves: the CAS needs no recovery. */
enum err vms_begin_recovery(struct vms *v, bool *ret_serves, struct explain *why);
/* Puts that firmware in force, and waits until all roles of the running VMs serve. */
enum err vms_finish_recovery(struct vms *v, struct explain *why);

#endif
