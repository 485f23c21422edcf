// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_FOUND_H
#define ADMIN_SUPERVISOR_FOUND_H

/*
 * What a cluster on this machine begins with: the members that are wanted (incarnations and epochs
 * are the CAS's to give), and for the first time the files from which CAS, LAS and replicas can
 * prove themselves: a root of software evidence, the owner's key, a policy that names the programs
 * as they were built. Nothing is written.
 */

#include "admin/cluster_dir.h"
#include "admin/durable.h"
#include "admin/measure_program.h"
#include "trusted/evidence/measure.h"
#include "trusted/evidence/software_found.h"
#include "trusted/membership/default_workers.h"

/* Zero: as before, or the default of a first founding. */
struct found_wishes {
    uint64_t nodes, workers, base_port;
    uint64_t factor; /* replicas of each key */
    uint64_t groups; /* of slots */
    bool hash_tags;
    bool is_vacant; /* the members are seats for machines that join later, CAS-62 */
    uint64_t value_max, enclave_memory, host_memory;
    const char *eviction; /* as eviction_parse takes it */
    struct durable_wishes durable;
};

#define EVICTION_OPTION(w)                                                                         \
    TEXT_OPTION(                                                                                   \
        "eviction", "POLICY", &(w)->eviction,                                                      \
        "when memory is full: noeviction (default), allkeys-lru, volatile-lru or volatile-ttl; "   \
        "'allkeys-lru cache:' evicts only keys with that prefix")

#define HASH_TAGS_OPTION(flag)                                                                     \
    FLAG_OPTION("hash-tags", flag,                                                                 \
                "store the keys of a {hash tag} together; recommended with several groups")

/* Leaves *ret as it is if no policy is wanted. USAGE */
enum err found_eviction(const struct found_wishes *w, struct eviction *ret, struct explain *why);

/* The members that are wanted, at free ports. `previous`: the last configuration, or NULL.
 * *ret_cas_port: for the CAS of a first founding. USAGE, IO */
enum err found_describe(const struct found_wishes *w, const struct cluster *previous,
                        struct cluster *ret, uint16_t *ret_cas_port, struct explain *why);

/* Whether the machines decide on the workers of `c`, which `w` describes. */
bool found_leaves_workers_open(const struct found_wishes *w, const struct cluster *c);
/* If so, sets the workers and the enclave memory in `w` to suit this machine. USAGE */
enum err found_choose_workers(struct found_wishes *w, struct machine_size machine,
                              struct explain *why);
/* Raises each memory of a new cluster that `w` leaves open to what its other sizes call for. */
void found_raise_defaults(const struct found_wishes *w, struct cluster *c);
/* USAGE if these sizes cannot work together. Warns if `avocado grow` would ask for more memory. */
enum err found_check_sizes(const struct cluster *c, struct explain *why);
/* Warns on standard error if the cluster that is about to be created forfeits hash tags. */
void found_warn_of_choices(const struct cluster *c);
/* That warning; `cause` says what divides the keys. */
void found_warn_of_division(const char *cause);

/* SHA-256 of the programs that may take part. */
struct found_measured {
    char avocadod[2 * MEASUREMENT_LEN + 1], las[2 * MEASUREMENT_LEN + 1];
    char gateway[2 * MEASUREMENT_LEN + 1]; /* "": it is not installed */
    bool is_enclave;                       /* The first is of the replica for enclaves. */
};
/* Of the programs that stand beside this one; `in_enclave`: with the replica for enclaves. IO */
enum err found_measure(bool in_enclave, struct found_measured *ret, struct explain *why);
/* As the file `measured` has them. */
char *found_measured_format(const struct found_measured *m);
bool found_measured_parse(const char *text, struct found_measured *ret);
/* The policy with other measurements and the version after its own; heap. NULL: it does not name
 * the former ones any more, so its owner sees to it himself. */
char *found_policy_renew(const char *policy, const struct found_measured *former,
                         const struct found_measured *now);

enum { FOUND_FILES_MAX = 20 };

struct foundation {
    struct cluster_dir_file files[FOUND_FILES_MAX];
    size_t n;
    uint64_t certificate_s;        /* set by the caller: the lifetime in the policy; 0: a year */
    const char *accepted;          /* likewise, as for found_policy */
    struct durable_wishes durable; /* set by the caller, too */
    bool chooses_workers;          /* likewise: the policy gets `choose_workers` */
    bool takes_backups;            /* likewise: it gets the default schedule */
    /* What they consist of: */
    struct software_files software;
    char names[SOFTWARE_FILES_N][64];
    char address[32], *owner_key, *owner_pub, *recovery_key, *recovery_pub, *policy, *measured;
};
/* Everything of a first founding. IO */
enum err found_first(const struct cluster *c, uint16_t cas_port, const struct found_measured *m,
                     struct foundation *ret, struct explain *why);
/* The block below a policy's key `configuration`; heap. NULL: no memory. */
char *found_configuration(const struct cluster *c);
/* A first policy; heap. It accepts the measured programs with software evidence under this root, or
 * else what the rules in `accepted` do. NULL: no certificate, or no memory. */
char *found_policy(const struct cluster *c, const struct found_measured *m, struct bytes root_pem,
                   uint64_t certificate_s, const char *accepted);
/* Wipes the keys. */
void foundation_free(struct foundation *f);

#endif
