// SPDX-License-Identifier: Apache-2.0
/* This file uses only the two parsers, so that makers of evidence link no verifier (EVD-3). */
#include "trusted/attest/attest_quote.h"
#include "trusted/attest/attest_snp.h"

enum err attest_report_data(enum attest_kind kind, struct bytes evidence, struct bytes *ret)
{
    struct attest_quote quote;
    struct explain why;

    if (kind == ATTEST_SNP) {
        struct attest_snp report;

        TRY(attest_snp_parse(evidence, &report, &why));
        *ret = report.report_data;
        return OK;
    }
    TRY(attest_quote_parse(evidence, &quote, &why));
    if (quote.is_tdx) {
        struct attest_td_body body;

        attest_td_body_read(quote.body, &body);
        *ret = body.report_data;
    } else {
        struct attest_sgx_body body;

        attest_sgx_body_read(quote.body, &body);
        *ret = body.report_data;
    }
    return OK;
}
