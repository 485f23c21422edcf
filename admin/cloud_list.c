// SPDX-License-Identifier: Apache-2.0
#include "admin/cloud_list.h"

#include "admin/measurement_list.h"
#include "common/hex.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

enum { SHA256_DIGITS = 64, SHA384_DIGITS = 96 };

const struct cloud_platform cloud_platforms[] = {
    {"azure", ATTEST_SNP, ATTEST_VTPM_AZURE, {"id_key_digest", "pcr2"}},
    {"azure", ATTEST_TDX, ATTEST_VTPM_AZURE, {"mrtd", "pcr2"}},
    {"google", ATTEST_TDX, ATTEST_VTPM_NONE, {"mrtd", "rtmr0"}},
    {"aws", ATTEST_SNP, ATTEST_VTPM_HOST, {"vtpm_key"}},
    {"azure", ATTEST_SOFTWARE, ATTEST_VTPM_HOST, {0}},
    {"google", ATTEST_SOFTWARE, ATTEST_VTPM_HOST, {0}},
    {"aws", ATTEST_SOFTWARE, ATTEST_VTPM_HOST, {0}},
    {0},
};

/* ---- platforms ---- */

const struct cloud_platform *cloud_platform_find(const char *cloud, const char *tee)
{
    for (const struct cloud_platform *p = cloud_platforms; p->cloud != NULL; p++) {
        if (strcmp(p->cloud, cloud) == 0 &&
            (tee == NULL || strcmp(attest_kind_name(p->kind), tee) == 0)) {
            return p;
        }
    }
    return NULL;
}

static const char *const *image_registers(const struct cloud_platform *p)
{
    static const char *const with_vtpm[] = {"pcr2",  "pcr4",  "pcr9",  "pcr11",
                                            "pcr12", "pcr13", "pcr15", NULL};
    static const char *const without_vtpm[] = {"rtmr1", NULL};

    return p->vtpm == ATTEST_VTPM_NONE ? without_vtpm : with_vtpm;
}

static bool is_among(const char *const *names, const char *name)
{
    while (*names != NULL && strcmp(*names, name) != 0) {
        names++;
    }
    return *names != NULL;
}

bool cloud_is_firmware(const struct cloud_platform *p, const char *name)
{
    return is_among(p->firmware, name);
}

void cloud_ignore_firmware(const struct cloud_platform *p, struct attest_policy *rules)
{
    struct attest_section *s = &rules->section[p->kind];
    uint32_t kept = 0;

    for (uint32_t i = 0; i < s->registers_n; i++) {
        if (!cloud_is_firmware(p, s->reg[i].name)) {
            memmove(&s->reg[kept++], &s->reg[i], sizeof(s->reg[i]));
        }
    }
    s->registers_n = kept;
}

/* ---- registers ---- */

static size_t digits_of(const char *name)
{
    return strncmp(name, "pcr", 3) == 0 || strcmp(name, "vtpm_key") == 0 ? SHA256_DIGITS
                                                                         : SHA384_DIGITS;
}

/* Zeros would not do: they are the id_key_digest of every guest without an ID block. */
bool cloud_is_placeholder(const char *hex)
{
    return hex[strspn(hex, "f")] == '\0';
}

const char *cloud_register_value(const struct attest_verdict *v, const char *name,
                                 char to[static CLOUD_HEX_SIZE])
{
    to[0] = '\0';
    for (uint32_t i = 0; i < v->fields_n; i++) {
        if (strcmp(v->field[i].name, name) == 0 && v->field[i].value.n <= ATTEST_DIGEST_MAX) {
            (void)hex_encode(v->field[i].value.p, v->field[i].value.n, to);
        }
    }
    return to;
}

bool cloud_registers_have(const json_t *registers, const char *name, const char *hex)
{
    const json_t *value;
    size_t i;

    json_array_foreach(json_object_get(registers, name), i, value)
    {
        if (strcmp(json_string_value(value), hex) == 0) {
            return true;
        }
    }
    return false;
}

void cloud_registers_add(json_t *registers, const char *name, const char *hex)
{
    if (json_object_get(registers, name) == NULL) {
        (void)json_object_set_new(registers, name, json_array());
    }
    if (!cloud_registers_have(registers, name, hex)) {
        (void)json_array_append_new(json_object_get(registers, name), json_string(hex));
    }
}

/* ---- the list ---- */

bool cloud_list_detect(const char *text)
{
    struct measurement_line line = {.rest = text};

    return measurement_list_next(&line) && line.is_valid && strchr(line.name, '/') != NULL;
}

static enum err add_line(struct cloud_list *list, struct measurement_line *line,
                         struct explain *why)
{
    char *name = line->name;
    const char *cloud = strsep(&name, "/");
    const struct cloud_platform *p =
        cloud_platform_find(cloud, line->is_emulated ? "software" : NULL);

    if (!line->is_valid || p == NULL || name == NULL || !is_among(image_registers(p), name) ||
        strlen(line->hex) != digits_of(name)) {
        explain(why,
                "line %u is no measurement of a guest image that this release knows; use the "
                "unchanged list, and the avocado command of the same release",
                line->number);
        return ERR_USAGE;
    }
    if (list->images == NULL) {
        *list = (struct cloud_list){json_object(), line->is_emulated};
    }
    if (line->is_emulated != list->is_emulated) {
        explain(why, "line %u: real and emulated guests cannot be combined", line->number);
        return ERR_USAGE;
    }
    if (json_object_get(list->images, cloud) == NULL) {
        (void)json_object_set_new(list->images, cloud, json_object());
    }
    for (char *digit = line->hex; *digit != '\0'; digit++) {
        *digit = (char)tolower((unsigned char)*digit);
    }
    cloud_registers_add(json_object_get(list->images, cloud), name, line->hex);
    return OK;
}

enum err cloud_list_parse(const char *text, struct cloud_list *list, struct explain *why)
{
    struct measurement_line line = {.rest = text};

    if (!cloud_list_detect(text)) {
        explain(why, "it is no list of guest images; give the release's avocado-VERSION-guest.txt");
        return ERR_USAGE;
    }
    while (measurement_list_next(&line)) {
        TRY(add_line(list, &line, why));
    }
    return OK;
}

void cloud_list_free(struct cloud_list *list)
{
    json_decref(list->images);
    list->images = NULL;
}

enum err cloud_list_image(const struct cloud_list *list, const struct cloud_platform *p,
                          json_t **ret, struct explain *why)
{
    json_t *image = json_object_get(list->images, p->cloud);

    if (list->is_emulated != (p->kind == ATTEST_SOFTWARE)) {
        explain(why, "the list is of %s guests, and this cluster's are not",
                list->is_emulated ? "emulated" : "real");
        return ERR_USAGE;
    }
    for (const char *const *name = image_registers(p); *name != NULL; name++) {
        if (json_array_size(json_object_get(image, *name)) == 0) {
            explain(why, "the list has no line for %s/%s; give the release's whole list", p->cloud,
                    *name);
            return ERR_USAGE;
        }
    }
    *ret = image;
    return OK;
}

static void print_rules(FILE *f, const struct cloud_platform *p, json_t *image)
{
    char placeholder[SHA384_DIGITS];
    const json_t *values;
    const char *key;

    (void)fprintf(f, "version: 2\n%s:\n  role_binding: required\n", attest_kind_name(p->kind));
    if (p->vtpm != ATTEST_VTPM_NONE) {
        (void)fprintf(f, "  vtpm: %s\n", attest_vtpm_name(p->vtpm));
    }
    memset(placeholder, 'f', sizeof(placeholder));
    for (const char *const *name = p->firmware; *name != NULL; name++) {
        if (json_object_get(image, *name) == NULL) {
            (void)fprintf(f, "  %s: [\"%.*s\"]\n", *name, (int)digits_of(*name), placeholder);
        }
    }
    json_object_foreach(image, key, values)
    {
        (void)fprintf(f, "  %s: ", key);
        (void)json_dumpf(values, f, 0);
        (void)fputc('\n', f);
    }
}

enum err cloud_list_rules(const struct cloud_list *list, const struct cloud_platform *p, char **ret,
                          struct explain *why)
{
    json_t *image = NULL;
    char *rules = NULL;
    size_t n = 0;
    FILE *f;

    TRY(cloud_list_image(list, p, &image, why));
    explain(why, "out of memory");
    f = open_memstream(&rules, &n);
    if (f == NULL) {
        return ERR_USAGE;
    }
    print_rules(f, p, image);
    if (fclose(f) != 0) {
        free(rules);
        return ERR_USAGE;
    }
    *ret = rules;
    return OK;
}
