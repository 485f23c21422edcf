// SPDX-License-Identifier: Apache-2.0
#include "admin/owner_key.h"

#include "admin/cli.h"
#include "admin/older/misread_passphrase.h"
#include "admin/token.h"
#include "admin/utf.h"
#include "os/slurp.h"
#include "trusted/https/https.h"
#include "trusted/pki/pki_cert.h"
#include "trusted/pki/pki_pem.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* OpenSSL's default of 2,048 iterations hardly slows a search for the passphrase. */
enum { TEXT_MAX = 64 << 10, PBKDF2_ITERATIONS = 600000, SALT_BYTES = 16 };

/* The one attempt to unlock a protected key. It goes by the file's text, which a rename keeps. */
static struct attempt {
    struct attempt *next;
    char *text;
    struct passphrase secret;
    EVP_PKEY *key;
    enum err err;
    struct explain why;
} *attempts;

static void free_text(char *text)
{
    if (text != NULL) {
        OPENSSL_cleanse(text, strlen(text));
    }
    free(text);
}

static enum owner_key_kind kind_of_text(const char *text)
{
    if (token_is_uri(text)) {
        return OWNER_KEY_TOKEN;
    }
    if (strstr(text, "ENCRYPTED PRIVATE KEY-") != NULL || strstr(text, "4,ENCRYPTED") != NULL) {
        return OWNER_KEY_ENCRYPTED;
    }
    return OWNER_KEY_PLAIN;
}

static const char *name_of(const char *path)
{
    return token_is_uri(path) ? "the key in the token" : path;
}

/* ---- attempts ---- */

static void init_secret(struct passphrase *p, bool is_next)
{
    p->variable = is_next ? "AVOCADO_NEW_OWNER_PASSPHRASE_FILE" : "AVOCADO_OWNER_PASSPHRASE_FILE";
    p->key_name = is_next ? "the owner's new key" : "the owner's key";
}

static struct attempt *find_by_text(const char *text)
{
    struct attempt *a = attempts;

    while (a != NULL && strcmp(a->text, text) != 0) {
        a = a->next;
    }
    return a;
}

static const struct attempt *find_by_key(const EVP_PKEY *key)
{
    const struct attempt *a = attempts;

    while (a != NULL && (a->key == NULL || a->key != key)) {
        a = a->next;
    }
    return a;
}

/* NULL without memory. */
static struct attempt *add_attempt(const char *text, bool is_next)
{
    struct attempt *a = calloc(1, sizeof(*a));

    if (a == NULL || (a->text = strdup(text)) == NULL) {
        free(a);
        return NULL;
    }
    init_secret(&a->secret, is_next);
    a->secret.is_pin = token_is_uri(text);
    a->next = attempts;
    attempts = a;
    return a;
}

static EVP_PKEY *decrypt(const char *text, char *passphrase)
{
    BIO *bio = BIO_new_mem_buf(text, -1);
    EVP_PKEY *key = bio == NULL ? NULL : PEM_read_bio_PrivateKey(bio, NULL, NULL, passphrase);

    BIO_free(bio);
    return key;
}

static bool unlock_with_misreading(struct attempt *a)
{
    a->key = misread_passphrase_unlock(&a->secret, a->text);
    return a->key != NULL;
}

static enum err unlock_file(struct attempt *a)
{
    enum err err;

    /* The new key of an interrupted rotation may have the passphrase of the former one. */
    for (struct attempt *other = a->next; other != NULL; other = other->next) {
        if (other->key != NULL && !other->secret.is_pin &&
            (a->key = decrypt(a->text, other->secret.text)) != NULL) {
            a->secret = other->secret;
            return OK;
        }
    }
    err = passphrase_read(&a->secret, false, &a->why);
    if (err == OK) {
        a->key = decrypt(a->text, a->secret.text);
    }
    if (a->key != NULL || unlock_with_misreading(a)) {
        return OK;
    }
    TRY(err);
    explain(&a->why, "the passphrase is wrong, or the file is damaged");
    return ERR_AUTH;
}

static void unlock(struct attempt *a)
{
    a->err =
        a->secret.is_pin ? token_load_key(a->text, &a->secret, &a->key, &a->why) : unlock_file(a);
    ERR_clear_error();
    a->secret.is_accepted = a->err == OK;
    if (a->err != OK && a->secret.failure.text[0] != '\0') {
        a->err = ERR_IO;
        a->why = a->secret.failure;
    }
}

/* ---- loading ---- */

/* A URI names a library that we load, so it must not come from another user. */
static bool is_trusted(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && (st.st_uid == geteuid() || st.st_uid == 0) &&
           (st.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

/* Returns NULL on failure. */
static char *read_text(int dir, const char *path, struct explain *why)
{
    uint8_t *text = NULL;
    bool is_good;
    size_t n = 0;
    int fd;

    if (token_is_uri(path)) {
        explain(why, "out of memory");
        return strdup(path);
    }
    fd = openat(dir, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        explain(why, "%s cannot be read: %s", path, strerror(errno));
        return NULL;
    }
    is_good = slurp(fd, TEXT_MAX, &text, &n) == SLURP_OK;
    if (!is_good && errno == EFBIG) {
        explain(why, "%s is no private key: it is larger than %d KiB", path, TEXT_MAX >> 10);
    } else if (!is_good || utf_decode(&text, &n, why) != OK) {
        explain(why, "%s cannot be read, or is no private key", path);
        is_good = false;
    } else if (token_is_uri((char *)text) && !is_trusted(fd)) {
        explain(why, "%s names a token, so it must be yours and writable only by you", path);
        is_good = false;
    }
    (void)close(fd);
    if (!is_good) {
        free_text((char *)text);
        return NULL;
    }
    return (char *)text;
}

static enum err open_text(const char *text, bool is_next, const char *path, EVP_PKEY **ret,
                          struct explain *why)
{
    struct attempt *a;

    if (kind_of_text(text) == OWNER_KEY_PLAIN) {
        BIO *bio = BIO_new_mem_buf(text, -1);

        *ret = bio == NULL ? NULL : PEM_read_bio_PrivateKey(bio, NULL, pem_no_passphrase, NULL);
        BIO_free(bio);
        if (*ret == NULL) {
            ERR_clear_error();
            explain(why, "%s is no private key in PEM, and no pkcs11: URI", path);
            return ERR_USAGE;
        }
        return OK;
    }
    a = find_by_text(text);
    if (a == NULL) {
        if ((a = add_attempt(text, is_next)) == NULL) {
            return pki_refuse(why, "out of memory");
        }
        unlock(a);
    }
    if (a->err != OK) {
        explain(why, "cannot use %s: %s", name_of(path), a->why.text);
        return a->err;
    }
    (void)EVP_PKEY_up_ref(a->key);
    *ret = a->key;
    return OK;
}

static enum err load(int dir, const char *path, bool is_next, EVP_PKEY **ret, struct explain *why)
{
    char *text = read_text(dir, path, why);
    const enum err err = text == NULL ? ERR_USAGE : open_text(text, is_next, path, ret, why);

    free_text(text);
    return err;
}

enum err owner_key_load(int dir, const char *path, EVP_PKEY **ret, struct explain *why)
{
    return load(dir, path, false, ret, why);
}

enum err owner_key_load_next(const char *path, EVP_PKEY **ret, struct explain *why)
{
    return load(AT_FDCWD, path, true, ret, why);
}

enum owner_key_kind owner_key_kind_of(const EVP_PKEY *key)
{
    const struct attempt *a = find_by_key(key);

    return a == NULL ? OWNER_KEY_PLAIN : kind_of_text(a->text);
}

bool owner_key_is_available(const char *path)
{
    struct passphrase secret = {0};
    struct explain why;
    char *text = read_text(AT_FDCWD, path, &why);
    bool is_available = text != NULL;
    EVP_PKEY *key = NULL;

    if (text != NULL && kind_of_text(text) != OWNER_KEY_PLAIN) {
        init_secret(&secret, false);
        if (find_by_text(text) == NULL && passphrase_file(&secret) != NULL &&
            open_text(text, false, path, &key, &why) != OK) {
            cli_error("warning: %s", why.text);
        }
        is_available = find_by_text(text) != NULL && find_by_text(text)->err == OK;
    }
    EVP_PKEY_free(key);
    free_text(text);
    return is_available;
}

/* ---- a new key ---- */

static char *encrypt_key(const EVP_PKEY *key, const char *passphrase)
{
    PKCS8_PRIV_KEY_INFO *plain = EVP_PKEY2PKCS8(key);
    BIO *bio = BIO_new(BIO_s_mem());
    X509_SIG *sealed = NULL;
    char *text = NULL;

    if (plain != NULL && bio != NULL) {
        sealed = PKCS8_encrypt(-1, EVP_aes_256_cbc(), passphrase, (int)strlen(passphrase), NULL,
                               SALT_BYTES, PBKDF2_ITERATIONS, plain);
    }
    if (sealed != NULL && PEM_write_bio_PKCS8(bio, sealed) == 1) {
        text = pki_take_text(bio);
    } else {
        BIO_free(bio);
    }
    X509_SIG_free(sealed);
    PKCS8_PRIV_KEY_INFO_free(plain);
    return text;
}

static enum err protect(const struct owner_key_options *o, struct new_owner_key *k,
                        struct explain *why)
{
    const struct attempt *sibling = find_by_key(o->sibling);
    struct passphrase secret = {0};
    struct attempt *a;

    init_secret(&secret, o->is_next);
    if (sibling != NULL && sibling->secret.text[0] != '\0' && passphrase_file(&secret) == NULL) {
        secret = sibling->secret;
    } else if (passphrase_read(&secret, true, &secret.failure) != OK) {
        explain(why, "cannot make %s: %s", secret.key_name, secret.failure.text);
        return ERR_USAGE;
    }
    k->text = encrypt_key(k->key, secret.text);
    a = k->text == NULL ? NULL : add_attempt(k->text, o->is_next);
    if (a == NULL) {
        return pki_refuse(why, "cannot encrypt the key");
    }
    (void)EVP_PKEY_up_ref(k->key);
    a->key = k->key;
    a->secret = secret;
    return OK;
}

static enum err generate(const struct owner_key_options *o, struct new_owner_key *k,
                         struct explain *why)
{
    char *pem;

    k->key = EVP_EC_gen("P-256");
    if (k->key != NULL && o->has_passphrase) {
        return protect(o, k, why);
    }
    pem = k->key == NULL ? NULL : pki_key_text(k->key);
    if (pem != NULL) {
        k->text = strdup(pem);
        OPENSSL_clear_free(pem, strlen(pem));
    }
    return k->text != NULL ? OK : pki_refuse(why, "cannot make a key");
}

/* The CAS takes only EC keys in a rotation, and TLS 1.3 only these curves. The length rules out
 * compressed points and explicit parameters, which would give one key several fingerprints. */
static bool is_supported(const EVP_PKEY *key)
{
    static const struct {
        const char *name;
        int public_bytes;
    } curves[] = {{SN_X9_62_prime256v1, 91}, {SN_secp384r1, 120}, {SN_secp521r1, 158}};
    char name[32] = "";

    (void)EVP_PKEY_get_group_name(key, name, sizeof(name), NULL);
    for (size_t i = 0; i < countof(curves); i++) {
        if (strcmp(name, curves[i].name) == 0) {
            return i2d_PUBKEY(key, NULL) == curves[i].public_bytes;
        }
    }
    return false;
}

/* A token keeps the public key as an object of its own, and may give us that of another key. */
static bool can_sign(EVP_PKEY *key)
{
    struct explain unused;
    X509 *cert = NULL, *received = NULL;
    bool is_valid;

    if (https_show_key(key, &cert, &unused) == OK) {
        received = X509_dup(cert);
    }
    is_valid = received != NULL && X509_verify(received, X509_get0_pubkey(received)) == 1;
    X509_free(received);
    X509_free(cert);
    return is_valid;
}

static enum err adopt(const struct owner_key_options *o, struct new_owner_key *k,
                      struct explain *why)
{
    k->text = read_text(AT_FDCWD, o->source, why);
    if (k->text == NULL) {
        return ERR_USAGE;
    }
    TRY(open_text(k->text, o->is_next, o->source, &k->key, why));
    if (!is_supported(k->key)) {
        explain(why,
                "%s must be an EC key on the named curve P-256, P-384 or P-521, with an "
                "uncompressed public key",
                name_of(o->source));
        return ERR_USAGE;
    }
    if (!can_sign(k->key)) {
        explain(why,
                "%s makes no valid signatures; it must be allowed to sign, and share its id "
                "only with its own public key",
                name_of(o->source));
        return ERR_USAGE;
    }
    return OK;
}

enum err owner_key_prepare(const struct owner_key_options *o, struct new_owner_key *ret,
                           struct explain *why)
{
    BIO *bio;

    TRY(o->source != NULL ? adopt(o, ret, why) : generate(o, ret, why));
    bio = BIO_new(BIO_s_mem());
    if (bio != NULL && PEM_write_bio_PUBKEY(bio, ret->key) == 1) {
        ret->public_pem = pki_take_text(bio);
    } else {
        BIO_free(bio);
    }
    return ret->public_pem != NULL ? OK : pki_refuse(why, "cannot encode the public key");
}

void new_owner_key_free(struct new_owner_key *k)
{
    EVP_PKEY_free(k->key);
    free_text(k->text);
    free(k->public_pem);
    *k = (struct new_owner_key){0};
}
