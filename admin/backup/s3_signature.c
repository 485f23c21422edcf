// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/s3_signature.h"

#include "common/hex.h"

#include <stdio.h>
#include <string.h>

static struct bytes bytes_of(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

void s3_digest_text(struct bytes data, char to[static S3_DIGEST_TEXT])
{
    uint8_t digest[SHA256_LEN];

    sha256(&data, 1, digest);
    (void)hex_encode(digest, sizeof(digest), to);
}

static void chain_hmac(uint8_t key[static SHA256_LEN], const char *text)
{
    const struct bytes data = bytes_of(text);
    uint8_t mac[SHA256_LEN];

    hmac_sha256((struct bytes){key, SHA256_LEN}, &data, 1, mac);
    memcpy(key, mac, sizeof(mac));
}

void s3_sign(const struct s3_signed *s, const struct s3_header *headers, size_t headers_n,
             char text[static S3_TEXT_MAX])
{
    const char *region = s->region;
    const struct bytes day = {(const uint8_t *)s->time, 8};
    char names[256], hex[S3_DIGEST_TEXT];
    uint8_t key[SHA256_LEN];
    size_t n, names_n = 0;

    (void)snprintf(text, S3_TEXT_MAX, "AWS4%s", s->credentials->secret_key);
    hmac_sha256(bytes_of(text), &day, 1, key);
    chain_hmac(key, region);
    chain_hmac(key, "s3");
    chain_hmac(key, "aws4_request");
    n = (size_t)snprintf(text, S3_TEXT_MAX, "%s\n%s\n%s\n", s->method, s->path, s->query);
    for (const struct s3_header *h = headers; h < headers + headers_n; h++) {
        if (h->value[0] != '\0') {
            n += (size_t)snprintf(text + n, S3_TEXT_MAX - n, "%s:%s\n", h->name, h->value);
            names_n += (size_t)snprintf(names + names_n, sizeof(names) - names_n, "%s%s",
                                        names_n == 0 ? "" : ";", h->name);
        }
    }
    (void)snprintf(text + n, S3_TEXT_MAX - n, "\n%s\n%s", names, s->body_digest);
    s3_digest_text(bytes_of(text), hex);
    (void)snprintf(text, S3_TEXT_MAX, "AWS4-HMAC-SHA256\n%s\n%.8s/%s/s3/aws4_request\n%s", s->time,
                   s->time, region, hex);
    chain_hmac(key, text);
    (void)hex_encode(key, sizeof(key), hex);
    (void)snprintf(
        text, S3_TEXT_MAX,
        "AWS4-HMAC-SHA256 Credential=%s/%.8s/%s/s3/aws4_request, SignedHeaders=%s, Signature=%s",
        s->credentials->access_key, s->time, region, names, hex);
}
