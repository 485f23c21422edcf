// SPDX-License-Identifier: Apache-2.0
#include "client/profile.h"

#include "client/discovery/cas_address.h"
#include "os/utf_convert.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/config/schema.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { PROFILE_BYTES_MAX = 1 << 16 };

struct raw_member {
    char *node, *address, *control_port;
};

struct raw {
    char *cluster, *name, *ca_file, *cert_file, *key_file, *cas;
    struct raw_member *members;
    uint32_t members_count;
};

#define TEXT(key, type)                                                                            \
    CYAML_FIELD_STRING_PTR(#key, CYAML_FLAG_POINTER, struct type, key, 0, CYAML_UNLIMITED)

static const cyaml_schema_field_t member_fields[] = {
    TEXT(node, raw_member),
    TEXT(address, raw_member),
    TEXT(control_port, raw_member),
    CYAML_FIELD_END,
};

static const cyaml_schema_value_t member_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_DEFAULT, struct raw_member, member_fields),
};

static const cyaml_schema_field_t profile_fields[] = {
    TEXT(cluster, raw),
    TEXT(name, raw),
    TEXT(ca_file, raw),
    TEXT(cert_file, raw),
    TEXT(key_file, raw),
    CYAML_FIELD_STRING_PTR("cas", CYAML_FLAG_OPTIONAL, struct raw, cas, 0, CYAML_UNLIMITED),
    CYAML_FIELD_SEQUENCE("members", CYAML_FLAG_POINTER, struct raw, members, &member_schema, 0,
                         CYAML_UNLIMITED),
    CYAML_FIELD_END,
};

static const cyaml_schema_value_t profile_schema = {
    CYAML_VALUE_MAPPING(CYAML_FLAG_POINTER, struct raw, profile_fields),
};

struct path {
    const char *key, *text;
};

/* The file's name as seen from here. */
static enum err get_path(const struct schema *s, const char *file, const struct path *p,
                         char ret[PROFILE_PATH_MAX])
{
    const char *slash = strrchr(file, '/');
    int folder_n = slash == NULL || p->text[0] == '/' ? 0 : (int)(slash - file + 1);
    int n = snprintf(ret, PROFILE_PATH_MAX, "%.*s%s", folder_n, file, p->text);

    if (p->text[0] == '\0' || n < 0 || n >= PROFILE_PATH_MAX) {
        return schema_refuse(s, p->key, p->text, "the path of a PEM file");
    }
    return OK;
}

static bool read_address(const char *text, struct abi_addr *ret)
{
    *ret = (struct abi_addr){0};
    ret->family = cluster_ip(text, ret->ip);
    return ret->family != 0;
}

static enum err get_member(const struct schema *s, const struct raw_member *r, struct profile *p)
{
    struct profile_member *m = &p->members[s->nth];
    uint64_t least = s->nth == 0 ? 1 : (uint64_t)p->members[s->nth - 1].node + 1;
    uint32_t port = 0;

    /* Ascending: the place in the list is the place in the cluster. */
    TRY(schema_get_u32(s, &(struct schema_number){"node", r->node, least, UINT32_MAX, false},
                       &m->node));
    if (!read_address(r->address, &m->host)) {
        return schema_refuse(s, "address", r->address,
                             "an IPv4 or IPv6 address that this machine can reach, no host name");
    }
    TRY(schema_get_u32(
        s, &(struct schema_number){"control_port", r->control_port, 1, UINT16_MAX, false}, &port));
    m->control_port = (uint16_t)port;
    (void)snprintf(m->address, sizeof(m->address), "%s", r->address);
    return OK;
}

static enum err judge(struct schema *s, const char *file, const struct raw *r, struct profile *p)
{
    TRY(schema_get_id(s, r->cluster, p->cluster));
    TRY(schema_get_name(s, r->name, p->name));
    TRY(get_path(s, file, &(struct path){"ca_file", r->ca_file}, p->ca_file));
    TRY(get_path(s, file, &(struct path){"cert_file", r->cert_file}, p->cert_file));
    TRY(get_path(s, file, &(struct path){"key_file", r->key_file}, p->key_file));
    if (r->members_count < 1 || r->members_count > CLUSTER_MAX) {
        explain(s->why, "line %u: members: found %u, permitted are 1 to %u; correct the list",
                yaml_scan_line(&s->scan, "members", 0), r->members_count, (unsigned)CLUSTER_MAX);
        return ERR_MALFORMED;
    }
    p->members_n = r->members_count;
    for (s->nth = 0; s->nth < p->members_n; s->nth++) {
        TRY(get_member(s, &r->members[s->nth], p));
    }
    return OK;
}

enum err profile_read_text(const char *path, char **ret, size_t *ret_n, struct explain *why)
{
    const char *flaw = "cannot be read, because this process is out of memory";
    size_t saved_n;
    char *saved;

    TRY(file_read(path, FILE_PUBLIC, PROFILE_BYTES_MAX, &saved, &saved_n, why));
    *ret = calloc(2, saved_n + 1);
    if (*ret != nullptr) {
        flaw = utf_convert_marked((struct bytes){(const uint8_t *)saved, saved_n},
                                  (struct mbytes){(uint8_t *)*ret, 2 * saved_n}, ret_n);
    }
    file_free(saved, saved_n);
    if (flaw == nullptr && strlen(*ret) != *ret_n) {
        flaw = "has a zero byte, as UTF-16 without a byte-order mark does; save it as UTF-8";
    }
    if (flaw != nullptr) {
        explain(why, "%s: %s", path, flaw);
        free(*ret);
        *ret = nullptr;
        return ERR_MALFORMED;
    }
    return OK;
}

enum err profile_load(const char *path, struct profile *ret, struct explain *why)
{
    struct explain inner = {0};
    struct schema s = {.manual = "libavocado(3)", .why = &inner, .may_have_tags = true};
    struct profile p = {0};
    void *raw = NULL;
    char *text;
    size_t n;
    enum err err;

    TRY(profile_read_text(path, &text, &n, why));
    err = schema_load(&s, text, n, &profile_schema, &raw);
    if (err == OK) {
        err = judge(&s, path, raw, &p);
        err = err == OK ? cas_address_find(&p, ((struct raw *)raw)->cas, text, &inner) : err;
        schema_free(&profile_schema, raw);
    }
    file_free(text, n);
    if (err != OK) {
        explain(why, "%s: %s", path, inner.text);
        return err;
    }
    *ret = p;
    return OK;
}

void profile_anchor(struct profile *p)
{
    char *const paths[] = {p->ca_file, p->cert_file, p->key_file};
    char here[PROFILE_PATH_MAX], whole[PROFILE_PATH_MAX];

    if (getcwd(here, sizeof(here)) == NULL) {
        return;
    }
    for (size_t i = 0; i < countof(paths); i++) {
        /* A folder further up may be closed to us. */
        if (paths[i][0] != '/' &&
            snprintf(whole, sizeof(whole), "%s/%s", here, paths[i]) < PROFILE_PATH_MAX &&
            access(whole, F_OK) == 0) {
            memcpy(paths[i], whole, strlen(whole) + 1);
        }
    }
}
