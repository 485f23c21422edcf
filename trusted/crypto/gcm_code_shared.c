// SPDX-License-Identifier: Apache-2.0
#include "trusted/crypto/gcm_code.h"

#ifdef HAVE_IPSEC_MB

static const uint64_t CPU_NEEDS = IMB_FEATURE_AESNI | IMB_FEATURE_PCLMULQDQ;

/* Whether an instruction works on more than one block. Version 2 says of which kind the functions
 * are that it took; with version 1 it follows from the processor, for AVX-512. */
static bool is_wide(const IMB_MGR *mgr)
{
#if IMB_VERSION_NUM >= IMB_VERSION(2, 0, 0)
    return mgr->used_arch_type >= 2;
#else
    const uint64_t wide = IMB_FEATURE_VAES | IMB_FEATURE_VPCLMULQDQ;

    return mgr->used_arch == IMB_ARCH_AVX512 && (mgr->features & wide) == wide;
#endif
}

static const char *name_of(const IMB_MGR *mgr)
{
    switch (mgr->used_arch) {
    case IMB_ARCH_AVX512:
        return is_wide(mgr) ? "ipsec-mb avx512-vaes" : "ipsec-mb avx512";
    case IMB_ARCH_AVX2:
        return is_wide(mgr) ? "ipsec-mb avx2-vaes" : "ipsec-mb avx2";
    case IMB_ARCH_SSE:
        return "ipsec-mb sse";
#if IMB_VERSION_NUM < IMB_VERSION(2, 0, 0)
    case IMB_ARCH_AVX:
        return "ipsec-mb avx";
    case IMB_ARCH_NOAESNI: /* slow, and not in constant time */
#endif
    case IMB_ARCH_NONE:
        return NULL;
    default: /* of a processor that is newer than these names */
        return "ipsec-mb unnamed";
    }
}

/* The direct calls need no job manager; it is the table that init_mb_mgr_auto fills with the
 * functions for this CPU. */
bool gcm_code_find(struct gcm_code *ret)
{
    IMB_MGR *mgr = (imb_get_feature_flags() & CPU_NEEDS) == CPU_NEEDS ? alloc_mb_mgr(0) : NULL;

    if (mgr == NULL) {
        return false;
    }
    init_mb_mgr_auto(mgr, NULL);
    *ret = (struct gcm_code){imb_get_errno(mgr) == 0 ? name_of(mgr) : NULL, mgr->gcm256_pre,
                             mgr->gcm256_enc, mgr->gcm256_dec};
    free_mb_mgr(mgr);
    return ret->name != NULL;
}

bool gcm_code_exists(void)
{
    return (imb_get_feature_flags() & CPU_NEEDS) == CPU_NEEDS;
}

#else

typedef int gcm_code_none; /* ISO C forbids an empty file. */

#endif
