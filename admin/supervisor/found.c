// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/found.h"

#include "admin/cli.h"
#include "admin/policy_edit.h"
#include "admin/role_rules.h"
#include "admin/supervisor/enclave.h"
#include "common/arithmetic.h"
#include "common/hex.h"
#include "os/net/ports.h"
#include "trusted/attest/attest.h"
#include "trusted/config/eviction_text.h"
#include "trusted/evidence/software_found.h"
#include "trusted/membership/placement.h"
#include "trusted/membership/sizes.h"
#include "trusted/pki/wrap.h"

#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

enum {
    DAY_S = 86400,
    SOFTWARE_DAYS = 25000, /* Nothing renews it, and no node can join once it has ended. */
    DEFAULT_NODES = 3,
    DEFAULT_FACTOR = 3,
    MANY_NODES = 12,
    DEFAULT_WORKERS = 1,
};

__attribute__((format(printf, 3, 4))) static enum err fail(enum err err, struct explain *why,
                                                           const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(why->text, sizeof(why->text), format, args);
    va_end(args);
    return err;
}

static uint64_t or_else(uint64_t wish, uint64_t otherwise)
{
    return wish != 0 ? wish : otherwise;
}

/* Node k has TCP and UDP port base + k * shards, and the UDP ports up to the next node's. */
static void set_ports(struct cluster *c, uint16_t base)
{
    for (uint32_t i = 0; i < c->members_n; i++) {
        struct cluster_member *m = &c->members[i];

        (void)snprintf(m->address, sizeof(m->address), "127.0.0.1");
        m->control_port = m->data_port = (uint16_t)(base + i * c->shards);
    }
}

/* The members one after the other, and behind them the CAS. */
static enum err choose_ports(const struct found_wishes *w, const struct cluster *previous,
                             struct cluster *c, struct explain *why)
{
    uint16_t stride = (uint16_t)c->shards;
    uint16_t n = (uint16_t)((c->members_n + (previous == NULL ? 1 : 0)) * c->shards);
    uint16_t base = (uint16_t)w->base_port, busy = 0;

    if (w->is_vacant) {
        set_ports(c, 1);
        for (uint32_t i = 0; i < c->members_n; i++) {
            (void)snprintf(c->members[i].address, sizeof(c->members[i].address), CLUSTER_VACANT);
        }
        c->datagram_bytes = DATAGRAM_DEFAULT;
        return OK;
    }
    if (base != 0) {
        if (base + n > UINT16_MAX) {
            return fail(ERR_USAGE, why, "--base-port %u leaves no room for %u ports", base, n);
        }
        if (!ports_are_free(base, n, stride, &busy)) {
            return fail(ERR_IO, why,
                        "port %u is in use; stop who uses it, or choose another --base-port", busy);
        }
        set_ports(c, base);
        return OK;
    }
    /* Stay where the last epoch was, so that firewalls and habits need no change. */
    if (previous != NULL && previous->members_n == c->members_n && previous->shards == c->shards &&
        ports_are_free(previous->members[0].data_port, n, stride, &busy)) {
        base = previous->members[0].data_port;
    } else {
        base = ports_find(n, stride);
    }
    if (base == 0) {
        return fail(ERR_IO, why, "found no %u free ports in a row; give --base-port", n);
    }
    set_ports(c, base);
    return OK;
}

/* An eviction may have left fewer members than replicas (MEM-36). */
static uint32_t default_nodes(const struct cluster *previous)
{
    if (previous == NULL) {
        return DEFAULT_NODES;
    }
    return previous->members_n > previous->replication_factor ? previous->members_n
                                                              : previous->replication_factor;
}

/* Where every node holds every key one group is enough, and scans ask once. */
static uint32_t default_groups(const struct cluster *c)
{
    if (c->members_n <= c->replication_factor) {
        return 1;
    }
    /* The fullest node limits the cluster, so all get the same number of groups where possible. */
    for (uint32_t n = c->members_n <= MANY_NODES ? 16 : 48; n < GROUPS_MAX; n += 4) {
        if (n * c->replication_factor % c->members_n == 0) {
            return n;
        }
    }
    return GROUPS_MAX;
}

/* As the CAS will place them: members and wishes are alike at the beginning (MEM-17). */
static void place_groups(struct cluster *c)
{
    struct placement p = {
        .nodes_n = c->members_n, .factor = c->replication_factor, .groups_n = c->groups_n};

    placement_plan(&p);
    for (uint32_t g = 0; g < c->groups_n; g++) {
        c->groups[g] = (struct cluster_group){.voters = p.at[g]};
    }
}

enum err found_eviction(const struct found_wishes *w, struct eviction *ret, struct explain *why)
{
    const char *permitted = w->eviction == NULL ? NULL : eviction_parse(w->eviction, ret);

    return permitted == NULL ? OK
                             : fail(ERR_USAGE, why, "--eviction '%.80s': permitted are %s",
                                    w->eviction, permitted);
}

enum err found_describe(const struct found_wishes *w, const struct cluster *previous,
                        struct cluster *ret, uint16_t *ret_cas_port, struct explain *why)
{
    struct cluster c = {.epoch = 1, .uses_hash_tags = w->hash_tags};

    if (previous != NULL) {
        memcpy(c.id, previous->id, sizeof(c.id));
        memcpy(c.name, previous->name, sizeof(c.name));
        c.epoch = previous->epoch + 1;
        c.eviction = previous->eviction;
        c.uses_hash_tags |= previous->uses_hash_tags;
        c.requires_post_quantum = previous->requires_post_quantum;
    } else if (getrandom(c.id, sizeof(c.id), 0) != (ssize_t)sizeof(c.id)) {
        return fail(ERR_IO, why, "the kernel gives no random bytes");
    } else {
        (void)snprintf(c.name, sizeof(c.name), "avocado");
    }
    c.members_n = (uint32_t)or_else(w->nodes, default_nodes(previous));
    c.replication_factor =
        (uint32_t)or_else(w->factor, previous != NULL               ? previous->replication_factor
                                     : c.members_n < DEFAULT_FACTOR ? 1
                                                                    : DEFAULT_FACTOR);
    while (c.replication_factor > c.members_n) {
        c.replication_factor -= 2; /* fewer nodes than before, and no word about it */
    }
    c.groups_n =
        (uint32_t)or_else(w->groups, previous == NULL ? default_groups(&c) : previous->groups_n);
    c.shards = (uint32_t)or_else(w->workers, previous == NULL ? DEFAULT_WORKERS : previous->shards);
    c.shards_by_key = previous != NULL && previous->shards_by_key && c.shards > 1;
    c.datagram_bytes = previous == NULL ? DATAGRAM_LOOPBACK : previous->datagram_bytes;
    c.value_max =
        (uint32_t)or_else(w->value_max, previous == NULL ? VALUE_MAX_DEFAULT : previous->value_max);
    c.enclave_memory = or_else(w->enclave_memory, previous == NULL ? ENCLAVE_MEMORY_DEFAULT
                                                                   : previous->enclave_memory);
    c.host_memory =
        or_else(w->host_memory, previous == NULL ? HOST_MEMORY_DEFAULT : previous->host_memory);
    for (uint32_t i = 0; i < c.members_n; i++) {
        c.members[i].node = c.members[i].incarnation = i + 1; /* the CAS gives others */
    }
    TRY(found_eviction(w, &c.eviction, why));
    place_groups(&c);
    TRY(choose_ports(w, previous, &c, why));
    *ret_cas_port = (uint16_t)(c.members[0].data_port + c.members_n * c.shards);
    *ret = c;
    return OK;
}

bool found_leaves_workers_open(const struct found_wishes *w, const struct cluster *c)
{
    return w->workers == 0 && w->enclave_memory != ENCLAVE_MEMORY_DEFAULT &&
           default_workers_may_rise(c);
}

enum err found_choose_workers(struct found_wishes *w, struct machine_size machine,
                              struct explain *why)
{
    struct found_wishes vacant = *w;
    struct cluster c;
    uint16_t unused;

    vacant.is_vacant = true;
    TRY(found_describe(&vacant, NULL, &c, &unused, why));
    if (found_leaves_workers_open(w, &c)) {
        default_workers_apply(&c, machine, SHARDS_MAX);
        w->workers = c.shards;
        w->enclave_memory = c.enclave_memory;
    }
    return OK;
}

static uint64_t recommended_enclave_memory(const struct cluster *c)
{
    return greater(sizes_enclave_for_groups(cluster_parts(c, c->groups_n), c->shards),
                   sizes_enclave_for_values(c->value_max, c->shards));
}

void found_raise_defaults(const struct found_wishes *w, struct cluster *c)
{
    if (w->enclave_memory == 0) {
        c->enclave_memory = greater(c->enclave_memory, recommended_enclave_memory(c));
    }
    if (w->host_memory == 0) {
        c->host_memory = greater(c->host_memory, sizes_host_for_values(c->value_max, c->shards));
    }
}

static enum err check_recommended(const struct cluster *c, struct explain *why)
{
    /* One group and the default value_max are allowed with any memory. */
    const struct cluster least = {.groups_n = 1, .value_max = VALUE_MAX_DEFAULT};

    return sizes_check(&least, c, why);
}

/* The rules of `avocado grow` have a margin: they count each value twice, and let one node hold
 * every group. The default memory is never refused, because a bundle or a chart may fix it. */
enum err found_check_sizes(const struct cluster *c, struct explain *why)
{
    struct cluster bare = *c;
    struct explain unused;

    bare.value_max = c->value_max / 2 + 1;
    bare.groups_n = c->groups_n * c->replication_factor / c->members_n / 2;
    if (c->enclave_memory >= ENCLAVE_MEMORY_DEFAULT) {
        bare.value_max = bare.groups_n = 1;
    }
    if (check_recommended(c, why) == OK) {
        return OK;
    }
    if (check_recommended(&bare, &unused) != OK) {
        return ERR_USAGE;
    }
    cli_error("warning: the nodes may run short of memory: %s", why->text);
    return OK;
}

void found_warn_of_division(const char *cause)
{
    cli_error("warning: %s without --hash-tags, which can never be turned on afterwards. A "
              "transaction, script or large collection then takes 3 to 5 round trips, even within "
              "one {hash tag}; with --hash-tags it takes 1",
              cause);
}

void found_warn_of_choices(const struct cluster *c)
{
    if (c->groups_n > 1 && !c->uses_hash_tags) {
        found_warn_of_division("the keys will be divided into groups");
    }
}

/* ---- measurements ---- */

char *found_measured_format(const struct found_measured *m)
{
    char *text = NULL;

    return asprintf(&text, "%s avocadod\n%s avocado-las\n", m->avocadod, m->las) < 0 ? NULL : text;
}

bool found_measured_parse(const char *text, struct found_measured *ret)
{
    enum { N = 2 * MEASUREMENT_LEN };
    const char *second = strchr(text, '\n');

    if (second == NULL || hex_span(text, HEX_LOWER) != N || hex_span(second + 1, HEX_LOWER) != N) {
        return false;
    }
    (void)snprintf(ret->avocadod, sizeof(ret->avocadod), "%.*s", (int)N, text);
    (void)snprintf(ret->las, sizeof(ret->las), "%.*s", (int)N, second + 1);
    return true;
}

/* Writes over what has the same length. */
static bool exchange(char *text, const char *former, const char *now)
{
    bool found = false;

    for (char *at = text; (at = strcasestr(at, former)) != NULL; at++) {
        memcpy(at, now, (size_t)2 * MEASUREMENT_LEN);
        found = true;
    }
    return found;
}

char *found_policy_renew(const char *policy, const struct found_measured *former,
                         const struct found_measured *now)
{
    char *text = policy_edit_next(policy);

    if (text == NULL) {
        return NULL;
    }
    durable_lift_policy(text);
    if (!exchange(text, former->avocadod, now->avocadod) ||
        !exchange(text, former->las, now->las)) {
        free(text);
        return NULL;
    }
    return text;
}

/* ---- the files of a first founding ---- */

static const char policy_text[] = "# Who may be what in this cluster: docs/reference/policy.md\n"
                                  "version: 1\n"
                                  "policy: 1\n"
                                  "certificate_lifetime: %llu%c\n"
                                  "software_roots: [\"%s\"]\n"
                                  "configuration: |\n"
                                  "%s"
                                  "roles:\n"
                                  "  - role: replica\n"
                                  "%s";

static const char software_roles[] = "    las: allowed%s\n"
                                     "    evidence: |\n"
                                     "      version: 1\n"
                                     "      software:\n"
                                     "        mrenclave: [%s]\n"
                                     "  - role: las\n"
                                     "    evidence: |\n"
                                     "      version: 1\n"
                                     "      software:\n"
                                     "        mrenclave: [%s]\n";

/* A text as a block below its key. */
static char *indent(const char *text, int depth)
{
    char *out = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&out, &n);
    bool good = f != NULL;

    for (const char *at = text; good && *at != '\0';) {
        size_t line = strcspn(at, "\r\n");

        good = fprintf(f, "%*s%.*s\n", depth, "", (int)line, at) > 0;
        at += line + strspn(at + line, "\r\n");
    }
    if (f == NULL || fclose(f) != 0 || !good) {
        free(out);
        return NULL;
    }
    return out;
}

static char *format_roles(const struct found_measured *m, const char *accepted)
{
    char *roles = NULL, *block = accepted == NULL ? NULL : indent(accepted, 6);
    int n = -1;

    if (accepted == NULL) {
        n = asprintf(&roles, software_roles,
                     m->is_enclave ? " # 'avocado upgrade' reads this: " ENCLAVE_REPLICA : "",
                     m->avocadod, m->las);
    } else if (block != NULL) {
        n = asprintf(&roles, "    evidence: |\n%s", block);
    }
    free(block);
    return n < 0 ? NULL : roles;
}

/* In a policy, which people edit, the marker of a level (LVL-2) would look like a comment. */
char *found_configuration(const struct cluster *c)
{
    static const char *const lines[] = {"#@2 eviction:", "#@5 hash_tags:", "#@7 group_hash_tags:"};
    const size_t marker_len = strlen("#@2 ");
    char *yaml = cluster_format(c);
    char *block;

    for (size_t i = 0; yaml != NULL && i < countof(lines); i++) {
        char *at = strstr(yaml, lines[i]);

        if (at != NULL) {
            memmove(at, at + marker_len, strlen(at + marker_len) + 1);
        }
    }
    block = yaml == NULL ? NULL : indent(yaml, 2);
    free(yaml);
    return block;
}

char *found_policy(const struct cluster *c, const struct found_measured *m, struct bytes root_pem,
                   uint64_t certificate_s, const char *accepted)
{
    struct attest_roots roots = {0};
    char pin[2 * ATTEST_PIN_LEN + 1], *policy = NULL;
    char *block = found_configuration(c), *roles = format_roles(m, accepted);
    unsigned long long life_s = or_else(certificate_s, UINT64_C(366) * DAY_S);
    bool in_days = life_s % DAY_S == 0;

    if (block != NULL && roles != NULL && attest_roots_add(&roots, root_pem) == OK) {
        (void)hex_encode(roots.pin[0], ATTEST_PIN_LEN, pin);
        if (asprintf(&policy, policy_text, in_days ? life_s / DAY_S : life_s, in_days ? 'd' : 's',
                     pin, block, roles) < 0) {
            policy = NULL;
        }
    }
    free(roles);
    free(block);
    return policy;
}

/* *policy is on the heap, or NULL for lack of memory. */
static void add_line(char **policy, const char *line)
{
    char *shorter = *policy;

    if (shorter != NULL && asprintf(policy, "%s%s\n", shorter, line) < 0) {
        *policy = NULL;
    }
    free(shorter);
}

static enum err make_policy(const struct cluster *c, const struct found_measured *m,
                            struct foundation *f, struct explain *why)
{
    char *rules = NULL;

    if (f->accepted != NULL &&
        role_rules_make(f->accepted, "replica", CAS_AMD_DEFAULT_PRODUCTS, &rules, why) != OK) {
        free(rules);
        return ERR_USAGE;
    }
    f->measured = found_measured_format(m);
    f->policy =
        found_policy(c, m, software_file_get(&f->software, "root_ca.pem"), f->certificate_s, rules);
    free(rules);
    if (f->chooses_workers) {
        add_line(&f->policy, "choose_workers: yes");
    }
    if (f->takes_backups) {
        add_line(&f->policy, "backup: " DURABLE_BACKUP_SCHEDULE);
    }
    return f->measured != NULL && f->policy != NULL
               ? durable_add_to_policy(&f->durable, &f->policy, why)
               : fail(ERR_IO, why, "out of memory");
}

static void add_text(struct foundation *f, const char *name, bool is_secret, const char *text)
{
    f->files[f->n++] =
        (struct cluster_dir_file){name, is_secret, {(const uint8_t *)text, strlen(text)}};
}

/* sw/ as `avocado attest found` lays it out. */
static void add_software(struct foundation *f)
{
    for (size_t i = 0; i < SOFTWARE_FILES_N; i++) {
        const struct software_file *s = &f->software.file[i];
        const char *below = strcmp(s->name, "root_ca.pem") == 0    ? "root/"
                            : strcmp(s->name, "root_key.pem") == 0 ? ""
                                                                   : "platform/";

        (void)snprintf(f->names[i], sizeof(f->names[i]), "sw/%s%s", below, s->name);
        f->files[f->n++] = (struct cluster_dir_file){f->names[i], s->is_secret, {s->p, s->n}};
    }
}

enum err found_first(const struct cluster *c, uint16_t cas_port, const struct found_measured *m,
                     struct foundation *ret, struct explain *why)
{
    const struct software_wishes wishes = {.now_s = (uint64_t)time(NULL),
                                           .days = SOFTWARE_DAYS,
                                           .platform_svn = SOFTWARE_SVN,
                                           .evaluation = 1};
    enum err err = software_found(&wishes, &ret->software, why);

    if (err == OK) {
        err = wrap_make_key(&ret->owner_key, &ret->owner_pub, why);
    }
    if (err == OK) {
        err = wrap_make_key(&ret->recovery_key, &ret->recovery_pub, why);
    }
    if (err == OK) {
        err = make_policy(c, m, ret, why);
    }
    if (err != OK) {
        foundation_free(ret);
        return err;
    }
    (void)snprintf(ret->address, sizeof(ret->address), "127.0.0.1:%u\n", (unsigned)cas_port);
    add_software(ret);
    add_text(ret, "cas/address", false, ret->address);
    add_text(ret, "policy.yaml", true, ret->policy); /* `secrets` go there */
    add_text(ret, "measured", false, ret->measured);
    add_text(ret, "recovery.pub", false, ret->recovery_pub);
    add_text(ret, "recovery.key", true, ret->recovery_key);
    add_text(ret, "owner.pub", false, ret->owner_pub);
    add_text(ret, "owner.key", true, ret->owner_key);
    return OK;
}

static void free_key(char *pem)
{
    if (pem != NULL) {
        explicit_bzero(pem, strlen(pem));
    }
    free(pem);
}

void foundation_free(struct foundation *f)
{
    software_files_free(&f->software);
    free_key(f->recovery_key);
    free(f->recovery_pub);
    free_key(f->owner_key);
    free(f->owner_pub);
    free(f->policy);
    free(f->measured);
    *f = (struct foundation){0};
}

enum err found_measure(bool in_enclave, struct found_measured *ret, struct explain *why)
{
    ret->is_enclave = in_enclave;
    if (measure_program("avocado-gateway", ret->gateway, why) != OK) {
        ret->gateway[0] = '\0';
    }
    TRY(measure_program(in_enclave ? ENCLAVE_REPLICA : "avocadod", ret->avocadod, why));
    return measure_program("avocado-las", ret->las, why);
}
