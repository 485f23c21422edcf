// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_CLOUD_LIST_H
#define ADMIN_CLOUD_LIST_H

/*
 * A release's list of measurements for cloud guests, as `avocado measure --list` prints it. Each
 * line has one value of one register, for the image of one cloud:
 *
 *   eee7...992f  azure/pcr4
 *   software:5399...e4d1  google/pcr9
 *
 * The prefix `software:` marks an emulated guest. The list cannot name a provider's firmware, whose
 * registers are known only after a boot (ADR 296).
 */

#include "trusted/attest/attest.h"
#include "trusted/config/explain.h"

#include <jansson.h>

enum { CLOUD_HEX_SIZE = 2 * ATTEST_DIGEST_MAX + 1 };

struct cloud_platform {
    const char *cloud;
    enum attest_kind kind;
    enum attest_vtpm vtpm;
    const char *firmware[3]; /* the registers that the provider determines, ended by NULL */
};

/* Ended by an entry without a cloud. The first entry of a cloud is its default. */
extern const struct cloud_platform cloud_platforms[];

/* `tee` is a kind of evidence, or NULL for the default. Returns NULL if there is no such pair. */
const struct cloud_platform *cloud_platform_find(const char *cloud, const char *tee);
bool cloud_is_firmware(const struct cloud_platform *p, const char *name);
/* Removes the rules for the firmware's registers, so that the caller can check those itself. */
void cloud_ignore_firmware(const struct cloud_platform *p, struct attest_policy *rules);
/* Whether this value stands for firmware that has not been accepted yet. No guest can have it. */
bool cloud_is_placeholder(const char *hex);
/* The value of a register in hex; empty if the evidence has none. */
const char *cloud_register_value(const struct attest_verdict *v, const char *name,
                                 char to[static CLOUD_HEX_SIZE]);

/* A set of registers is a JSON object {NAME: [HEX, ...]}. */
bool cloud_registers_have(const json_t *registers, const char *name, const char *hex);
void cloud_registers_add(json_t *registers, const char *name, const char *hex);

/* Begins zeroed. */
struct cloud_list {
    json_t *images; /* a set of registers for each cloud */
    bool is_emulated;
};

/* Whether the first line that is no comment has the form above. */
bool cloud_list_detect(const char *text);
/* Adds the lines of `text` to the list. Call cloud_list_free in any case. USAGE */
enum err cloud_list_parse(const char *text, struct cloud_list *list, struct explain *why);
void cloud_list_free(struct cloud_list *list);
/* Borrows the registers of this platform's image. USAGE if any is missing. */
enum err cloud_list_image(const struct cloud_list *list, const struct cloud_platform *p,
                          json_t **ret, struct explain *why);
/* Rules of evidence for every role, on the heap, with placeholders for the firmware. USAGE */
enum err cloud_list_rules(const struct cloud_list *list, const struct cloud_platform *p, char **ret,
                          struct explain *why);

#endif
