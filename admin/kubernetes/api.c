// SPDX-License-Identifier: Apache-2.0
#include "admin/kubernetes/api.h"

#include "common/decimal.h"
#include "os/libcurl.h"
#include "os/slurp.h"
#include "trusted/evidence/evidence.h"

#include <fcntl.h>
#include <stdlib.h>

#define ACCOUNT "/var/run/secrets/kubernetes.io/serviceaccount/"

enum { TIMEOUT_MS = 10000, RESPONSE_MAX = 16 << 20, TOKEN_MAX = 16 << 10 };

struct kube {
    struct libcurl lib;
    CURL *curl;
    char server[320], namespace[64];
    char *response;
    size_t response_n;
    json_t *held;
};

#define SET(option, value) (k->lib.easy_setopt(k->curl, CURLOPT_##option, value) == CURLE_OK)

static size_t on_body(char *p, size_t size, size_t n, void *kube)
{
    struct kube *k = kube;
    char *longer = size != 1 || n > RESPONSE_MAX - k->response_n
                       ? NULL
                       : realloc(k->response, k->response_n + n + 1);

    if (longer == NULL) {
        return 0;
    }
    memcpy(longer + k->response_n, p, n);
    k->response = longer;
    k->response_n += n;
    return n;
}

enum err kube_open(struct kube **ret, struct explain *why)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");
    struct kube *k = calloc(1, sizeof(*k));

    if (k == NULL || host == NULL || port == NULL ||
        slurp_into(AT_FDCWD, ACCOUNT "namespace", k->namespace, sizeof(k->namespace)) <= 0) {
        free(k);
        explain(why, "this command runs in a pod of the Helm chart, and finds no service account "
                     "here; see docs/operate/kubernetes.md");
        return ERR_USAGE;
    }
    (void)snprintf(k->server, sizeof(k->server),
                   strchr(host, ':') == NULL ? "https://%s:%s" : "https://[%s]:%s", host, port);
    k->held = json_array();
    k->curl = libcurl_load(&k->lib) ? k->lib.easy_init() : NULL;
    if (k->curl == NULL ||
        !(SET(NOSIGNAL, 1L) && SET(TIMEOUT_MS, (long)TIMEOUT_MS) &&
          SET(USERAGENT, "avocado/" AVOCADO_VERSION) && SET(PROXY, "") &&
          SET(CAINFO, ACCOUNT "ca.crt") && SET(CAPATH, (char *)NULL) &&
          SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(HTTPAUTH, CURLAUTH_BEARER) &&
          SET(WRITEFUNCTION, on_body) && SET(WRITEDATA, k))) {
        kube_close(k);
        explain(why, "libcurl.so.4 cannot be loaded; add the package libcurl4 to the image");
        return ERR_UNAVAILABLE;
    }
    *ret = k;
    return OK;
}

void kube_close(struct kube *k)
{
    if (k->curl != NULL) {
        k->lib.easy_cleanup(k->curl);
    }
    json_decref(k->held);
    free(k->response);
    free(k);
}

json_t *kube_hold(struct kube *k, json_t *value)
{
    return json_array_append_new(k->held, value) == 0 ? value : NULL;
}

void kube_release(struct kube *k)
{
    (void)json_array_clear(k->held);
}

static CURLcode perform(struct kube *k, const struct kube_request *r)
{
    const bool is_workload =
        strstr(r->resource, "sets") != NULL || strcmp(r->resource, "deployments") == 0;
    struct curl_slist *headers = k->lib.slist_append(
        NULL, strcmp(r->method, "PATCH") == 0 ? "Content-Type: application/merge-patch+json"
                                              : "Content-Type: application/json");
    char url[1024], token[TOKEN_MAX], *body = json_dumps(r->body, JSON_COMPACT);
    CURLcode code = CURLE_OUT_OF_MEMORY;

    (void)snprintf(url, sizeof(url), "%s/%s/v1/namespaces/%s/%s%s%s%s", k->server,
                   is_workload ? "apis/apps" : "api", k->namespace, r->resource,
                   r->name[0] == '?' ? "" : "/", r->name, r->suffix);
    /* The kubelet replaces the token before it expires. */
    (void)slurp_into(AT_FDCWD, ACCOUNT "token", token, sizeof(token));
    k->response_n = 0;
    if (SET(URL, url) && SET(XOAUTH2_BEARER, token) && SET(HTTPHEADER, headers) &&
        SET(POSTFIELDS, body == NULL ? "" : body) && SET(CUSTOMREQUEST, r->method)) {
        code = k->lib.easy_perform(k->curl);
    }
    k->lib.slist_free_all(headers);
    free(body);
    return code;
}

enum err kube_call(struct kube *k, const struct kube_request *r, json_t **ret, struct explain *why)
{
    const CURLcode code = perform(k, r);
    json_t *response;
    long status = 0;

    json_decref(r->body);
    if (code != CURLE_OK) {
        explain(why, "the Kubernetes API at %s does not answer: %s", k->server,
                k->lib.easy_strerror(code));
        return ERR_UNAVAILABLE;
    }
    (void)k->lib.easy_getinfo(k->curl, CURLINFO_RESPONSE_CODE, &status);
    response = kube_hold(k, json_loadb(k->response, k->response_n, 0, NULL));
    if (status / 100 != 2 || response == NULL) {
        explain(why, "Kubernetes answers %ld for %s/%s%s: %s", status, r->resource, r->name,
                r->suffix, field_text(response, "message"));
        return status / 100 == 4 && status != 408 && status != 409 && status != 429
                   ? ERR_POLICY
                   : ERR_UNAVAILABLE;
    }
    if (ret != NULL) {
        *ret = response;
    }
    return OK;
}

enum err kube_list_pods(struct kube *k, const char *name, json_t **ret, struct explain *why)
{
    char query[384];

    (void)snprintf(
        query, sizeof(query),
        "?labelSelector=app.kubernetes.io/name+in+(%s,%s-cas,%s-cas-members,%s-controller)", name,
        name, name, name);
    TRY(kube_call(k, &(struct kube_request){"GET", "pods", query, "", NULL}, ret, why));
    *ret = json_object_get(*ret, "items");
    return OK;
}

static enum err call_secret(struct kube *k, const struct kube_request *r, struct kube_secret *ret,
                            struct explain *why)
{
    json_t *secret, *value;
    const char *key;

    TRY(kube_call(k, r, &secret, why));
    *ret = (struct kube_secret){json_object_get(secret, "metadata"), kube_hold(k, json_object())};
    json_object_foreach(json_object_get(secret, "data"), key, value)
    {
        size_t n = json_string_length(value);
        uint8_t *bytes = n == 0 ? NULL : evidence_unbase64(json_string_value(value), n, &n);

        (void)json_object_set_new(ret->data, key, json_stringn((const char *)bytes, n));
        free(bytes);
    }
    return OK;
}

enum err kube_read_secret(struct kube *k, const char *name, const char *suffix,
                          struct kube_secret *ret, struct explain *why)
{
    return call_secret(k, &(struct kube_request){"GET", "secrets", name, suffix, NULL}, ret, why);
}

enum err kube_update_secret(struct kube *k, struct kube_secret *s, json_t *changes,
                            struct explain *why)
{
    struct kube_request r = {"PATCH", "secrets", field_text(s->metadata, "name"), "", NULL};
    json_t *data = kube_hold(k, json_object()), *value;
    const char *key;

    if (kube_hold(k, changes) == NULL || data == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    json_object_foreach(changes, key, value)
    {
        const char *text = field_text(changes, key);

        if (!field_is(s->data, key, text)) {
            char *encoded = evidence_base64((struct bytes){(const uint8_t *)text, strlen(text)});

            (void)json_object_set_new(data, key, json_string(encoded));
            free(encoded);
        }
    }
    if (json_object_size(data) == 0) {
        return OK;
    }
    r.body = json_pack("{s:{s:s},s:O}", "metadata", "resourceVersion",
                       field_text(s->metadata, "resourceVersion"), "data", data);
    return call_secret(k, &r, s, why);
}

json_t *kube_field(const json_t *object, const char *path)
{
    for (;;) {
        const size_t n = strcspn(path, ".");
        json_t *next =
            json_object_getn(json_is_array(object) ? json_array_get(object, 0) : object, path, n);

        if (path[n] == '\0') {
            return next;
        }
        object = next;
        path += n + 1;
    }
}

const char *kube_text(const json_t *object, const char *path)
{
    const char *text = json_string_value(kube_field(object, path));

    return text == NULL ? "" : text;
}

const json_t *kube_own_container(const json_t *object, const char *path)
{
    const json_t *container;
    size_t i;

    json_array_foreach(kube_field(object, path), i, container)
    {
        if (field_is(container, "name", "node") || field_is(container, "name", "cas") ||
            field_is(container, "name", "controller")) {
            return container;
        }
    }
    return NULL;
}

int64_t kube_ordinal(const char *pod_name, const char *set)
{
    const size_t n = strlen(set);
    uint64_t ordinal = 0;
    const char *end = strncmp(pod_name, set, n) == 0 && pod_name[n] == '-'
                          ? decimal_prefix(pod_name + n + 1, INT32_MAX, &ordinal)
                          : NULL;

    return end != NULL && *end == '\0' ? (int64_t)ordinal : -1;
}

bool kube_is_terminating(const json_t *object)
{
    return kube_field(object, "metadata.deletionTimestamp") != NULL;
}
