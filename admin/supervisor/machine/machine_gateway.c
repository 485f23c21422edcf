// SPDX-License-Identifier: Apache-2.0
/*
 * The gateway beside a node, while the policy asks for one (GW-50).
 *
 * A gateway is replaced when its address changes, when it hangs, and when an earlier
 * supervisor has started it. The old process keeps the port until the new one listens there too
 * (GW-51). So no connection is refused meanwhile, and a new program that does not start costs no
 * service.
 */
#include "admin/supervisor/machine/machine.h"

#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/net/probe.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    PROBE_MS = 5000,
    PROBES_MISSED_MAX = 4,
    STARTING_MS = 100,
    STOP_MS = 10000,
    CA_MAX = 64 << 10,
};

/* The supervisor writes where the gateway is to listen, and the gateway writes once it does. */
static const char listen_file[] = "run/gateway.listen", listening_file[] = "run/gateway.address";

enum err machine_check_gateway(const json_t *settings, struct explain *why)
{
    return node_words_check_options(field_text(settings, "gateway-options"), why);
}

static const char *probe(const struct machine *m, bool *ret_is_full)
{
    char address[GATEWAYS_ADDRESS_MAX], reply[GATEWAYS_REPLY_MAX] = "", *ca = NULL;
    size_t n;

    (void)slurp_into(m->fd, listen_file, address, sizeof(address));
    if (address[0] == '\0') {
        return NULL;
    }
    if (slurp_at(m->fd, "ca/ca.crt", CA_MAX, (uint8_t **)&ca, &n) == SLURP_OK) {
        (void)gateways_probe(
            &(struct gateways_probe){.address = address, .ca_pem = ca, .ret_is_full = ret_is_full},
            reply);
    }
    free(ca);
    /* An attested gateway listens only once it has its users, and drops them when it is refused. */
    return gateways_reply_is_ready(reply)   ? "serving"
           : strcmp(reply, "-LOADING") == 0 ? "refused"
                                            : "no_answer";
}

const char *machine_gateway_probe(const struct machine *m)
{
    return probe(m, NULL);
}

static void set_state(struct machine *m, const char *state)
{
    const char *before = m->gateway.state;

    if (before == NULL || state == NULL ? before != state : strcmp(before, state) != 0) {
        m->programs.ask_at_ms = clock_now_ms(); /* The CAS hears of it at once. */
    }
    m->gateway.state = state;
}

/* Whoever tries this out on one machine has several nodes at one address. */
static uint16_t choose_port(const struct machine *m)
{
    const int64_t own = field_number(m->settings, "gateway-port");
    const bool is_trial = machine_text(m, "address") == NULL && strncmp(m->address, "127.", 4) == 0;

    return own != 0 ? (uint16_t)own
                    : (uint16_t)(m->gateway.cluster_port + (is_trial ? machine_number(m) - 1 : 0));
}

static void launch(const struct machine *m, struct service *gateway, const char *address)
{
    const char *evidence = machine_text(m, "evidence");
    const char *las = evidence == NULL ? NULL : machine_text(m, "las");
    char listen_at[GATEWAYS_ADDRESS_MAX + 4], options[NODE_OPTIONS_TEXT];
    char other_family[GATEWAYS_ADDRESS_MAX + 4];
    struct node_words w = {
        .start = {.dir = m->fd,
                  .program = gateway->program,
                  .node = NODE_GATEWAY,
                  .argv = {"avocado-gateway", "--cas", machine_text(m, "cas"), "--cas-ca",
                           "ca/ca.crt", "--host", m->address, "--listen", listen_at, "--reuse-port",
                           "--address-file", listening_file}}};

    (void)snprintf(listen_at, sizeof(listen_at), "tls:%s", address);
    (void)snprintf(options, sizeof(options), "%s", field_text(m->settings, "gateway-options"));
    if (machine_pod_has_ipv6()) { /* A Service may have either family, or both. */
        (void)snprintf(other_family, sizeof(other_family), "tls:%s:%u",
                       address[0] == '[' ? "0.0.0.0" : "[::]", m->gateway.port);
        node_words_add(&w, "--listen", other_family);
    }
    node_words_add(&w, "--las", las);
    node_words_add(&w, "--evidence",
                   las != NULL        ? NULL
                   : evidence != NULL ? node_words_evidence(&w, evidence, "gateway")
                                      : "software:sw/platform");
    node_words_add(&w, "--collateral", machine_text(m, "collateral"));
    node_words_add(&w, "--poll", field_is(m->settings, "poll", "never") ? "never" : NULL);
    /* Announced gateways pose as a primary and its replicas, which only these clients expect. */
    if (strstr(options, "--announce") == NULL && (strstr(options, "--redis-cluster") != NULL ||
                                                  strstr(options, "--sentinel-name") != NULL)) {
        node_words_add(&w, "--announce", m->gateway.address);
    }
    node_words_add_options(&w, options);
    (void)unlinkat(m->fd, listening_file, 0);
    service_start(gateway, &w);
}

static enum err start(struct machine *m, struct service *gateway, const struct service *old,
                      struct explain *why)
{
    struct machine_gateway *g = &m->gateway;
    const char *host = machine_text(m, "listen") != NULL ? machine_text(m, "listen") : m->address;
    char address[GATEWAYS_ADDRESS_MAX], former[GATEWAYS_ADDRESS_MAX];

    (void)gateways_address(host, g->port, address);
    (void)slurp_into(m->fd, listen_file, former, sizeof(former));
    /* With --reuse-port the gateway would not notice that another cluster's has the port. */
    if (!(service_runs(old) && strcmp(address, former) == 0) &&
        !probe_ports(&(struct probe){.address = host, .tcp = g->port}, why->text,
                     sizeof(why->text))) {
        set_state(m, "port_in_use");
        /* `avocado ready --gateway` learns from the file that there should be one. */
        TRY(service_runs(old) ? OK : machine_write(m, listen_file, address, strlen(address), why));
        explain(why, "the gateway at %s %s", address, gateways_failure(g->state));
        return ERR_IO;
    }
    TRY(measure_program_at(gateway->program, g->program, why));
    TRY(machine_write(m, listen_file, address, strlen(address), why));
    (void)gateways_address(m->address, g->port, g->address);
    g->probe_at_ms = g->probes_missed = 0;
    launch(m, gateway, address);
    if (gateway->ended_at_once == 0) { /* One that keeps failing keeps its reason. */
        set_state(m, "starting");
    }
    return OK;
}

static void stop(struct service *s, const char *reason)
{
    char title[24];

    if (!service_runs(s)) {
        return;
    }
    if (!s->is_leaving) {
        node_log("info", "stopping %s: %s", node_process_title(s->number, title), reason);
        s->is_leaving = true;
        s->kill_at_ms = clock_now_ms() + STOP_MS;
        service_signal(s, SIGTERM);
    } else if (clock_now_ms() >= s->kill_at_ms) {
        service_kill(s, "it has not ended in time after SIGTERM");
    }
}

static void demote(struct service *gateway, struct service *old)
{
    if (rename_flushed(gateway->dir, "run/gateway.pid", "run/old-gateway.pid")) {
        old->process = gateway->process;
        old->is_leaving = false;
        gateway->process = (struct node_process){.state = NODE_NONE, .pidfd = -1};
    }
}

static void check_answer(struct machine *m, const struct service *gateway)
{
    struct machine_gateway *g = &m->gateway;
    /* This comes first, because the probe itself wakes the gateway. */
    const bool is_busy = activity_is_busy(&g->activity, gateway->process.pid);
    bool is_full = false;

    set_state(m, probe(m, &is_full));
    if (is_busy || is_full || (g->state != NULL && strcmp(g->state, "no_answer") != 0)) {
        g->probes_missed = 0;
    } else {
        g->probes_missed++;
    }
    g->probe_at_ms = clock_now_ms() + PROBE_MS;
}

static enum err keep_running(struct supervision *v, struct machine *m, struct service *gateway,
                             struct service *old, struct explain *why)
{
    struct machine_gateway *g = &m->gateway;
    char wanted[GATEWAYS_ADDRESS_MAX];

    g->port = choose_port(m);
    if (service_runs(gateway) && !service_runs(old) &&
        (g->probes_missed >= PROBES_MISSED_MAX ||
         strcmp(gateways_address(m->address, g->port, wanted), g->address) != 0)) {
        node_log("info", "replacing the gateway: %s",
                 g->probes_missed >= PROBES_MISSED_MAX
                     ? "it is idle, and does not answer probes"
                     : "its address has changed, or an earlier supervisor started it");
        demote(gateway, old);
    }
    if (service_is_due(gateway)) {
        supervision_wake_in(v, STARTING_MS);
        return start(m, gateway, old, why);
    }
    if (!service_runs(gateway)) {
        set_state(m, gateway->exit_code == CLI_REFUSED ? "refused"
                     : gateway->exit_code == CLI_USAGE ? "bad_options"
                                                       : "ended");
    } else if (!machine_has(m, listening_file)) {
        supervision_wake_in(v, STARTING_MS);
    } else if (service_runs(old)) {
        stop(old, "its successor listens");
    } else if (clock_now_ms() >= g->probe_at_ms) {
        check_answer(m, gateway);
    }
    return OK;
}

enum err machine_gateway_step(struct supervision *v, void *machine, struct explain *why)
{
    struct machine *m = machine;
    const bool is_wanted = m->gateway.cluster_port != 0;
    struct service *gateway, *old;

    if (supervision_service(v, NODE_GATEWAY, &gateway, why) != OK ||
        supervision_service(v, NODE_OLD_GATEWAY, &old, why) != OK) {
        set_state(m, is_wanted ? "not_installed" : NULL);
        return is_wanted ? ERR_IO : OK;
    }
    if (is_wanted && m->address[0] != '\0' && !m->is_copy) {
        return keep_running(v, m, gateway, old, why);
    }
    if (m->gateway.is_known && !is_wanted) {
        stop(gateway, "gateways were turned off");
        stop(old, "gateways were turned off");
        if (!service_runs(gateway) && !service_runs(old)) {
            (void)unlinkat(m->fd, listen_file, 0);
            set_state(m, NULL);
        }
    }
    return OK;
}

void machine_gateway_detach(struct supervision *v)
{
    for (size_t i = 0; i < SUPERVISION_SERVICES_MAX; i++) {
        if (v->services[i].number == NODE_GATEWAY || v->services[i].number == NODE_OLD_GATEWAY) {
            service_close(&v->services[i]);
        }
    }
}
