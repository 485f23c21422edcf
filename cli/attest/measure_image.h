// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_ATTEST_MEASURE_IMAGE_H
#define CLI_ATTEST_MEASURE_IMAGE_H

/* What avocado measure says of a disk image or a unified kernel image. */

#include "admin/cli.h"
#include "admin/cloud_list.h"
#include "cli/image/boot.h"

void measure_image_print(const char *path, const struct boot *b, bool is_secure_boot);
void measure_image_json(json_t *row, const struct boot *b, bool is_secure_boot);
/* Prints the lines of a list of guest images (cloud_list.h). USAGE: the image does not fit. */
enum err measure_image_list(FILE *f, const struct boot *b, const struct cloud_platform *p,
                            struct explain *why);

#endif
