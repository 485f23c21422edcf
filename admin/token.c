// SPDX-License-Identifier: Apache-2.0
/* Uses the engine of libp11, or else a provider that openssl.cnf activates. Engines are deprecated,
 * but Debian 12 has no such provider, and pkcs11-provider hides why a login has failed. */
#define OPENSSL_API_COMPAT 10101

#include "admin/token.h"

#include "common/hex.h"

#include <openssl/err.h>
#include <openssl/store.h>
#ifndef OPENSSL_NO_ENGINE
#include <openssl/engine.h>
#endif

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum { URI_MAX = 2048 };

static const char scheme[] = "pkcs11:";

struct token_uri {
    char token[URI_MAX], key[URI_MAX];             /* their attributes, each after a semicolon */
    char full[sizeof(scheme) + URI_MAX + URI_MAX]; /* the URI with just those */
    char module[PATH_MAX];                         /* empty for the default */
};

bool token_is_uri(const char *text)
{
    return strncasecmp(text, scheme, strlen(scheme)) == 0 || strstr(text, "pin-value=") != NULL;
}

static enum err decode_path(const char *value, char to[static PATH_MAX], struct explain *why)
{
    size_t n = 0;

    for (const char *at = value; *at != '\0'; at++, n++) {
        if (*at == '%' && strlen(at) > 2 && hex_decode(at + 1, 2, HEX_ANY, to + n, 1)) {
            at += 2;
        } else {
            to[n] = *at;
        }
    }
    to[n] = '\0';
    if (to[0] != '/') {
        explain(why, "module-path and pin-source must be absolute paths");
        return ERR_USAGE;
    }
    return OK;
}

static enum err add_attribute(struct token_uri *u, char *value, struct passphrase *pin,
                              struct explain *why)
{
    const char *name = strsep(&value, "=");
    const bool is_of_key = strcmp(name, "object") == 0 || strcmp(name, "id") == 0;
    const bool is_of_token = strcmp(name, "token") == 0 || strcmp(name, "serial") == 0 ||
                             strcmp(name, "manufacturer") == 0 || strcmp(name, "model") == 0;

    if (strcmp(name, "pin-value") == 0) {
        explain(why,
                "the URI must not contain the PIN; remove pin-value, and type the PIN or set "
                "%s to a file that has it",
                pin->variable);
        return ERR_USAGE;
    }
    if (value != NULL && strcmp(name, "module-path") == 0) {
        return decode_path(value, u->module, why);
    }
    if (value != NULL && strcmp(name, "pin-source") == 0) {
        return decode_path(strncmp(value, "file:", 5) == 0 ? value + 5 : value, pin->file, why);
    }
    if (value != NULL && (is_of_token || (is_of_key && value[0] != '\0'))) {
        char *list = is_of_key ? u->key : u->token;

        (void)snprintf(list + strlen(list), URI_MAX - strlen(list), ";%s=%s", name, value);
        return OK;
    }
    if (strcmp(name, "type") == 0) { /* We always ask for the private key. */
        return OK;
    }
    explain(why, "the URI may have only token, manufacturer, model, serial, object, id, type, "
                 "module-path and pin-source, each with a value");
    return ERR_USAGE;
}

static enum err parse_uri(const char *uri, struct token_uri *ret, struct passphrase *pin,
                          struct explain *why)
{
    char copy[URI_MAX], *rest = copy + strlen(scheme), *attribute;

    if (strncasecmp(uri, scheme, strlen(scheme)) == 0 && strlen(uri) < sizeof(copy)) {
        memcpy(copy, uri, strlen(uri) + 1);
        while ((attribute = strsep(&rest, ";?&\r\n")) != NULL) {
            TRY(attribute[0] == '\0' ? OK : add_attribute(ret, attribute, pin, why));
        }
    }
    if (ret->key[0] == '\0') {
        explain(why, "the URI must name a key, as in 'pkcs11:token=LABEL;object=LABEL'; put it in "
                     "quotes for the shell");
        return ERR_USAGE;
    }
    (void)snprintf(ret->full, sizeof(ret->full), "%s%s%s", scheme, ret->key + 1, ret->token);
    return OK;
}

/* Engines and providers number their errors in different ways, so this goes by the words. */
static enum err explain_failure(const struct passphrase *pin, struct explain *why)
{
    const char *reason = ERR_reason_error_string(ERR_peek_error());

    if (reason == NULL) {
        reason = "not found";
    }
    if (strstr(reason, "PIN") != NULL) {
        explain(why,
                "the token refuses the PIN (%s); it was tried once, and a token locks itself "
                "after a few wrong ones",
                reason);
        return ERR_AUTH;
    }
    if (strstr(reason, "module") != NULL) {
        explain(why, "the PKCS #11 module cannot be loaded; install it, and check module-path in "
                     "the URI or PKCS11_MODULE_PATH");
    } else if (pin->text[0] != '\0') {
        explain(why,
                "the token has no such key (%s); check the URI, and that the token has only "
                "RSA and ECDSA keys",
                reason);
    } else {
        explain(why,
                "the token is missing, or the URI fits no single token and key (%s); connect "
                "the token, and check the URI and its module-path",
                reason);
    }
    return ERR_IO;
}

static enum err load_by_provider(const struct token_uri *u, struct passphrase *pin, EVP_PKEY **ret,
                                 struct explain *why)
{
    OSSL_STORE_LOADER *loader =
        u->module[0] == '\0' ? OSSL_STORE_LOADER_fetch(NULL, "pkcs11", NULL) : NULL;
    OSSL_STORE_INFO *info = NULL;
    OSSL_STORE_CTX *store;

    if (loader == NULL) {
        explain(why, "OpenSSL has no engine for PKCS #11; install libengine-pkcs11-openssl, or "
                     "activate a provider in openssl.cnf and give no module-path");
        return ERR_IO;
    }
    OSSL_STORE_LOADER_free(loader);
    /* Otherwise OpenSSL may hand the token other keys too, such as that of the CAS. */
    if (EVP_default_properties_is_fips_enabled(NULL) != 1) {
        (void)EVP_set_default_properties(NULL, "?provider=default");
    }
    ERR_clear_error();
    store = OSSL_STORE_open(u->full, passphrase_ui(), pin, NULL, NULL);
    if (store != NULL && OSSL_STORE_expect(store, OSSL_STORE_INFO_PKEY) == 1) {
        info = OSSL_STORE_load(store);
    }
    *ret = info == NULL ? NULL : OSSL_STORE_INFO_get1_PKEY(info);
    OSSL_STORE_INFO_free(info);
    (void)OSSL_STORE_close(store);
    if (*ret == NULL && pin->text[0] != '\0') {
        explain(why, "the token refuses the PIN, or has no such key; check the URI before you try "
                     "again, because a token locks itself after a few wrong PINs");
        return ERR_AUTH;
    }
    return *ret != NULL ? OK : explain_failure(pin, why);
}

#ifndef OPENSSL_NO_ENGINE
/* An engine serves one module, and would try the PIN of its first token on the next one. OpenSSL
 * loads it only once, but libp11 keeps its state in the ENGINE, so a copy starts afresh. */
static ENGINE *copy_engine(const ENGINE *from)
{
    ENGINE *e = ENGINE_new();

    if (e != NULL) {
        (void)ENGINE_set_id(e, ENGINE_get_id(from));
        (void)ENGINE_set_init_function(e, ENGINE_get_init_function(from));
        (void)ENGINE_set_ctrl_function(e, ENGINE_get_ctrl_function(from));
        (void)ENGINE_set_cmd_defns(e, ENGINE_get_cmd_defns(from));
        (void)ENGINE_set_pkey_meths(e, ENGINE_get_pkey_meths(from));
        (void)ENGINE_set_load_privkey_function(e, ENGINE_get_load_privkey_function(from));
    }
    return e;
}

/* Engines stay until the program ends. A rotation within one token needs no second login. */
static ENGINE *engine_for(const struct token_uri *u, struct passphrase *pin)
{
    static struct token_uri last_uri;
    static ENGINE *last;
    const char *module = u->module;
    ENGINE *e;

    if (last != NULL && strcmp(last_uri.token, u->token) == 0 &&
        strcmp(last_uri.module, module) == 0) {
        return last;
    }
    e = last == NULL ? ENGINE_by_id("pkcs11") : copy_engine(last);
    if (e == NULL) {
        return NULL;
    }
    (void)ENGINE_ctrl_cmd_string(e, "QUIET", NULL, 1);
    (void)ENGINE_ctrl_cmd_string(e, "FORCE_LOGIN", NULL, 1);
    if ((module[0] != '\0' && ENGINE_ctrl_cmd_string(e, "MODULE_PATH", module, 0) != 1) ||
        ENGINE_init(e) != 1) {
        (void)ENGINE_free(e);
        return NULL;
    }
    /* These two are for keys that need the PIN for each signature. */
    (void)ENGINE_ctrl_cmd(e, "SET_USER_INTERFACE", 0, passphrase_ui(), NULL, 1);
    (void)ENGINE_ctrl_cmd(e, "SET_CALLBACK_DATA", 0, pin, NULL, 1);
    last = e;
    last_uri = *u;
    return e;
}
#endif

enum err token_load_key(const char *uri, struct passphrase *pin, EVP_PKEY **ret,
                        struct explain *why)
{
    struct token_uri u = {0};

    TRY(parse_uri(uri, &u, pin, why));
    if (u.module[0] != '\0' && access(u.module, R_OK) != 0) {
        explain(why, "the PKCS #11 module cannot be loaded: %s; check module-path in the URI",
                strerror(errno));
        return ERR_IO;
    }
#ifndef OPENSSL_NO_ENGINE
    {
        ENGINE *e = engine_for(&u, pin);

        if (e != NULL) {
            ERR_clear_error();
            *ret = ENGINE_load_private_key(e, u.full, passphrase_ui(), pin);
            return *ret != NULL ? OK : explain_failure(pin, why);
        }
    }
#endif
    return load_by_provider(&u, pin, ret, why);
}
