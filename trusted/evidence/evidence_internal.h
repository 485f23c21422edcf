// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_EVIDENCE_EVIDENCE_INTERNAL_H
#define TRUSTED_EVIDENCE_EVIDENCE_INTERNAL_H

#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"

/* The collateral slot with this file name; NULL: none. */
struct bytes *evidence_slot(struct attest_collateral *c, const char *name, size_t *ret_index);
const char *evidence_file_name(size_t index);
/* Puts a heap block (taken over in any case) into the slot. FULL: it is there already. */
enum err evidence_keep(struct evidence *e, const char *name, uint8_t *p, size_t n);
/* All files of a folder that have names of collateral. */
enum err evidence_load_folder(const char *dir, struct evidence *e, struct explain *why);

/* A file below `dir`: all of it into a heap block of at most `max` bytes, or all of `b` written in
 * one call, as pseudo files want it. IO; *why names the file, and errno the cause. */
struct evidence_place {
    int dir;
    const char *dir_path, *name;
};
enum err evidence_read(const struct evidence_place *at, size_t max, uint8_t **ret, size_t *ret_n,
                       struct explain *why);
enum err evidence_write(const struct evidence_place *at, struct bytes b, struct explain *why);

/* For the text of a source. USAGE, always; without a reason it lists the kinds. */
enum err evidence_refuse_source(const char *text, const char *reason, struct explain *why);
/* Ends `text` at the first `separator`, and returns what followed it, or NULL. */
char *evidence_cut(char *text, char separator);
bool evidence_take_path(const char *path, char to[static EVIDENCE_PATH_MAX + 1]);
/* `vtpm` and `options`, which may be NULL, are parts of `text`. to->kind is set. */
enum err evidence_vtpm_parse(const char *text, const char *vtpm, char *options,
                             struct evidence_source *to, struct explain *why);
/* False unless `text` is an IP literal and a port. */
struct address;
bool evidence_metadata_address(const char *text, struct address *ret);

/* The evidence of the source's TEE alone, checked as EVD-3 says. */
enum err evidence_of_tee(const struct evidence_source *s, struct bytes report_data,
                         struct evidence *ret, struct explain *why);
enum err evidence_agent(const struct evidence_source *s, struct bytes report_data,
                        struct evidence *ret, struct explain *why);
enum err evidence_vtpm(const struct evidence_source *s, struct bytes report_data,
                       struct evidence *ret, struct explain *why);
enum err evidence_tsm(const struct evidence_source *s, struct bytes report_data,
                      struct evidence *ret, struct explain *why);
enum err evidence_gramine(const struct evidence_source *s, struct bytes report_data,
                          struct evidence *ret, struct explain *why);
enum err evidence_software(const struct evidence_source *s, struct bytes report_data,
                           struct evidence *ret, struct explain *why);

#endif
