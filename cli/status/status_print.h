// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_STATUS_PRINT_H
#define CLI_STATUS_STATUS_PRINT_H

/* What `avocado status` has gathered, and the three forms in which it prints that. */

#include "admin/certificates.h"
#include "admin/cli.h"
#include "admin/node_report.h"
#include "admin/status_services.h"
#include "admin/supervisor/node_process.h"

struct status_row {
    char node[16], address[HOST_MAX_LEN + 8];
    enum node_state process;
    bool process_is_known;
    struct node_report report;
};

struct status {
    const struct cli *cli;
    bool connections;
    uint32_t n;
    struct status_row rows[CLUSTER_MAX];
    char why[512]; /* why nobody could be asked */
    struct status_services services;
    bool misses_cas;    /* client.yaml names one, and it does not answer */
    const char *folder; /* of the cluster on this machine; NULL: there is none */
    bool is_folder_full;
    json_t *health; /* of the CAS; NULL: not known */
    json_t *udp;    /* status_udp.h */
    struct certificates certificates;
    uint64_t now_s; /* by this machine's clock, as their dates */
};

/* Slots without a majority, as whoever sees the most of the cluster says. */
uint64_t status_unserved(const struct status *s);
void status_print_table(const struct status *s);
void status_print_json(const struct status *s);
void status_print_metrics(const struct status *s);

#endif
