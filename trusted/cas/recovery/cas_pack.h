// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CAS_RECOVERY_CAS_PACK_H
#define TRUSTED_CAS_RECOVERY_CAS_PACK_H

/*
 * QRM-20: the root key for any m of n holders of recovery keys. A pack is public:
 *
 *   {"need": m, "holders": [{"key": fingerprint, "share": CMS, "hash": of the share}],
 *    "sets": {holders as bits: the root in a box under their shares}}
 */

#include "trusted/cas/group/cas_box.h"
#include "trusted/pki/wrap.h"

enum { CAS_HOLDERS_MAX = 9, CAS_PACK_MAX = 64 << 10 };

/* USAGE, IO */
enum err cas_pack_make(const struct secret *root, const char *holders_pem, uint32_t need,
                       json_t **ret, struct explain *why);
/* The holder whose share this is; -1: nobody's. */
int cas_pack_holder(const json_t *pack, const struct secret *share);
/* With the shares of exactly the holders in `set`. */
bool cas_pack_open(const json_t *pack, const struct secret shares[static CAS_HOLDERS_MAX],
                   uint32_t set, struct secret *ret_root);

#endif
