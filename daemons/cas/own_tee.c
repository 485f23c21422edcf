// SPDX-License-Identifier: Apache-2.0
#include "daemons/cas/own_tee.h"

#include "common/hex.h"
#include "os/log.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

/* A guest has no shell, so its owner reads these on the provider's console. */
static void log_registers(const struct attest_verdict *v)
{
    char hex[2 * ATTEST_DIGEST_MAX + 1];

    for (uint32_t i = 0; i < v->fields_n; i++) {
        const struct bytes value = v->field[i].value;

        if (value.n <= ATTEST_DIGEST_MAX) {
            (void)hex_encode(value.p, value.n, hex);
            node_log("info", "%s is %s", v->field[i].name, hex);
        }
    }
    for (uint32_t i = 0; i < v->numbers_n; i++) {
        node_log("info", "%s is %llu", v->number[i].name, (unsigned long long)v->number[i].value);
    }
}

struct cas_tee own_tee(const struct evidence_source *source, struct evidence *e)
{
    const uint8_t data[EVIDENCE_REPORT_DATA_LEN] = {0};
    struct attest_verdict *v = NULL;
    struct cas_tee tee = {{0}};
    struct explain why = {{0}};

    if (source != NULL && evidence_make(source, data, e, &why) != OK) {
        node_log("error", "no evidence of ourselves: %s", why.text);
        *e = (struct evidence){0};
    }
    if (source == NULL || source->kind == ATTEST_SOFTWARE || e->kind == ATTEST_SOFTWARE) {
        return cas_tee_of(ATTEST_SOFTWARE, ATTEST_VTPM_NONE, false);
    }
    v = calloc(1, sizeof(*v));
    if (v != NULL && e->n > 0) {
        /* Whether it is genuine is for its owner to judge, with `avocado verify`. */
        attest_verify(&(struct attest_input){.kind = e->kind,
                                             .evidence = evidence_bytes(e),
                                             .now_s = (uint64_t)time(NULL)},
                      v);
        tee = v->parsed ? cas_tee_of(e->kind, v->vtpm, v->debug) : tee;
        log_registers(v);
    }
    free(v);
    return tee;
}

void own_tee_log(const struct cas_tee *tee)
{
    bool is_software = strcmp(tee->name, "software") == 0;

    if (is_software || strstr(tee->name, "-debug") != NULL) {
        node_log("warning",
                 "%s, NOT PROTECTED: whoever administers this machine can read the CAS's keys",
                 is_software ? "SOFTWARE" : "DEBUG MODE");
    } else if (tee->name[0] != '\0') {
        node_log("info", "protected: the evidence of this CAS is of kind %s", tee->name);
    }
}
