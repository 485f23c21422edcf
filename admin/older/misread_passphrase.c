// SPDX-License-Identifier: Apache-2.0
#include "admin/older/misread_passphrase.h"

#include "admin/cli.h"
#include "admin/utf.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <string.h>

enum { MISREADINGS = 3 };

/* In UTF-16 as Windows saves it, the first Latin letter ends with a zero byte. */
static void cut_as_utf16(const char *text, char to[static PASSPHRASE_MAX + 4])
{
    size_t n = 0, at = 0, length;
    uint32_t c = 0;

    to[n++] = '\xff';
    to[n++] = '\xfe';
    while (text[at] != '\0' && n < PASSPHRASE_MAX &&
           (length = utf8_next((const uint8_t *)text + at, strlen(text + at), &c)) != 0) {
        to[n++] = (char)(c & 0xff);
        to[n++] = (char)(c >> 8);
        at += length;
    }
    to[n] = '\0';
    to[strcspn(to, "\r\n")] = '\0';
}

/* Returns false if there is no such text with that number. The last two serve an owner who
 * types the passphrase, or has saved the file again as UTF-8. */
static bool misread(const struct passphrase *p, unsigned number, char to[static PASSPHRASE_MAX + 4])
{
    if (number == 0) {
        memcpy(to, p->undecoded, sizeof(p->undecoded));
        return to[0] != '\0' && strcmp(to, p->text) != 0;
    }
    if (number == 1) {
        cut_as_utf16(p->text, to);
    } else {
        (void)snprintf(to, PASSPHRASE_MAX + 4, "\xef\xbb\xbf%.*s", PASSPHRASE_MAX, p->text);
    }
    return p->text[0] != '\0' && strcmp(to, p->undecoded) != 0;
}

EVP_PKEY *misread_passphrase_unlock(const struct passphrase *p, const char *pem)
{
    char text[PASSPHRASE_MAX + 4];
    EVP_PKEY *key = NULL;

    for (unsigned i = 0; i < MISREADINGS && key == NULL; i++) {
        BIO *bio = misread(p, i, text) ? BIO_new_mem_buf(pem, -1) : NULL;

        key = bio == NULL ? NULL : PEM_read_bio_PrivateKey(bio, NULL, NULL, text);
        BIO_free(bio);
    }
    OPENSSL_cleanse(text, sizeof(text));
    if (key != NULL) {
        ERR_clear_error();
        cli_error("warning: release 0.6 or older misread the file with this key's passphrase, and "
                  "may have used only its first letter. Change the key now with 'avocado rotate "
                  "owner --passphrase', and treat copies of the old one as unprotected");
    }
    return key;
}
