// SPDX-License-Identifier: Apache-2.0
#include "admin/owner.h"

#include "admin/cluster_dir.h"
#include "admin/nearest.h"
#include "admin/owner_files.h"
#include "admin/policy_witness.h"
#include "client/profile.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/control/ca_kind.h"

#include <fcntl.h>
#include <grp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { CA_MAX = 64 << 10, SETTINGS_MAX = 64 << 10 };

void owner_options(struct owner *o, struct option_spec to[static OWNER_OPTIONS])
{
    const struct option_spec specs[OWNER_OPTIONS] = {
        TEXT_OPTION("dir", "D", &o->dir, "folder of the cluster (default ./avocado-data)"),
        TEXT_OPTION("owner-key", "FILE", &o->files.key,
                    "the owner's key, if you are not in the cluster's folder; also give "
                    "--cluster, or --cas and --ca"),
        TEXT_OPTION("cas", "HOST:PORT", &o->files.address, "address of the cluster's CAS"),
        TEXT_OPTION("ca", "FILE", &o->files.ca,
                    "certificate of the cluster's certificate authority"),
    };

    memcpy(to, specs, sizeof(specs));
}

const char *owner_folder(const struct owner *o)
{
    if (o->files.key != NULL || o->files.address != NULL || o->files.ca != NULL) {
        return NULL;
    }
    return o->dir == NULL ? cli_nearest_dir() : o->dir;
}

void owner_become_user_of(const char *dir)
{
    struct stat st;

    if (geteuid() == 0 && stat(dir, &st) == 0 && st.st_uid != 0) {
        (void)(setgroups(0, NULL) == 0 && setresgid(st.st_gid, st.st_gid, st.st_gid) == 0 &&
               setresuid(st.st_uid, st.st_uid, st.st_uid) == 0);
    }
}

bool owner_is_client_of(const char *yaml, const char *ca)
{
    char *ours = NULL, *theirs = NULL;
    struct explain why;
    struct profile p;
    size_t n;
    /* While the CA changes, one of the files has two certificates. */
    bool is_same = slurp_at(AT_FDCWD, ca, CA_MAX, (uint8_t **)&ours, &n) == SLURP_OK && n > 0 &&
                   profile_load(yaml, &p, &why) == OK &&
                   slurp_at(AT_FDCWD, p.ca_file, CA_MAX, (uint8_t **)&theirs, &n) == SLURP_OK &&
                   n > 0 && (strstr(ours, theirs) != NULL || strstr(theirs, ours) != NULL);

    free(ours);
    free(theirs);
    return is_same;
}

bool owner_is_outdated_client(const char *yaml, const char *dir)
{
    struct profile client, own;
    struct owner_files files;
    struct explain unused;
    char path[PATH_MAX];

    if (profile_load(yaml, &client, &unused) != OK) {
        return false;
    }
    (void)snprintf(path, sizeof(path), "%s/client.yaml", dir);
    if (profile_load(path, &own, &unused) == OK) {
        return memcmp(client.cluster, own.cluster, CLUSTER_ID_LEN) == 0;
    }
    /* The folder of `avocado init` or `join` may have no file with the cluster's id. */
    return client.cas[0] != '\0' && owner_files_in(dir, &files) &&
           (strcmp(client.cas, files.address) == 0 || strcmp(client.cas, files.published) == 0);
}

const char *owner_client_in(const struct cli *c, const char *dir, char to[static PATH_MAX])
{
    char ca[PATH_MAX];

    if (c->cluster != NULL) {
        return c->cluster;
    }
    (void)snprintf(to, PATH_MAX, "%s/client.yaml", dir);
    (void)snprintf(ca, sizeof(ca), "%s/ca/ca.crt", dir);
    if (access(to, F_OK) != 0 && owner_is_client_of(cli_cluster_path(c), ca)) {
        return cli_cluster_path(c);
    }
    return to;
}

int owner_check_cluster(const struct cli *c, const char *dir)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/ca/ca.crt", dir);
    return c->cluster == NULL || access(path, R_OK) != 0 || owner_is_client_of(c->cluster, path) ||
                   owner_is_outdated_client(c->cluster, dir)
               ? CLI_OK
               : cli_fail(c, CLI_USAGE, "USAGE",
                          "--cluster %s is not of the cluster in %s, which this command would act "
                          "on; add --owner-key, or give --dir alone",
                          c->cluster, dir);
}

static int open_folder(const struct cli *c, const char *dir, struct cas_link *ret)
{
    struct explain why = {{0}};
    enum err err;
    int fd;

    if (cluster_dir_probe(dir) != CLUSTER_DIR_PRESENT) {
        return cli_no_cluster(c, dir,
                              "give its folder with --dir, the one with owner.key, or --owner-key");
    }
    fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    err = cas_link_open(fd, ret, &why);
    if (fd >= 0) {
        (void)close(fd);
    }
    if (err == OK) {
        err = cas_link_refuse_rollbacks(ret, dir, &why);
    }
    if (err == ERR_USAGE) {
        return cli_fail(c, CLI_UNAVAILABLE, "USAGE",
                        "%s does not say where the CAS is; give --cas HOST:PORT --ca FILE "
                        "--owner-key FILE instead of --dir",
                        dir);
    }
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}

bool owner_files_in(const char *dir, struct owner_files *ret)
{
    int fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    json_t *settings = NULL;
    uint8_t *text = NULL;
    size_t n = 0;

    memset(ret, 0, sizeof(*ret));
    if (fd < 0) {
        return false;
    }
    if (faccessat(fd, "ca/ca.crt", R_OK, 0) == 0) {
        (void)snprintf(ret->ca, sizeof(ret->ca), "%s/ca/ca.crt", dir);
        cas_link_address(fd, ret->address);
        if (slurp_at(fd, "machine.json", SETTINGS_MAX, &text, &n) == SLURP_OK) {
            settings = json_loadb((const char *)text, n, 0, NULL);
        }
    }
    if (!field_is(settings, "cas", "")) {
        (void)snprintf(ret->address, sizeof(ret->address), "%s", field_text(settings, "cas"));
    }
    /* The CAS of `avocado init` may listen on 0.0.0.0. */
    (void)snprintf(ret->published, sizeof(ret->published), "%s",
                   field_is(settings, "cas", "") && !field_is(settings, "address", "")
                       ? field_text(settings, "address")
                       : ret->address);
    json_decref(settings);
    free(text);
    (void)close(fd);
    return ret->address[0] != '\0';
}

static bool find_beside_key(const char *key, struct owner_files *ret)
{
    const char *slash = strrchr(key, '/');
    char dir[PATH_MAX] = ".";

    if (slash != NULL) {
        (void)snprintf(dir, sizeof(dir), "%.*s", (int)(slash - key + 1), key);
    }
    return owner_files_in(dir, ret);
}

bool owner_find_files(const struct cli *c, const struct owner *o, struct owner_files *ret)
{
    const struct cas_link_files *f = &o->files;
    struct explain why;
    struct profile p;

    memset(ret, 0, sizeof(*ret));
    if (profile_load(cli_cluster_path(c), &p, &why) == OK) {
        (void)snprintf(ret->address, sizeof(ret->address), "%.*s", CAS_ADDRESS_MAX - 1, p.cas);
        (void)snprintf(ret->ca, sizeof(ret->ca), "%s", p.ca_file);
    } else if (c->cluster == NULL && f->key != NULL && !find_beside_key(f->key, ret) &&
               ret->ca[0] == '\0') {
        (void)owner_files_in(cli_nearest_dir(), ret);
    }
    if (f->address != NULL) {
        (void)snprintf(ret->address, sizeof(ret->address), "%s", f->address);
    }
    if (f->ca != NULL) {
        (void)snprintf(ret->ca, sizeof(ret->ca), "%s", f->ca);
    }
    return ret->address[0] != '\0' && ret->ca[0] != '\0';
}

const char *owner_published_cas(const struct owner *o, const struct cas_link *cas,
                                struct owner_files *room)
{
    const char *dir = owner_folder(o);
    const bool is_known =
        dir != NULL ? owner_files_in(dir, room) : find_beside_key(o->files.key, room);

    return is_known && strcmp(room->address, cas->address) == 0 ? room->published : cas->address;
}

int owner_open(const struct cli *c, const struct owner *o, struct cas_link *ret)
{
    const char *dir = owner_folder(o);
    struct owner_files found;
    const struct cas_link_files f = {found.address, found.ca, o->files.key};
    struct explain why = {{0}};
    char folder[PATH_MAX];
    enum err err;

    replace_act_for_owner_of(dir != NULL ? dir : f.key != NULL ? f.key : "");
    if (dir != NULL) {
        cluster_dir_keep_addresses(dir);
        return owner_check_cluster(c, dir) == CLI_OK ? open_folder(c, dir, ret) : CLI_USAGE;
    }
    if (o->dir != NULL || f.key == NULL || !owner_find_files(c, o, &found)) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "give --dir alone, or --owner-key with --cas and --ca, or with the "
                        "--cluster that 'avocado login' wrote");
    }
    err = cas_link_open_files(AT_FDCWD, &f, ret, &why);
    if (err != OK) {
        return cli_fail_err(c, err == ERR_AUTH ? err : ERR_USAGE, why.text);
    }
    if (ca_kind_refuse_redis(ret->ca_pem, f.ca, &why) != OK) {
        cas_link_close(ret);
        return cli_fail_err(c, ERR_USAGE, why.text);
    }
    policy_witness_folder(f.key, f.ca, folder);
    err = cas_link_refuse_rollbacks(ret, folder, &why);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
