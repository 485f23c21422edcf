// SPDX-License-Identifier: Apache-2.0
#include "admin/owner.h"

#include "admin/cluster_dir.h"
#include "client/profile.h"
#include "os/slurp.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { CA_MAX = 64 << 10 };

void owner_options(struct owner *o, struct option_spec to[static OWNER_OPTIONS])
{
    const struct option_spec specs[OWNER_OPTIONS] = {
        TEXT_OPTION("dir", "D", &o->dir, "folder of the cluster (default ./avocado-data)"),
        TEXT_OPTION("owner-key", "FILE", &o->files.key,
                    "or the owner's key, on any machine: with --cluster, or --cas and --ca"),
        TEXT_OPTION("cas", "HOST:PORT", &o->files.address, "the cluster's CAS"),
        TEXT_OPTION("ca", "FILE", &o->files.ca, "the certificate of the cluster's CA"),
    };

    memcpy(to, specs, sizeof(specs));
}

const char *owner_folder(const struct owner *o)
{
    if (o->files.key != NULL || o->files.address != NULL || o->files.ca != NULL) {
        return NULL;
    }
    return o->dir == NULL ? cli_default_dir : o->dir;
}

int owner_check_cluster(const struct cli *c, const char *dir)
{
    char path[PATH_MAX], *ours = NULL, *theirs = NULL;
    struct explain why;
    struct profile p;
    size_t n;
    bool is_same;

    (void)snprintf(path, sizeof(path), "%s/ca/ca.crt", dir);
    if (c->cluster == NULL || slurp_at(AT_FDCWD, path, CA_MAX, (uint8_t **)&ours, &n) != SLURP_OK) {
        return CLI_OK;
    }
    /* While the CA changes, one of the files has two certificates. */
    is_same = profile_load(c->cluster, &p, &why) == OK &&
              slurp_at(AT_FDCWD, p.ca_file, CA_MAX, (uint8_t **)&theirs, &n) == SLURP_OK && n > 0 &&
              (strstr(ours, theirs) != NULL || strstr(theirs, ours) != NULL);
    free(ours);
    free(theirs);
    return is_same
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
    if (err == ERR_USAGE) {
        return cli_fail(c, CLI_UNAVAILABLE, "USAGE",
                        "%s does not say where the CAS is; give --cas HOST:PORT --ca FILE "
                        "--owner-key FILE instead of --dir",
                        dir);
    }
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}

int owner_open(const struct cli *c, const struct owner *o, struct cas_link *ret)
{
    const char *dir = owner_folder(o);
    struct cas_link_files f = o->files;
    struct explain why = {{0}};
    struct profile p;

    if (dir != NULL) {
        return owner_check_cluster(c, dir) == CLI_OK ? open_folder(c, dir, ret) : CLI_USAGE;
    }
    if ((f.address == NULL || f.ca == NULL) && profile_load(cli_cluster_path(c), &p, &why) == OK) {
        f.address = f.address == NULL && p.cas[0] != '\0' ? p.cas : f.address;
        f.ca = f.ca == NULL ? p.ca_file : f.ca;
    }
    if (o->dir != NULL || f.key == NULL || f.address == NULL || f.ca == NULL) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "give --dir alone, or --owner-key with --cas and --ca, or with the "
                        "--cluster that 'avocado login' wrote");
    }
    return cas_link_open_files(AT_FDCWD, &f, ret, &why) == OK
               ? CLI_OK
               : cli_fail_err(c, ERR_USAGE, why.text);
}
