// SPDX-License-Identifier: Apache-2.0
/*
 * What avocadod-enclave leaves out of avocadod (ADR 112). The linker takes these definitions, and
 * so never reads the real ones from their archives. None of it is of use under Gramine, and what is
 * not in an enclave cannot be switched on by its host: DPDK's loader would run a library's code.
 */
#include "daemons/replica/node_dpdk.h"
#include "daemons/replica/node_watch.h"
#include "host/net/index_gate.h"
#include "host/net/pktio.h"
#include "host/run/arena_fault.h"
#include "os/enclave.h"
#include "os/log.h"
#include "os/net/udp_trains.h"
#include "os/quota.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/key.h"
#include "trusted/evidence/evidence_internal.h"
#include "trusted/port/port.h"
#include "trusted/port/port_internal.h"

#include <errno.h>
#include <sys/mman.h>
#include <sys/sysinfo.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"
/* NOLINTBEGIN(misc-unused-parameters,readability-non-const-parameter) */

const char *node_dpdk_take_port(void *options, const char *text)
{
    return "is for avocado-hostd: an enclave reaches DPDK only through split mode";
}

enum err node_dpdk_open(const struct node_dpdk_options *o, const struct cluster *c, uint8_t self,
                        struct dpdk **ret, struct explain *why)
{
    return ERR_USAGE;
}

enum err node_dpdk_open_shard(struct dpdk *d, uint32_t shard, struct abi_regions *regions,
                              struct pktio **ret, struct explain *why)
{
    return ERR_USAGE;
}

void node_dpdk_close(struct dpdk *d)
{
}

enum err pktio_shm_wrap(const char *address, uint32_t index_bits, const struct abi_regions *regions,
                        struct pktio **io)
{
    errno = ENOSYS;
    return ERR_IO;
}

/* So the options that lead to the functions above are refused at the start. */
bool dpdk_is_linked(void)
{
    return false;
}

/* Gramine takes no socket filter. */
enum err index_gate_attach(int sock, uint32_t key)
{
    return ERR_IO;
}

enum err index_gate_steer(int sock, uint32_t workers)
{
    return ERR_IO;
}

uint64_t index_gate_dropped(int sock)
{
    return 0;
}

/* Gramine has neither UDP_SEGMENT nor UDP_GRO. */
void udp_trains_accept(int fd)
{
}

uint32_t udp_train_segment(struct msghdr *h, uint32_t len)
{
    return len;
}

void udp_train_gather(struct udp_sender *s, uint32_t first, bool *taken)
{
}

void udp_train_send_apart(struct udp_sender *s, int fd, struct udp_counters *counters)
{
}

/* Gramine reports a missing page of shared memory as SIGSEGV, so an enclave reserves its pages
 * before it touches them (STORE-33). */
enum err arena_survive_faults(void)
{
    return OK;
}

void arena_watch(const struct abi_regions *r, uint64_t block)
{
}

void arena_unwatch(const struct abi_regions *r)
{
}

uint64_t arena_pages_replaced(const struct abi_regions *r)
{
    return 0;
}

/* Gramine delivers no SIGHUP. */
void node_log_reopens(void)
{
    node_log_check_settings();
}

bool node_log_hung_up(unsigned *seen)
{
    return false;
}

/* avocado-hostd serves metrics, and the replica's counters come with `avocado status`. */
void node_metrics_open(struct node_metrics *m, struct event_base *base, const struct node *n,
                       const struct control *control)
{
    *m = (struct node_metrics){0};
}

void node_metrics_close(struct node_metrics *m)
{
}

/* The size of the enclave has been checked, and host memory lies outside it. */
enum err node_check_quota(const struct node_options *o, struct explain *why)
{
    return OK;
}

void quota_of_process(struct quota *ret)
{
    *ret = (struct quota){.memory = enclave_size()};
}

uint32_t quota_usable_cores(void)
{
    return (uint32_t)get_nprocs();
}

bool quota_can_throttle(void)
{
    return false;
}

/* An enclave has one kind of memory. Gramine has neither memfd_secret nor MADV_DONTDUMP, grants
 * every mlock without doing anything, and calls every page absent. */
bool port_memory_choose(enum port_memory_choice choice)
{
    errno = ENOSYS;
    return choice != PORT_MEMORY_MUST_HIDE && port_openssl_init();
}

const char *port_memory_name(void)
{
    return enclave_runs_us() ? "locked" : "plain";
}

const char *port_memory_why(void)
{
    return "avocadod-enclave is for Gramine, which has no memfd_secret";
}

void *port_memory_map(size_t bytes)
{
    void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    return p == MAP_FAILED ? NULL : p;
}

void port_wipe_touched(uint8_t *p, size_t bytes)
{
    wipe(p, bytes);
}

bool port_sandbox(void)
{
    errno = ENOSYS;
    return false;
}

enum err evidence_tsm(const struct evidence_source *s, struct bytes report_data,
                      struct evidence *ret, struct explain *why)
{
    explain(why, "avocadod-enclave is for Gramine; in an SNP or TDX guest run avocadod");
    return ERR_USAGE;
}

enum err evidence_agent(const struct evidence_source *s, struct bytes report_data,
                        struct evidence *ret, struct explain *why)
{
    return evidence_tsm(s, report_data, ret, why);
}

enum err evidence_vtpm(const struct evidence_source *s, struct bytes report_data,
                       struct evidence *ret, struct explain *why)
{
    return evidence_tsm(s, report_data, ret, why);
}

enum err evidence_vtpm_parse(const char *text, const char *vtpm, char *options,
                             struct evidence_source *to, struct explain *why)
{
    return evidence_tsm(to, (struct bytes){0}, NULL, why);
}

/* An enclave only checks its own SGX quote, and needs no parser for that. Version 5 has the type
 * and size of the body between header and body. */
enum err attest_report_data(enum attest_kind kind, struct bytes evidence, struct bytes *ret)
{
    enum { HEADER_LEN = 48, DESCRIPTOR_LEN = 6, REPORT_DATA_AT = 320, REPORT_DATA_LEN = 64 };
    const size_t body_at =
        evidence.n > 0 && evidence.p[0] == 5 ? HEADER_LEN + DESCRIPTOR_LEN : HEADER_LEN;

    return bytes_slice(evidence, body_at + REPORT_DATA_AT, REPORT_DATA_LEN, ret) ? OK
                                                                                 : ERR_MALFORMED;
}

/* NOLINTEND(misc-unused-parameters,readability-non-const-parameter) */
