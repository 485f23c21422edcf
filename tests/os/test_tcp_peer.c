// SPDX-License-Identifier: Apache-2.0
/* GW-58: when a peer counts as unreachable. A model plays the kernels, in steps of 10 ms. */
#include "os/net/tcp_peer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { STEP_MS = 10, TICK_MS = 500, PROBE_MS = 1000, BEGIN_MS = 10000, END_MS = 30000 };

struct path {
    uint32_t cut_ms, cut_len_ms; /* Packets that are sent in this time get no answer. */
    uint32_t rtt_ms;
    uint32_t tick_phase_ms;
    uint32_t idle_ms; /* the silence before the probing begins */
    uint32_t rto_ms;  /* If not 0, data is sent when the cut begins. */
};

static bool is_closed(const struct path *p)
{
    struct tcp_info info = {.tcpi_rtt = p->rtt_ms * 1000};
    uint32_t heard_ms = BEGIN_MS - p->idle_ms, send_ms = BEGIN_MS, answer_ms = 0;
    struct tcp_probe probe = {0};
    bool has_data = false;

    for (uint32_t now_ms = BEGIN_MS; now_ms < END_MS; now_ms += STEP_MS) {
        const bool is_cut = now_ms >= p->cut_ms && now_ms < p->cut_ms + p->cut_len_ms;

        if (p->rto_ms != 0 && now_ms == p->cut_ms) {
            has_data = true;
            info.tcpi_rto = p->rto_ms * 1000;
            send_ms = now_ms + p->rto_ms;
        } else if (now_ms == send_ms) {
            info.tcpi_probes += !has_data;
            info.tcpi_backoff = info.tcpi_retransmits += has_data;
            info.tcpi_rto *= has_data ? 2 : 1;
            send_ms += has_data ? info.tcpi_rto / 1000 : PROBE_MS;
            answer_ms = is_cut ? answer_ms : now_ms + p->rtt_ms;
        }
        if (now_ms == answer_ms && (!has_data || info.tcpi_retransmits > 0)) {
            info.tcpi_probes = info.tcpi_retransmits = info.tcpi_backoff = 0;
            has_data = false;
            heard_ms = now_ms;
            send_ms = now_ms + PROBE_MS;
        }
        info.tcpi_last_ack_recv = info.tcpi_last_data_recv = now_ms - heard_ms;
        if (now_ms % TICK_MS == p->tick_phase_ms && !tcp_probe_judge(&probe, &info, now_ms)) {
            return true;
        }
    }
    return false;
}

static void expect_in_each_phase(struct path p, bool closes)
{
    for (p.cut_ms = BEGIN_MS; p.cut_ms <= BEGIN_MS + 2 * PROBE_MS; p.cut_ms += 50) {
        for (p.tick_phase_ms = 0; p.tick_phase_ms < TICK_MS; p.tick_phase_ms += 50) {
            assert_int_equal(is_closed(&p), closes);
        }
    }
}

static void a_cut_of_less_than_two_seconds_closes_nothing(void **state)
{
    (void)state;
    for (uint32_t len_ms = 100; len_ms <= 2000; len_ms += 100) {
        for (uint32_t rto_ms = 0; rto_ms <= 800; rto_ms += 200) {
            struct path p = {.cut_len_ms = len_ms, .idle_ms = PROBE_MS, .rto_ms = rto_ms};

            expect_in_each_phase(p, false);
            p.rtt_ms = 200;
            p.idle_ms = BEGIN_MS;
            expect_in_each_phase(p, false);
        }
    }
}

static void a_longer_cut_closes_the_connection(void **state)
{
    (void)state;
    expect_in_each_phase((struct path){.cut_len_ms = 3100, .idle_ms = PROBE_MS}, true);
    expect_in_each_phase((struct path){.cut_len_ms = 3100, .rto_ms = 200}, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cut_of_less_than_two_seconds_closes_nothing),
        cmocka_unit_test(a_longer_cut_closes_the_connection),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
