// SPDX-License-Identifier: Apache-2.0
/* avocado verify with a list of guest images. The list names no firmware, and firmware can forge
 * the image's registers. So each value must be endorsed, or be accepted by the user. */
#include "cli/attest/firmware_check.h"
#include "cli/attest/verify.h"

#include <stdlib.h>

static enum err take_rules(struct verify *v, const struct cloud_platform *p, struct explain *why)
{
    char *rules = NULL;

    TRY(cloud_list_rules(&v->images, p, &rules, why));
    free(v->accepted.rules);
    v->accepted.rules = rules;
    TRY(attest_policy_parse(rules, strlen(rules), &v->proof.policy, why));
    cloud_ignore_firmware(p, &v->proof.policy);
    v->cloud = p;
    return OK;
}

enum err verify_cloud_choose(struct verify *v, struct explain *why)
{
    struct attest_verdict *verdict = &v->proof.verdict;
    char pcr4[CLOUD_HEX_SIZE];

    v->cloud = NULL;
    attest_verify(&v->proof.in, verdict);
    (void)cloud_register_value(verdict, "pcr4", pcr4);
    explain(why, "the CAS at %s is no cloud guest, so this list cannot describe it", v->address);
    for (const struct cloud_platform *p = cloud_platforms; p->cloud != NULL; p++) {
        /* Emulated guests of all clouds have the same kind of evidence, but not the same image. */
        if (p->kind == verdict->kind && p->vtpm == verdict->vtpm && take_rules(v, p, why) == OK &&
            cloud_registers_have(json_object_get(v->images.images, p->cloud), "pcr4", pcr4)) {
            break;
        }
    }
    if (v->cloud == NULL) {
        v->proof.refusal = attest_rule_name(ATTEST_RULE_NO_POLICY_FOR_KIND);
        return ERR_AUTH;
    }
    return OK;
}

/* A value that the user names needs no request to Google. */
static bool accepts(struct verify *v, struct firmware_value *value)
{
    const char *option = v->accept_firmware == NULL ? "endorsed" : v->accept_firmware;
    const bool is_named = firmware_option_has(option, value->hex);

    if (is_named && strcmp(value->name, "mrtd") == 0) {
        explain(&value->finding, "accepted by --accept-firmware");
    } else {
        firmware_check(v->cloud, value);
    }
    v->has_unverified_firmware |= !is_named && value->rating == FIRMWARE_UNVERIFIED;
    (void)json_array_append_new(
        v->cloud_firmware,
        json_pack("{s:s,s:s,s:b,s:s}", "register", value->name, "value", value->hex, "endorsed",
                  value->rating == FIRMWARE_ENDORSED, "finding", value->finding.text));
    return firmware_option_accepts(option, value);
}

static enum err check_register(struct verify *v, const char *name, struct explain *why)
{
    char own[CLOUD_HEX_SIZE];
    struct firmware_value value = {.name = name,
                                   .hex = cloud_register_value(&v->proof.verdict, name, own)};
    const json_t *each;
    size_t i;

    if (!accepts(v, &value)) {
        v->proof.refusal = "FIRMWARE";
        explain(why,
                "the list cannot name the cloud's firmware; pass the values that you trust with "
                "--accept-firmware ('avocado owner firmware' shows them). The CAS has %s %s (%s)",
                name, own, value.finding.text);
        return ERR_AUTH;
    }
    json_array_foreach(json_object_get(v->admitted.firmware, name), i, each)
    {
        value = (struct firmware_value){.name = name, .hex = json_string_value(each)};
        if (strcmp(value.hex, own) == 0 || accepts(v, &value)) {
            continue;
        }
        explain(why, "the policy admits %s %s, which needs --accept-firmware (%s)", name, value.hex,
                value.finding.text);
        if (json_array_append_new(v->admitted.excess, json_pack("{s:n,s:s,s:s}", "role", "rule",
                                                                name, "message", why->text)) != 0) {
            return ERR_FULL;
        }
    }
    return OK;
}

enum err verify_cloud_firmware(struct verify *v, struct explain *why)
{
    v->cloud_firmware = json_array();
    for (const char *const *name = v->cloud->firmware; *name != NULL; name++) {
        TRY(check_register(v, *name, why));
    }
    return OK;
}
