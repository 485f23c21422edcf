// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_OWNER_OWNER_HOME_H
#define CLI_OWNER_OWNER_HOME_H

/*
 * The owner's folder of a cluster whose hosts are not trusted (docs/operate/confidential.md). It is
 * laid out like that of `avocado init`, but nothing runs there.
 *
 *   cmd_owner.c          the commands `owner` and `guests`
 *   owner_home.c         reads the folder, and verifies a member of the CAS
 *   init.c               makes the keys and the first policy
 *   upgrade.c            moves the machines to another bundle
 *   settings.c           tells how to start the hosts
 *   kubernetes_values.c  the values of the Helm chart
 *   bootstrap.c          hands keys and policy to an attested CAS, and stores its CA
 *   first_user.c         waits for nodes and gateways, and prints the URL
 *   processors.c         pins the policy to the machines' processors
 *   accept.c             admits other programs
 *   emergency.c          admits demoted firmware for a limited time
 *   cloud.h              lists the files for VMs in a public cloud
 */

#include "admin/cas_link.h"
#include "admin/cli.h"
#include "admin/cloud_list.h"
#include "client/login/cas_proof.h"
#include "os/password.h"
#include "trusted/cas/policy/cas_policy.h"

enum { OWNER_PATH_MAX = PATH_MAX + 32, OWNER_FINGERPRINT_SIZE = 2 * HTTPS_KEY_HASH_LEN + 1 };

/* Begins zeroed. */
struct owner_home {
    const char *dir;
    json_t *settings;  /* machine.json; "platform" is machines, kubernetes, or else guests */
    char *policy_text; /* of policy.yaml */
    struct cas_policy *policy;
    char address[CAS_ADDRESS_MAX];      /* at which the owner reaches the first member of the CAS */
    struct cas_link cas;                /* with the owner's key */
    struct cas_proof *proof;            /* of the last owner_home_attest */
    const struct cloud_platform *cloud; /* NULL unless it is from `owner init --cloud` */
};

/* USAGE. owner_home_close in any case. */
enum err owner_home_open(struct owner_home *g, const char *dir, struct explain *why);
void owner_home_close(struct owner_home *g);
const char *owner_home_path(const char *dir, const char *name, char to[static OWNER_PATH_MAX]);
/* Stores g->address for this command and all later ones. NULL changes nothing. USAGE, IO */
enum err owner_home_set_address(struct owner_home *g, const char *address, struct explain *why);
/* Judges the process at `address` by the policy's role `cas`. From then on g->cas reaches only that
 * process. AUTH, UNAVAILABLE */
enum err owner_home_attest(struct owner_home *g, const char *address, struct explain *why);
/* The same with any firmware of a cloud, to learn its values. g->cas then reaches nobody. */
enum err owner_home_inspect(struct owner_home *g, const char *address, struct explain *why);
/* Once the cluster is bootstrapped: to any member of the CAS, with the owner's key. */
enum err owner_home_link(const struct owner_home *g, struct cas_link *ret, struct explain *why);
/* Sets the zones of `owner init`, unless the CAS's `health` shows any. */
enum err owner_home_set_zones(const struct owner_home *g, const struct cas_link *cas,
                              const json_t *health, struct explain *why);
/* Whether the folder has the CA of a cluster. */
bool owner_home_is_bootstrapped(const char *dir);
/* Whether the policy admits a CAS with software evidence. */
bool owner_home_is_emulated(const struct owner_home *g);
/* Whether the machines are guests that each run all roles. */
bool owner_home_has_host_guests(const struct owner_home *g);
/* The fingerprint by which hosts know the owner's key. */
enum err owner_fingerprint(X509 *cert, char to[static OWNER_FINGERPRINT_SIZE], struct explain *why);
/* Reads a text file in any common encoding; *ret is on the heap. USAGE */
enum err owner_read_text(const char *path, char **ret, struct explain *why);

/* Brings g->policy up to date with g->policy_text. USAGE */
enum err owner_policy_parse(struct owner_home *g, struct explain *why);
/* Writes g->policy_text into the folder. IO */
enum err owner_policy_store(const struct owner_home *g, struct explain *why);
/* Replaces the policy in memory by the CAS's, which may have changes that were made elsewhere. */
enum err owner_policy_fetch(struct owner_home *g, const struct cas_link *cas, struct explain *why);
/* Puts the policy in force with the next version, and stores it. *ret is the CAS's answer, to be
 * freed in any case. */
enum err owner_policy_send(struct owner_home *g, const struct cas_link *cas, json_t **ret,
                           struct explain *why);

/* The roles that these commands admit, as bits of enum cas_role_kind. */
#define OWNER_ROLE(kind) (1U << (kind))
/* The rules of evidence of one or more files. */
struct owner_rules {
    char *text;               /* on the heap, to be freed in any case */
    bool is_list;             /* They name only programs (measurement_list.h). */
    bool allows_milan;        /* for a new policy, if the rules name no products */
    struct cloud_list guests; /* instead of `text`, for a cluster in a cloud */
};
/* Reads lists of guest images. Call cloud_list_free in any case. USAGE */
enum err owner_read_cloud_lists(const char *const *paths, size_t n, struct cloud_list *ret,
                                struct explain *why);
/* Whether these rules are for guests that run all roles. */
bool owner_rules_bind_roles(const struct attest_policy *rules);
/* Several files must all be lists of measurements. USAGE */
enum err owner_read_rules(const char *const *paths, size_t n, struct owner_rules *ret,
                          struct explain *why);
/* Replaces *policy, which is on the heap, by one in which these roles have the rules. USAGE */
enum err owner_apply_rules(char **policy, unsigned roles, const struct owner_rules *rules,
                           struct explain *why);
/* Prints a warning for each kind of unsafe rule. */
void owner_warn(const struct cas_policy *policy);

/* What the chart of this Helm release is called in its namespace. */
struct kubernetes_names {
    char namespace[64], release[64];
    char cas[3 * CAS_ADDRESS_MAX], gateways[1024]; /* with commas */
};
/* `where` is NAMESPACE/RELEASE. USAGE */
enum err kubernetes_names_read(const char *where, struct kubernetes_names *ret,
                               struct explain *why);
/* Writes values.yaml, from the policy and the fingerprint of the owner's key. IO */
enum err kubernetes_values_write(const struct owner_home *g, const char *owner,
                                 struct explain *why);

/* What `owner bootstrap` does after `guests found`. Begins zeroed. */
struct first_user {
    char password[PASSWORD_MAX + 1]; /* of the user `default`; "": it is not known */
    bool is_prepared, is_new;
};
/* Adds the user, unless the cluster has no use for it or has had it. */
enum err first_user_add(struct first_user *u, const struct owner_home *g,
                        const struct cas_link *cas, struct explain *why);
/* UNAVAILABLE until nodes and gateways serve; *why says what is missing. */
enum err first_user_await(struct first_user *u, const struct owner_home *g,
                          const struct cas_link *cas, const json_t *health, struct explain *why);
/* Adds the URL, the CA file and what `avocado verify` needs to the result of the command. */
void first_user_describe(const struct first_user *u, const struct owner_home *g,
                         const struct cas_link *cas, json_t *result);

struct owner_command {
    const char *dir, *via, *accept_firmware, *replace_with, *tofu_dir;
    bool is_offline, holds_level, prunes, admits_any_processor;
    bool is_guests;    /* It was called as `avocado guests`. */
    uint64_t retry_ms; /* for the link to the CAS; an upgrade sets it for its last step */
};

/* These return an exit code. */
int owner_init(struct cli *c, bool is_guests, int argc, char **argv);
int owner_print_settings(const struct cli *c, const char *dir);
int owner_upgrade(struct cli *c, const struct owner_command *k, const char *list);
/* Upgrades VMs to `list`. If that is NULL, it replaces those in `numbers`, which ends with NULL. */
int owner_replace(struct cli *c, const struct owner_command *k, const char *list,
                  const char *const *numbers);
int owner_firmware(const struct cli *c, const struct owner_command *k);
int owner_diagnose(const struct cli *c, const struct owner_command *k);
int owner_bootstrap(struct cli *c, const struct owner_command *k);
int owner_accept(const struct cli *c, const struct owner_command *k, const char *const *paths,
                 size_t n);
/* The last step of an upgrade: owner_accept for its list, with the upgrade's timeout. */
int owner_accept_upgrade(const struct cli *c, const struct owner_command *k, const char *list);
int owner_emergency(struct cli *c, int argc, char **argv);

#endif
