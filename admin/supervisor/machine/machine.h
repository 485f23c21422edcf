// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_MACHINE_MACHINE_H
#define ADMIN_SUPERVISOR_MACHINE_MACHINE_H

/*
 * One machine's part of a cluster: the CAS (`avocado init`), or a LAS and a replica (`avocado
 * join`). Its folder is laid out as in cluster_dir.h, and has machine.json with what was asked for.
 * Under `avocado up` all machines share one folder and one supervisor (up_supervisor.h).
 *
 *   machine.c         the folder
 *   machine_run.c     starts its supervisor (supervision.h), and gives it its duties
 *   machine_cas.c     what the supervisor does for a CAS
 *   machine_seat.c    a CAS that is one of several
 *   machine_node.c    what it does for a node: address, enrolment, LAS, replica
 *   machine_copy.c    notices that this machine is a copy of another one
 *   machine_listed.c  a machine without an invite, which its owner does not trust
 *   machine_guest.c   such a machine inside a confidential VM
 *   machine_replica.c the replica's options: evidence, I/O, ports
 *   machine_gateway.c the gateway beside the replica
 *   machine_enclave.c the options for enclaves
 *   machine_bundle.c  the bundle that an upgrade has chosen
 *   machine_member.c  the member of the CAS beside a node in the foreground
 *   machine_zone.c    tells the CAS of --zone
 *   machine_pod.c     where a pod with IPv6 listens
 *   machine_orders.c  down, restart and upgrade, given on this machine
 *   machine_programs.c  the last two, ordered from elsewhere
 */

#include "admin/cas_link.h"
#include "admin/cli.h"
#include "admin/gateways.h"
#include "admin/invite.h"
#include "admin/progress_wait.h"
#include "admin/supervisor/activity.h"
#include "admin/supervisor/machine/incarnation.h"
#include "admin/supervisor/release.h"
#include "admin/supervisor/supervision.h"
#include "os/address.h"
#include "trusted/collateral/collateral_keeper.h"

enum { MACHINE_ANSWER_MS = 2000, MACHINE_PORT = 7101 };

/* This file is in the folder of a CAS that has joined a cluster, and not founded it. */
#define MACHINE_JOINED "cas/joined"

/* Below a node's folder: that of the machine's member of the CAS. */
#define MACHINE_MEMBER_FOLDER "cas-member"
/* In the node's folder: its supervisor keeps that member running. */
#define MACHINE_KEEPS_MEMBER "run/keeps-member"
/* Its supervisor has found that the folder is a copy of a machine that runs. */
#define MACHINE_IS_COPY "run/copy"
/* In machine.json: an object whose keys are the paths of bundles that upgrades have replaced. */
#define MACHINE_REPLACED_BUNDLES "replaced-bundles"

/* Options about collateral, which a CAS gets as they were given: name, and kind of value. */
enum { MACHINE_CAS_OPTIONS = 6 };
extern const char *const machine_cas_options[MACHINE_CAS_OPTIONS][2];
/* Appends those to a command's options that it does not have yet; and their values to its
 * wishes. */
void machine_cas_specs(const char *values[static MACHINE_CAS_OPTIONS],
                       struct option_spec specs[static OPTIONS_MAX]);
void machine_cas_wishes(const char *const values[static MACHINE_CAS_OPTIONS], json_t *wishes);

/* What a supervisor tells the owner of itself, CAS-69. */
struct machine_programs {
    char run[24], release[RELEASE_ID_MAX];
    char folder[PATH_MAX];  /* of its programs, or with is_ordered of the next ones */
    char check[24];         /* the owner's last request for a check of the next bundle */
    struct explain finding; /* of that check; "": the bundle can be used */
    bool is_awaited, is_ordered;
    uint64_t ask_at_ms;
    struct explain trouble;
};

struct machine_gateway {
    bool is_known;         /* The CAS has told `cluster_port`. */
    uint16_t cluster_port; /* 0: the cluster has no gateways */
    const char *state;     /* as of gateways_state; NULL: it is off */
    uint16_t port;
    char address[GATEWAYS_ADDRESS_MAX]; /* for which this supervisor has started it */
    char program[2 * MEASUREMENT_LEN + 1];
    uint64_t probe_at_ms;
    unsigned probes_missed; /* in a row, while it was idle */
    struct activity activity;
};

/* What keeps a machine without an invite from learning its node. */
enum machine_wait { MACHINE_WAITS_FOR_CAS, MACHINE_WAITS_FOR_BOOTSTRAP, MACHINE_WAITS_FOR_NODE };

struct machine {
    struct cli *cli;
    int fd;
    char path[PATH_MAX];
    json_t *settings; /* machine.json: options by their names, and what was learned */
    bool is_cas;
    bool is_of_up; /* It shares the folder with the CAS and all nodes, and stores nothing there. */
    EVP_PKEY *key; /* of such a node, in place of machine.key */
    X509 *cert;    /* shows that key */
    bool is_foreground;
    bool is_quiet;          /* Its start prints nothing but errors. */
    bool has_just_enrolled; /* by this command, with the invite below */
    bool is_notified;       /* the service manager was told that it is ready */
    struct invite invite;
    /* Of the supervisor: */
    const struct service *replica; /* NULL outside the supervisor */
    bool replica_runs, is_announced;
    char address[HOST_MAX_LEN + 1]; /* that the CAS was told last */
    struct incarnation incarnation; /* of the replica that runs */
    uint64_t asked_at_ms, zone_at_ms, member_at_ms, report_at_ms, find_at_ms;
    struct https_line *line; /* for the regular questions to the CAS */
    bool is_heir_refused;    /* recover.h */
    bool is_removed;
    enum machine_wait waits_for;
    json_t *saved_place;       /* what a guest's disk holds, see machine_guest.c */
    bool is_place_unconfirmed; /* It was read from that disk, and no CAS has answered since. */
    /* CAS-93 */
    bool has_had_replica; /* under this supervisor */
    bool has_sought_original, is_copy;
    uint32_t run;             /* tells this process from others with the machine's key */
    int64_t last_incarnation; /* of its last replica; 0: unknown */
    struct machine_programs programs;
    struct machine_gateway gateway;
    struct collateral_keeper *collateral; /* fetches for a CAS in an enclave, which cannot */
};

bool machine_is_folder(const char *dir);
/* The "command" in the machine.json of `avocado owner`, in whose folder nothing runs. */
#define MACHINE_OF_GUESTS "guests"
bool machine_is_of_guests(const char *dir);
/* Whether the nodes of this folder's cluster have supervisors, which can run gateways. */
bool machine_has_node_gateways(const char *dir);
/* Opens such a folder, or makes one where there is none or an empty one. `wishes` (taken over) are
 * the options that were given: they replace stored ones, unless a supervisor runs or they are among
 * the `fixed` ones of a machine that has its place. USAGE, IO. machine_close in any case. */
enum err machine_prepare(struct machine *m, const char *dir, json_t *wishes,
                         const char *const *fixed, struct explain *why);
/* For an option that cannot be applied any more. A unit or container must start all the same, so
 * with --foreground this only warns. Otherwise it returns USAGE. */
enum err machine_ignore_option(const struct machine *m, const struct explain *why);
void machine_close(struct machine *m);
/* Runs a command in such a folder; returns its exit code. */
int machine_command(struct cli *c, const char *dir, int (*run)(struct machine *m, const void *arg),
                    const void *arg);

/* A setting that is a text; NULL if it is not set. */
const char *machine_text(const struct machine *m, const char *name);
/* NODE_CAS, or its node. */
uint32_t machine_number(const struct machine *m);
bool machine_has(const struct machine *m, const char *name);
/* Writes only what differs, so that a full disk stops as little as possible. IO */
enum err machine_write(const struct machine *m, const char *name, const void *p, size_t n,
                       struct explain *why);
enum err machine_make_key(const struct machine *m, const char *name, struct explain *why);
enum err machine_save(const struct machine *m, struct explain *why);
bool machine_is_supervised(const struct machine *m);
/* False with `avocado up --restart no`. */
bool machine_restarts(const struct machine *m);

/* To the CAS, showing the key in this file, or none (NULL). */
enum err machine_link(const struct machine *m, const char *key, struct cas_link *ret,
                      struct explain *why);
/* The same for the supervisor's regular questions, which may arrive twice. */
enum err machine_link_kept(struct machine *m, struct cas_link *ret, struct explain *why);
enum err machine_health(const struct machine *m, json_t **ret, struct explain *why);
/* When to repeat a poll that has just ended. Each costs the CAS a TLS handshake, so a slow answer
 * is followed by a longer pause. */
uint64_t machine_next_poll_ms(uint64_t began_ms);
/* Asks the CAS, and passes its answer to progress_wait_note. */
bool machine_sees_progress(const struct machine *m, struct progress_wait *wait);
/* This node in such an answer; NULL: it is no member. */
const json_t *machine_in_health(const struct machine *m, const json_t *health);

/* Supervises in this process, or starts `program` (NULL: this one) for that and waits until the
 * machine serves. Returns the exit code. */
int machine_start(struct machine *m, const char *program);
/* Starts that supervisor, and does not wait. */
enum err machine_launch(const struct machine *m, const char *program, struct node_process *ret,
                        struct explain *why);

/* Duties of the supervisor; `machine` is a struct machine. */
enum err machine_keep_cas(struct supervision *v, void *machine, struct explain *why);
/* That, and the end of a founding or recovery. */
enum err machine_cas_step(struct supervision *v, void *machine, struct explain *why);
enum err machine_node_step(struct supervision *v, void *machine, struct explain *why);
/* The part of that which starts a LAS, if the machine needs one. The CAS must be known to serve. */
enum err machine_keep_las(struct supervision *v, const struct machine *m, struct explain *why);
enum err machine_programs_step(struct supervision *v, void *machine, struct explain *why);
enum err machine_member_step(struct supervision *v, void *machine, struct explain *why);
/* Whether a member of the CAS is set up below this node's folder, and was not removed. */
bool machine_has_member(const struct machine *node);
/* These two concern the member of the CAS that this duty keeps, if there is one. */
bool machine_member_is_ready(const struct machine *m, struct explain *why);
void machine_member_stop(const struct machine *m);
/* Becomes the supervisor that was ordered; returns only if that fails. */
enum err machine_programs_switch(const struct machine *m, struct explain *why);
/* A replica's data ends with it, so it may stop only if the others are known to have it. POLICY */
enum err machine_check_spare(const struct machine *m, struct explain *why);
/* GROW-12: whether its node could be started again with these programs (NULL: ours). POLICY */
enum err machine_check_return(const struct machine *m, const char *programs, struct explain *why);
/* Keeps what that check needs of an answer of the CAS, for the time when the CAS is stopped. */
void machine_save_admission(const struct machine *m, const json_t *health);
/* If the machine does its part, tells the user. UNAVAILABLE: not yet; LOST: not without the
 * owner. */
enum err machine_cas_announce(const struct machine *m, struct explain *why);
enum err machine_node_announce(const struct machine *m, struct explain *why);
/* For a node that is about to take its place in the cluster with this health. USAGE */
enum err machine_check_disk(const struct machine *m, const json_t *health, struct explain *why);
/* CAS-61, CAS-63. `invite`: its secret, the first time. */
enum err machine_enroll(struct machine *m, const char *invite, bool *ret_may_start,
                        struct explain *why);
enum err machine_find_address(const struct machine *m, const struct https_peer *cas,
                              char to[static HOST_MAX_LEN + 1], struct explain *why);
enum err machine_write_platform(const struct machine *m, json_t *files, struct explain *why);
/* CAS-93. Adds what the CAS needs to tell this machine from a copy to an enrolment. */
void machine_copy_describe(struct machine *m, json_t *request);
/* Once, before the first enrolment of a supervisor: whether its node answers somewhere else. */
bool machine_copy_finds_original(struct machine *m);
/* What machine_node_step does on a copy. It returns the reason as an error. */
enum err machine_copy_step(struct supervision *v, struct machine *m, struct explain *why);
/* POLICY if the supervisor has found that this is a copy. */
enum err machine_copy_check(const struct machine *m, struct explain *why);

/* Whether it was started with --owner. */
bool machine_is_listed(const struct machine *m);
/* Whether `host` is the address that was `given`, or without one, any address of this machine. */
bool machine_has_address(const char *host, const char *given);
/* What machine_enroll is for other machines. After OK the replica may start. */
enum err machine_find_place(struct machine *m, struct explain *why);
/* As machine_in_health, but NULL while the entry describes a replica that has ended here. */
const json_t *machine_replica_in_health(const struct machine *m, const json_t *health);
/* As machine_cas_announce and machine_node_announce, but waiting for the owner is a success. */
enum err machine_listed_cas_announce(const struct machine *m, struct explain *why);
enum err machine_listed_node_announce(const struct machine *m, struct explain *why);

/* Whether it was started with --guest. The functions below it are only for such machines. */
bool machine_is_guest(const struct machine *m);
/* Links the folders for journals and backups to the data disk. IO */
enum err machine_guest_prepare(const struct machine *m, struct explain *why);
/* Deletes the state of a CAS that has ended. Its seal key has ended with it (QRM-30). */
void machine_guest_clear_cas(const struct machine *m);
/* A recovery needs running replicas, but a CAS without its state cannot tell a guest its node and
 * CA. So the data disk keeps them. The second function returns whether it had them. */
void machine_guest_save_place(struct machine *m);
bool machine_guest_restore_place(struct machine *m);
/* After a CAS has named its CA: gives up a restored place that has another one. */
void machine_guest_confirm_place(struct machine *m);

bool machine_cas_is_new(const struct machine *m);
/* Where other machines reach this CAS. */
const char *machine_cas_address(const struct machine *m);
/* Whether this is a name other than localhost that has only loopback addresses here. Debian maps a
 * machine's own name to 127.0.1.1, although other machines know it by another address. */
bool machine_is_loopback_alias(const char *host);
/* Refuses such a name as the --listen of a new CAS, and warns of it for one that exists. USAGE */
enum err machine_check_listen(const char *listen, const char *dir, struct explain *why);
enum err machine_check_cas_address(const char *listen, const char *address, struct explain *why);
/* The files of software evidence from the CAS `at` (NULL: ours), for the owner's `key` or for the
 * invite in `body`, which is taken over. */
enum err machine_fetch_cas_files(const struct machine *m, const char *key, const char *at,
                                 json_t *body, struct explain *why);
/* Prepares the folder so that its CAS joins the one at `cas`. */
enum err machine_take_seat(struct machine *m, const char *cas, const char *invite,
                           struct explain *why);
/* The role of this CAS; NULL until the group can count on its present process. */
const char *machine_seat(const struct machine *m, const json_t *health);

/* Refuse settings that a daemon would refuse, before the cluster counts on this machine. The first
 * includes the second, which makes evidence once on trial. USAGE, IO */
enum err machine_check_replica(const json_t *settings, struct explain *why);
enum err machine_check_evidence(const json_t *settings, struct explain *why);
struct machine_enclave {
    bool is_wanted;
    const char *bundle;
};
/* Adds them to a command's wishes, which are freed if that fails. USAGE */
enum err machine_enclave_wishes(const struct machine_enclave *e, json_t *wishes,
                                struct explain *why);
/* The same, but a bundle that an upgrade has replaced in the folder `dir` means its successor. */
enum err machine_bundle_wishes(const char *dir, const struct machine_enclave *given, json_t *wishes,
                               struct explain *why);
/* Finds the bundle with this id, and checks that it would start here. POLICY, UNAVAILABLE */
enum err machine_find_bundle(const struct machine *m, const char *id, char ret[static PATH_MAX],
                             struct explain *why);
/* Makes the next supervisor start this bundle, also after a reboot. IO */
enum err machine_switch_bundle(struct machine *m, const char *next, struct explain *why);
/* For settings that have them. USAGE, UNAVAILABLE */
enum err machine_check_enclave(const json_t *settings, struct explain *why);
/* The texts are borrowed from `settings`. */
struct collateral_sources machine_collateral_sources(const json_t *settings);
/* Makes the folder follow its settings. UNAVAILABLE, IO */
enum err machine_prepare_enclave(const struct machine *m, struct explain *why);

struct machine_zone {
    const char *name; /* NULL: the option was not given */
    bool may_be_empty;
};
#define MACHINE_ZONE_OPTIONS(z)                                                                    \
    TEXT_OPTION("zone", "NAME", &(z)->name,                                                        \
                "this machine's availability zone, which you can change later"),                   \
        FLAG_OPTION("allow-empty-zone", &(z)->may_be_empty, "ignore an empty --zone")
enum err machine_check_zone(const struct machine_zone *zone, struct explain *why); /* USAGE */
enum err machine_set_zone(const struct machine *m, const struct machine_zone *zone,
                          struct explain *why);
/* The zone that the CAS has yet to store; NULL: none. */
json_t *machine_new_zone(const struct machine *m);
enum err machine_zone_step(struct supervision *v, void *machine, struct explain *why);
/* UNAVAILABLE while there is such a zone. */
enum err machine_await_zone(const struct machine *m, struct explain *why);

/* The port that the replica binds, which behind NAT need not be the published one. */
uint16_t machine_listen_port(const struct machine *m);
/* Adds what this machine can give to its replica, from which a new cluster chooses its workers. */
void machine_describe_size(const struct machine *m, json_t *to);
/* Takes the cluster's workers and level from an answer of the CAS, because avocado-hostd needs them
 * before its replica joins. Returns true if the settings have changed. */
bool machine_learn_workers(struct machine *m, const json_t *answer);
enum err machine_start_replica(const struct machine *m, struct service *replica,
                               struct explain *why);

enum err machine_check_gateway(const json_t *settings, struct explain *why); /* USAGE */
enum err machine_gateway_step(struct supervision *v, void *machine, struct explain *why);
/* Leaves the gateway running for the next supervisor, which replaces it. */
void machine_gateway_detach(struct supervision *v);
/* Asks the gateway itself, and returns its state. NULL: this machine is to run none. */
const char *machine_gateway_probe(const struct machine *m);

bool machine_pod_has_ipv6(void);
/* Returns what --listen means in this pod, if it is one, and adapts AVOCADO_METRICS likewise. */
const char *machine_pod_listen(const char *listen, const char *address,
                               char room[static ADDRESS_TEXT]);

/* Tells the service manager when the machine is ready, and until then why not. */
void machine_notify(struct machine *m, struct explain *why);

/* A rolling restart goes on when this says yes. So a node without a vote is ready only while the
 * cluster is whole without it, and no node is ready without the CAS, which the next one needs. */
bool machine_is_ready(const struct machine *m, struct explain *why);
/* For machine_command. */
int machine_supervise(struct machine *m, const void *unused);
int machine_down(struct machine *m, const void *at_once); /* bool */
int machine_restart(struct machine *m, const void *unused);
int machine_upgrade(struct machine *m, const void *folder); /* of the programs */

#endif
