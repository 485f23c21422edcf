// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_S3_SIGNATURE_H
#define ADMIN_BACKUP_S3_SIGNATURE_H

/* AWS Signature Version 4. Some releases of libcurl sign queries wrongly (ADR 165). */

#include "admin/backup/s3_settings.h"
#include "common/bytes.h"
#include "trusted/crypto/kdf.h"

enum {
    S3_TEXT_MAX = 64 << 10, /* holds a URL or a canonical request with the longest settings */
    S3_DIGEST_TEXT = 2 * SHA256_LEN + 1,
};

struct s3_credentials {
    char access_key[S3_SETTING_MAX], secret_key[S3_SETTING_MAX], token[S3_SETTING_MAX];
};

struct s3_header {
    const char *name, *value; /* An empty value leaves the header out. */
};

/* What a signature covers, besides headers. */
struct s3_signed {
    const struct s3_credentials *credentials;
    const char *region, *time, *method, *path, *query, *body_digest;
};

void s3_digest_text(struct bytes data, char to[static S3_DIGEST_TEXT]);
/* Writes the value of Authorization for headers that are sorted by name. */
void s3_sign(const struct s3_signed *s, const struct s3_header *headers, size_t headers_n,
             char text[static S3_TEXT_MAX]);

#endif
