// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_EVIDENCE_SOFTWARE_FOUND_H
#define TRUSTED_EVIDENCE_SOFTWARE_FOUND_H

/* Founds a deployment's platform for software.h: its root, keys, statements and lists. */

#include "trusted/evidence/software.h"
#include "trusted/pki/pki.h"

enum {
    SOFTWARE_FILES_N = 9,
    SOFTWARE_SVN = 2, /* component SVN of a platform that is up to date; 1: out of date */
};

/* One file of a deployment; names as collateral has them (ATT-2), and three more. */
struct software_file {
    const char *name;
    bool is_secret;
    uint8_t *p; /* heap; secret ones are wiped by software_files_free */
    size_t n;
};
struct software_files {
    struct software_file file[SOFTWARE_FILES_N];
};

struct software_wishes {
    uint64_t now_s;
    uint32_t days;               /* how long certificates, lists and statements hold */
    uint32_t platform_svn;       /* SOFTWARE_SVN; less makes a platform that is out of date */
    uint32_t evaluation;         /* generation of the statements, from 1 */
    const struct pki_pair *root; /* NULL: a new one; else everything anew under this root */
};

/* Makes root_ca.pem, root_key.pem, pck_chain.pem, pck_key.pem, tcb_info.json, qe_identity.json,
 * tcb_signing_chain.pem, pck_crl.der, root_ca_crl.der. USAGE, IO; *why is one line. */
enum err software_found(const struct software_wishes *w, struct software_files *ret,
                        struct explain *why);
void software_files_free(struct software_files *f);
/* The contents by name; n == 0: no such file. */
struct bytes software_file_get(const struct software_files *f, const char *name);

#endif
