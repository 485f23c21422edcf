// SPDX-License-Identifier: Apache-2.0
#include "trusted/attest/attest_policy_schema.h"

#include <stdcountof.h>

static const struct attest_register_key sgx_registers[ATTEST_LIST_VTPM_KEY] = {
    {"mrenclave", 32},   {"mrsigner", 32},     {"configid", 64},
    {"isvfamilyid", 16}, {"isvextprodid", 16}, {"ppid", 16},
};
static const struct attest_register_key tdx_registers[ATTEST_LIST_VTPM_KEY] = {
    {"mrtd", 48},   {"rtmr0", 48},       {"rtmr1", 48},   {"rtmr2", 48},
    {"rtmr3", 48},  {"mrconfigid", 48},  {"mrowner", 48}, {"mrownerconfig", 48},
    {"mrseam", 48}, {"mrservicetd", 48}, {"ppid", 16},
};
static const struct attest_register_key snp_registers[ATTEST_LIST_VTPM_KEY] = {
    {"measurement", 48},       {"host_data", 32},    {"id_key_digest", 48},
    {"author_key_digest", 48}, {"family_id", 16},    {"image_id", 16},
    {"chip_id", 64},           {"report_id_ma", 32}, {"csp_id", 0},
};

static const cyaml_schema_value_t text_entry = {
    CYAML_VALUE_STRING(CYAML_FLAG_POINTER, char, 0, CYAML_UNLIMITED),
};

#define TEXT(key)                                                                                  \
    CYAML_FIELD_STRING_PTR(#key, CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL,                         \
                           struct attest_raw_section, key, 0, CYAML_UNLIMITED)
#define LIST_AT(key_, member)                                                                      \
    {                                                                                              \
        .key = (key_),                                                                             \
        .data_offset = offsetof(struct attest_raw_section, member.v),                              \
        .count_offset = offsetof(struct attest_raw_section, member.n),                             \
        .count_size = sizeof(uint32_t),                                                            \
        .value = {CYAML_VALUE_SEQUENCE(CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, char *,           \
                                       &text_entry, 1, CYAML_UNLIMITED)},                          \
    }
#define LIST(key) LIST_AT(#key, key)
#define REGISTER(key, i) LIST_AT(#key, list[i])
#define MINIMUM(key, svn)                                                                          \
    CYAML_FIELD_STRING_PTR(#key "_min", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL,                  \
                           struct attest_raw_section, minimum[ATTEST_##svn], 0, CYAML_UNLIMITED)
#define MAPPING(key, type, member, fields)                                                         \
    CYAML_FIELD_MAPPING_PTR(#key, CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL, struct type, member,   \
                            fields)

#define COMMON_FIELDS                                                                              \
    TEXT(debug), TEXT(collateral_max_age), TEXT(report_data), TEXT(attributes_set),                \
        TEXT(attributes_clear), LIST(platform_required), LIST(platform_forbidden)
#define INTEL_FIELDS                                                                               \
    LIST(tcb_statuses), LIST(advisories_allowed), LIST(advisories_forbidden),                      \
        MINIMUM(tcb_evaluation, EVALUATION)
#define AMD_MINIMUMS                                                                               \
    MINIMUM(bootloader, BOOTLOADER), MINIMUM(tee, TEE), MINIMUM(snp, FIRMWARE),                    \
        MINIMUM(microcode, MICROCODE), MINIMUM(fmc, FMC),                                          \
        MINIMUM(launch_bootloader, LAUNCH_BOOTLOADER), MINIMUM(launch_tee, LAUNCH_TEE),            \
        MINIMUM(launch_snp, LAUNCH_FIRMWARE), MINIMUM(launch_microcode, LAUNCH_MICROCODE),         \
        MINIMUM(launch_fmc, LAUNCH_FMC)
#define SGX_FIELDS                                                                                 \
    COMMON_FIELDS, INTEL_FIELDS, TEXT(isvprodid), REGISTER(mrenclave, 0), REGISTER(mrsigner, 1),   \
        REGISTER(configid, 2), REGISTER(isvfamilyid, 3), REGISTER(isvextprodid, 4),                \
        REGISTER(ppid, 5), MINIMUM(isvsvn, ISVSVN), MINIMUM(configsvn, CONFIGSVN)
#define PCR(i) LIST_AT("pcr" #i, list[ATTEST_LIST_PCR0 + (i)])
#define VTPM_FIELDS                                                                                \
    TEXT(vtpm), TEXT(role_binding), REGISTER(vtpm_key, ATTEST_LIST_VTPM_KEY), PCR(0), PCR(1),      \
        PCR(2), PCR(3), PCR(4), PCR(5), PCR(6), PCR(7), PCR(8), PCR(9), PCR(10), PCR(11), PCR(12), \
        PCR(13), PCR(14), PCR(15)

static const cyaml_schema_field_t sgx_fields[] = {SGX_FIELDS, CYAML_FIELD_END};
static const cyaml_schema_field_t software_fields[] = {SGX_FIELDS, VTPM_FIELDS, CYAML_FIELD_END};
static const cyaml_schema_field_t tdx_fields[] = {
    COMMON_FIELDS,
    INTEL_FIELDS,
    TEXT(migration),
    REGISTER(mrtd, 0),
    REGISTER(rtmr0, 1),
    REGISTER(rtmr1, 2),
    REGISTER(rtmr2, 3),
    REGISTER(rtmr3, 4),
    REGISTER(mrconfigid, 5),
    REGISTER(mrowner, 6),
    REGISTER(mrownerconfig, 7),
    REGISTER(mrseam, 8),
    REGISTER(mrservicetd, 9),
    REGISTER(ppid, 10),
    MINIMUM(tdx_module_major, MODULE_MAJOR),
    MINIMUM(tdx_module_minor, MODULE_MINOR),
    VTPM_FIELDS,
    CYAML_FIELD_END,
};
static const cyaml_schema_field_t product_fields[] = {AMD_MINIMUMS, CYAML_FIELD_END};
static const cyaml_schema_field_t products_fields[] = {
    MAPPING(Milan, attest_raw_products, of[ATTEST_MILAN], product_fields),
    MAPPING(Genoa, attest_raw_products, of[ATTEST_GENOA], product_fields),
    MAPPING(Turin, attest_raw_products, of[ATTEST_TURIN], product_fields),
    CYAML_FIELD_END,
};
static const cyaml_schema_field_t snp_fields[] = {
    COMMON_FIELDS,
    TEXT(migration),
    TEXT(crl),
    TEXT(vmpl_max),
    TEXT(mitigations_set),
    REGISTER(measurement, 0),
    REGISTER(host_data, 1),
    REGISTER(id_key_digest, 2),
    REGISTER(author_key_digest, 3),
    REGISTER(family_id, 4),
    REGISTER(image_id, 5),
    REGISTER(chip_id, 6),
    REGISTER(report_id_ma, 7),
    REGISTER(csp_id, 8),
    MINIMUM(guest_svn, GUEST_SVN),
    AMD_MINIMUMS,
    MAPPING(products, attest_raw_section, products, products_fields),
    VTPM_FIELDS,
    CYAML_FIELD_END,
};
static const cyaml_schema_field_t policy_fields[] = {
    CYAML_FIELD_STRING_PTR("version", CYAML_FLAG_POINTER, struct attest_raw_policy, version, 0,
                           CYAML_UNLIMITED),
    MAPPING(sgx, attest_raw_policy, section[ATTEST_SGX], sgx_fields),
    MAPPING(tdx, attest_raw_policy, section[ATTEST_TDX], tdx_fields),
    MAPPING(snp, attest_raw_policy, section[ATTEST_SNP], snp_fields),
    MAPPING(software, attest_raw_policy, section[ATTEST_SOFTWARE], software_fields),
    CYAML_FIELD_END,
};

const cyaml_schema_value_t attest_policy_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_POINTER, struct attest_raw_policy, policy_fields),
};

struct attest_register_key attest_register_key(enum attest_kind kind, size_t at)
{
    if (at >= ATTEST_LIST_VTPM_KEY) {
        return (struct attest_register_key){
            at == ATTEST_LIST_VTPM_KEY ? "vtpm_key" : attest_pcr_name(at - ATTEST_LIST_PCR0), 32};
    }
    if (kind == ATTEST_SNP) {
        return snp_registers[at];
    }
    return kind == ATTEST_TDX ? tdx_registers[at] : sgx_registers[at];
}

static bool is_amendable(const char *key)
{
    static const char *const keys[] = {
        "version",           "collateral_max_age", "crl",
        "tcb_statuses",      "advisories_allowed", "advisories_forbidden",
        "platform_required", "platform_forbidden", "mitigations_set",
        "products"};
    const char *last = strrchr(key, '_');
    enum attest_kind kind;
    bool found = attest_kind_parse(key, &kind) || (last != NULL && strcmp(last, "_min") == 0);

    for (size_t i = 0; i < countof(keys); i++) {
        found |= strcmp(key, keys[i]) == 0;
    }
    for (unsigned p = 1; p < ATTEST_PRODUCTS_N; p++) {
        found |= strcmp(key, attest_product_name((enum attest_product)p)) == 0;
    }
    return found;
}

const char *attest_keys_fixed(const struct yaml_scan *scan)
{
    for (uint32_t i = 0; i < scan->keys_n; i++) {
        if (!is_amendable(scan->keys[i].name)) {
            return scan->keys[i].name;
        }
    }
    return NULL;
}
