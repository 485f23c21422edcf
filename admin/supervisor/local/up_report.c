// SPDX-License-Identifier: Apache-2.0
/* What `avocado up` prints when the cluster serves. */
#include "admin/redis_ca.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/local/up.h"

#include <stdio.h>
#include <unistd.h>

static int pid_of(const struct up *u, uint32_t place)
{
    return (int)node_process_peek(u->folder.fd, u->folder.cluster.members[place].node).pid;
}

static void print_next_steps(const struct up *u)
{
    const bool has_local_gateway = u->gateway.port != 0 && !up_access_is_given(&u->gateway);
    char path[CLI_QUOTED_MAX];

    if (u->gateway.port != 0 && !has_local_gateway) {
        up_access_print(&u->gateway);
    }
    (void)printf("\n  export AVOCADO_CLUSTER=%s/client.yaml\n", cli_quote(u->folder.path, path));
    (void)puts("  avocado put greeting hello");
    (void)puts("  avocado get greeting");
    if (has_local_gateway && u->in_enclave) {
        (void)printf("  REDISCLI_AUTH=$(cat %s/%s) redis-cli -p %u get greeting\n", path,
                     GATEWAYS_PASSWORD, u->gateway.port);
    } else if (has_local_gateway) {
        (void)printf("  redis-cli -p %u get greeting\n", u->gateway.port);
    }
    (void)cli_quote(u->dir, path);
    (void)printf("  avocado status --dir %s\n  avocado down --dir %s\n", path, path);
}

int up_report(const struct up *u, const char *what)
{
    const struct cluster *c = &u->folder.cluster;
    char path[CLI_QUOTED_MAX], runtime[ENCLAVE_RUNTIME_MAX];

    if (u->cli->json) {
        json_t *object = json_object(), *nodes = json_array();

        (void)snprintf(path, sizeof(path), "%s/client.yaml", u->folder.path);
        for (uint32_t i = 0; i < c->members_n; i++) {
            const struct cluster_member *m = &c->members[i];

            (void)json_array_append_new(
                nodes, json_pack("{s:i,s:i,s:s,s:i,s:I}", "node", (int)m->node, "pid", pid_of(u, i),
                                 "address", m->address, "port", (int)m->data_port, "incarnation",
                                 (json_int_t)m->incarnation));
        }
        (void)json_object_set_new(object, "status", json_string("OK"));
        (void)json_object_set_new(object, "what", json_string(what));
        cli_json_bytes(object, "cluster", path, strlen(path));
        if (faccessat(u->folder.fd, "ca/" REDIS_CA_FILE, R_OK, 0) == 0) {
            (void)snprintf(path, sizeof(path), "%s/ca/" REDIS_CA_FILE, u->folder.path);
            cli_json_bytes(object, "redis_ca_file", path, strlen(path));
        }
        (void)json_object_set_new(object, "epoch", json_integer((json_int_t)c->epoch));
        (void)json_object_set_new(object, "protected", json_false());
        (void)json_object_set_new(object, "swappable", json_boolean(u->is_swappable));
        if (enclave_runtime(u->folder.fd, runtime) != NULL) {
            (void)json_object_set_new(object, "enclave", json_string(runtime));
        }
        if (u->note.text[0] != '\0') {
            cli_json_bytes(object, "note", u->note.text, strlen(u->note.text));
        }
        if (u->gateway.port != 0) {
            (void)json_object_set_new(object, "redis_port", json_integer(u->gateway.port));
        }
        (void)json_object_set_new(object, "nodes", nodes);
        cli_json_print(object);
        return CLI_OK;
    }
    (void)printf("%u replicas %s, epoch %llu, in %s\n", c->members_n, what,
                 (unsigned long long)c->epoch, u->folder.path);
    for (uint32_t i = 0; i < c->members_n; i++) {
        (void)printf("  node %u  %s:%u  pid %d\n", c->members[i].node, c->members[i].address,
                     (unsigned)c->members[i].data_port, pid_of(u, i));
    }
    enclave_print(u->folder.fd);
    (void)puts("SOFTWARE, NOT PROTECTED: this machine's administrator can read the data.");
    if (durable_is_off_in_policy(u->folder.fd)) {
        (void)puts("IN MEMORY ONLY: this trial loses its data when it stops; --durable keeps it.");
    }
    if (u->is_swappable) {
        (void)puts("SWAPPABLE: enclave memory may be swapped to disk; run 'avocado doctor' "
                   "(locked-memory).");
    }
    if (u->note.text[0] != '\0') {
        (void)puts(u->note.text);
    }
    if (u->gateway.note.text[0] != '\0') {
        (void)printf("No gateway for Redis clients: %s\n", u->gateway.note.text);
    }
    print_next_steps(u);
    return CLI_OK;
}
