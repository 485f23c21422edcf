// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_DIAGNOSIS_H
#define CLI_OWNER_DIAGNOSIS_H

/*
 * Says why a cloud's VMs are refused or silent, and keeps what a bug report needs in the folder
 * `diagnosis` of the owner's folder (docs/operate/clouds/troubleshooting.md).
 */

#include "cli/owner/vms.h"

/* ---- diagnosis.c ---- */

/* After vms_attest_all: prints and saves what is wrong with each VM, and adds that to v->details.
 * Returns false, after a warning, if the files cannot be written. */
bool diagnosis_run(struct vms *v);

/* ---- diagnosis_files.c. False: errno says why. ---- */

/* Copies a release's lists into the owner's folder, because they have the image's events. A
 * failure is only a warning. */
void diagnosis_keep_lists(const char *dir, const char *const *paths, size_t n);
/* Returns the copy on the heap, or NULL. */
char *diagnosis_read_lists(const char *dir);

struct diagnosis_vm {
    const json_t *evidence, *logs; /* as the CAS has sent them */
    const json_t *findings;
};
/* Replaces the files of the VM with this index. */
bool diagnosis_save_vm(const char *dir, uint32_t index, const struct diagnosis_vm *vm);
bool diagnosis_save_summary(const char *dir, const json_t *summary);
/* Writes a tar archive of the files that these functions have saved, and of nothing else. */
bool diagnosis_pack(const char *dir, const char *archive);

#endif
