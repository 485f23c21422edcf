// SPDX-License-Identifier: Apache-2.0
/* The control connections with the members: they get configurations, and give reports. */
#include "admin/supervisor/local/supervisor.h"

enum {
    RETRY_MS = 50,
    ASK_SOON_MS = 15, /* while something changes */
    ASK_MS = 1900,    /* below the 2 s after which a node collects its reports by itself */
};

static void take_report(struct supervisor *s, struct supervised *m)
{
    const struct node_report before = m->report;

    if (!node_link_take(&m->link, &m->report)) {
        return;
    }
    m->heard_at_ms = s->now_ms;
    if (before.installed != m->report.installed || before.keys_lost != m->report.keys_lost ||
        before.groups_copied != m->report.groups_copied) {
        s->cas.ask_at_ms = 0; /* it has told the CAS, too */
    }
}

/* Hands out what is newer than what the member has, and asks how far it is. */
static void speak(struct supervisor *s, struct supervised *m, bool urgent)
{
    const struct supervisor_cas *k = &s->cas;

    if (dialer_welcome(m->link.dialer)->epoch < k->cluster.epoch && m->told < k->cluster.epoch) {
        m->told = k->cluster.epoch;
        m->ask_at_ms = 0;
        (void)dialer_send_config(m->link.dialer, k->config.text,
                                 k->config.sig); /* a broken connection shows itself */
    }
    if (urgent && m->ask_at_ms > s->now_ms + ASK_SOON_MS) {
        m->ask_at_ms = s->now_ms;
    }
    if (s->now_ms >= m->ask_at_ms && node_link_request(&m->link)) {
        m->ask_at_ms = s->now_ms + (urgent ? ASK_SOON_MS : ASK_MS);
    }
}

void supervisor_link_step(struct supervisor *s, struct supervised *m, bool ready, bool urgent)
{
    int place = supervisor_place(s, m);
    bool good;

    if (m->link.fd >= 0) {
        good = !ready || node_link_receive(&m->link);
    } else if (place >= 0 && s->owner != NULL && s->now_ms >= m->retry_at_ms && m->runs) {
        m->told = m->ask_at_ms = 0;
        good = node_link_open(&m->link, s->owner, &s->cas.cluster.members[place]);
    } else {
        return;
    }
    if (good && dialer_ready(m->link.dialer)) {
        take_report(s, m);
        speak(s, m, urgent);
    }
    if (!good || !node_link_send(&m->link)) {
        node_link_close(&m->link);
        node_report_free(&m->report);
        m->report = (struct node_report){0};
        m->retry_at_ms = s->now_ms + RETRY_MS;
    }
}
