// SPDX-License-Identifier: Apache-2.0
#include "cli/attest/measure_image.h"

#include "cli/attest/event_diff.h"
#include "common/hex.h"

#include <stdio.h>

/* The role that the command line fixes, or NULL. packaging/guest/build puts it last. */
static const char *role_of(const struct boot *b)
{
    static const char key[] = " avocado_role=";
    const char *at = strstr(b->cmdline, key);

    for (size_t i = 0; at != NULL && i < BOOT_ROLES_N; i++) {
        if (strcmp(at + strlen(key), boot_roles[i]) == 0) {
            return boot_roles[i];
        }
    }
    return NULL;
}

/* The lines are indented like the keys of a section of a policy, so that grep can cut them out. */
static void print_registers(const struct boot_registers *all, const char *role)
{
    char hex[2 * BOOT_DIGEST_MAX + 1];

    if (role != NULL && strcmp(role, "host") == 0) { /* That guest runs all roles. */
        (void)puts("  role_binding: required");
        role = NULL;
    }
    for (size_t i = 0; i < all->n; i++) {
        const struct boot_register *r = &all->at[i];

        (void)printf("  %s%s%s: [", r->name, role == NULL ? "" : "@", role == NULL ? "" : role);
        for (size_t k = 0; k < r->values_n; k++) {
            (void)printf("%s%s", k == 0 ? "" : ", ",
                         hex_encode(r->values[k].b, all->digest_len, hex));
        }
        (void)printf("]\n");
    }
}

void measure_image_print(const char *path, const struct boot *b, bool is_secure_boot)
{
    cli_print("%s: %s, booted %s Secure Boot\n", path,
              b->is_disk ? "disk image" : "unified kernel image",
              is_secure_boot ? "with" : "without");
    (void)printf("  command line  %s\n", b->cmdline);
    (void)printf("  in a policy of evidence, in a section with the key vtpm:\n");
    print_registers(&b->banks[BOOT_TPM], role_of(b));
    for (size_t i = 0; i < BOOT_ROLES_N; i++) {
        (void)printf("  and for the role %-7s", boot_roles[i]);
        print_registers(&b->roles[i], NULL);
    }
    if (!b->is_disk) {
        (void)printf("  for TDX without the key vtpm, measure the disk image: RTMR1 covers its "
                     "partition table\n");
        return;
    }
    (void)printf("  or in the section tdx without that key, beside mrtd and rtmr0:\n");
    print_registers(&b->banks[BOOT_TDX], role_of(b));
    if (!is_secure_boot) {
        (void)printf("  THESE RTMRS HOLD ONLY WITH FIRMWARE THAT CANNOT USE A TPM. With any other, "
                     "as on Google Cloud,\n  the host could change the command line: sign the "
                     "image, and give --secure-boot\n");
    }
}

/* These lines are comments, which every release skips. event_diff.c reads them. */
static void list_events(FILE *f, const struct boot_registers *all, size_t index, size_t value)
{
    char hex[2 * BOOT_DIGEST_MAX + 1];

    for (const struct boot_step *s = all->steps; s < all->steps + all->steps_n; s++) {
        if (s->index == index && (s->values >> value & 1) != 0) {
            (void)fprintf(f, EVENT_DIFF_PREFIX "%s  %s\n",
                          hex_encode(s->digest.b, all->digest_len, hex), s->what);
        }
    }
}

static void list_registers(FILE *f, const struct boot_registers *all,
                           const struct cloud_platform *p)
{
    char hex[2 * BOOT_DIGEST_MAX + 1];

    for (const struct boot_register *r = all->at; r < all->at + all->n; r++) {
        for (size_t i = 0; i < r->values_n; i++) {
            (void)fprintf(f, "%s%s  %s/%s\n", p->kind == ATTEST_SOFTWARE ? "software:" : "",
                          hex_encode(r->values[i].b, all->digest_len, hex), p->cloud, r->name);
            list_events(f, all, (size_t)(r - all->at), i);
        }
    }
}

/* Without a vTPM no register shows the role, so the command line must fix it. */
enum err measure_image_list(FILE *f, const struct boot *b, const struct cloud_platform *p,
                            struct explain *why)
{
    const bool has_vtpm = p->vtpm != ATTEST_VTPM_NONE;
    const char *role = role_of(b);

    if (!b->is_disk || (role == NULL ? !has_vtpm : strcmp(role, "host") != 0)) {
        explain(why, "it is no disk image for the role host, such as disk-host.img");
        return ERR_USAGE;
    }
    list_registers(f, &b->banks[has_vtpm ? BOOT_TPM : BOOT_TDX], p);
    for (size_t i = 0; has_vtpm && i < BOOT_ROLES_N; i++) {
        if (strcmp(boot_roles[i], "host") == 0) {
            list_registers(f, &b->roles[i], p);
        }
    }
    return OK;
}

static json_t *registers_json(const struct boot_registers *all)
{
    json_t *object = json_object();
    char hex[2 * BOOT_DIGEST_MAX + 1];

    for (size_t i = 0; i < all->n; i++) {
        const struct boot_register *r = &all->at[i];
        json_t *values = json_array();

        for (size_t k = 0; k < r->values_n; k++) {
            (void)json_array_append_new(
                values, json_string(hex_encode(r->values[k].b, all->digest_len, hex)));
        }
        (void)json_object_set_new(object, r->name, values);
    }
    return object;
}

void measure_image_json(json_t *row, const struct boot *b, bool is_secure_boot)
{
    json_t *roles = json_object();

    for (size_t i = 0; i < BOOT_ROLES_N; i++) {
        (void)json_object_set_new(roles, boot_roles[i], registers_json(&b->roles[i]));
    }
    (void)json_object_set_new(row, "kind", json_string(b->is_disk ? "disk" : "uki"));
    (void)json_object_set_new(row, "secure_boot", json_boolean(is_secure_boot));
    (void)json_object_set_new(row, "cmdline", json_string(b->cmdline));
    (void)json_object_set_new(row, "role", json_pack("s?", role_of(b)));
    (void)json_object_set_new(row, "pcrs", registers_json(&b->banks[BOOT_TPM]));
    (void)json_object_set_new(row, "roles", roles);
    if (b->is_disk) {
        (void)json_object_set_new(row, "rtmrs", registers_json(&b->banks[BOOT_TDX]));
    }
}
