// SPDX-License-Identifier: Apache-2.0
/* The names that the Helm chart gives its pods and Services, and the values that match a policy. */
#include "cli/owner/owner_home.h"

#include "os/json_field.h"
#include "os/replace.h"
#include "trusted/config/eviction_text.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>

enum { RELEASE_MAX = 32, KIB_SHIFT = 10, MIB_SHIFT = 20 };

enum err kubernetes_names_read(const char *where, struct kubernetes_names *ret, struct explain *why)
{
    const char *space = ret->namespace;
    char name[RELEASE_MAX + sizeof("-avocado")];
    int end = 0;

    (void)sscanf(where, "%63[a-z0-9-]/%32[a-z0-9-]%n", ret->namespace, ret->release, &end);
    if (end == 0 || where[end] != '\0' || ret->release[0] < 'a') {
        explain(why,
                "--kubernetes %.100s: give NAMESPACE/RELEASE, as in shop/avocado; the name of the "
                "Helm release has at most %d letters, digits and dashes, and begins with a letter",
                where, RELEASE_MAX);
        return ERR_USAGE;
    }
    (void)snprintf(name, sizeof(name), "%.*s%s", RELEASE_MAX, ret->release,
                   strstr(ret->release, "avocado") == NULL ? "-avocado" : "");
    (void)snprintf(ret->cas, sizeof(ret->cas),
                   "%s-cas.%s.svc:7000,%s-cas-members-0.%s-cas-members.%s.svc:7000,"
                   "%s-cas-members-1.%s-cas-members.%s.svc:7000",
                   name, space, name, name, space, name, name, space);
    (void)snprintf(ret->gateways, sizeof(ret->gateways),
                   "%s-redis.%s.svc,%s-redis.%s.svc.cluster.local,%s-redis.%s,%s-redis,localhost",
                   name, space, name, space, name, space, name);
    return OK;
}

static void print_backup(FILE *f, const struct cas_backup_rules *b)
{
    if (b->every_s == 0) {
        return;
    }
    (void)fprintf(f, "backup:\n  every: %us\n", b->every_s);
    if (b->s3[0] != '\0') {
        (void)fprintf(f, "  s3:\n    url: \"%s\"\n", b->s3);
    }
}

/* Has every value that the chart's controller compares with the policy. */
static void print_values(FILE *f, const struct owner_home *g, const char *owner)
{
    const struct cas_policy *p = g->policy;
    const struct cluster *c = &p->cluster;
    char eviction[EVICTION_TEXT_MAX];

    (void)fprintf(
        f,
        "# Written by 'avocado owner settings' from policy.yaml. Nothing here is secret.\n"
        "attestation:\n  evidence: %s\n  owner: \"%s\"\n",
        owner_home_is_emulated(g) ? "emulated" : "sgx", owner);
    (void)fprintf(
        f, "nodes: %u\nworkers: %u\nmemory: %" PRIu64 "Mi\nenclaveMemory: %" PRIu64 "Mi\n",
        c->members_n, c->shards, c->host_memory >> MIB_SHIFT, c->enclave_memory >> MIB_SHIFT);
    (void)fprintf(f, "durable: %s\nflushIntervalMs: %u\n", p->is_durable ? "true" : "false",
                  p->is_durable ? p->flush_ms : 0);
    (void)fprintf(f, "valueMax: %uKi\neviction: \"%s\"\n", c->value_max >> KIB_SHIFT,
                  eviction_format(&c->eviction, eviction));
    if (c->uses_hash_tags) {
        (void)fputs("hashTags: true\n", f);
    }
    print_backup(f, &p->backup);
}

enum err kubernetes_values_write(const struct owner_home *g, const char *owner, struct explain *why)
{
    char path[OWNER_PATH_MAX], *text = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&text, &n);
    bool is_written = f != NULL;

    (void)owner_home_path(g->dir, "values.yaml", path);
    if (is_written) {
        print_values(f, g, owner);
        is_written = fclose(f) == 0 && replace_file(AT_FDCWD, path, 0644, text, n);
    }
    explain(why, "cannot write %s: %s", path, strerror(errno));
    free(text);
    return is_written ? OK : ERR_IO;
}
