// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_S3_SETTINGS_H
#define ADMIN_BACKUP_S3_SETTINGS_H

/* Where S3 is, and how to sign in there. No endpoint is contacted unless a setting leads to it. */

#include "common/result.h"
#include "trusted/config/explain.h"

enum { S3_SETTING_MAX = 8192 };

enum s3_setting {
    S3_CREDENTIALS_DIR, /* It comes first, because its files override the others. */
    S3_ENDPOINT,
    S3_REGION,
    S3_DEFAULT_REGION,
    S3_CA_BUNDLE,
    S3_ACCESS_KEY,
    S3_SECRET_KEY,
    S3_TOKEN,
    S3_IDENTITY_FILE,
    S3_ROLE,
    S3_SESSION_NAME,
    S3_STS_ENDPOINT,
    S3_ENCRYPTION,
    S3_KMS_KEY,
    S3_API,
    S3_BEARER_TOKEN,
    S3_SETTINGS
};

/* Google's XML API and Azure's Blob Storage take a bearer token in place of a signature. */
enum s3_api { S3_API_AMAZON, S3_API_AZURE, S3_API_GOOGLE, S3_APIS };

/* An empty text is not set. Amazon's API has an access key, or else an identity file, a role and
 * an endpoint of STS. Endpoints have no final slash. */
struct s3_settings {
    char text[S3_SETTINGS][S3_SETTING_MAX];
    enum s3_api api;
};

/* Reads the file if it exists, and otherwise the environment. USAGE */
enum err s3_settings_read(const char *path, struct s3_settings *ret, struct explain *why);
const char *s3_setting_name(enum s3_setting setting);
/* Refuses settings with which a token would cross a network unencrypted. USAGE */
enum err s3_settings_check_tokens(const struct s3_settings *s, struct explain *why);
/* Requests to such a URL may carry a token, and so must not go through a proxy. */
bool s3_url_is_plain_loopback(const char *url);

#endif
