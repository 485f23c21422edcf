// SPDX-License-Identifier: Apache-2.0
#include "cli/image/event_log.h"

#include "common/decimal.h"

#include <openssl/sha.h>
#include <stdcountof.h>
#include <stdio.h>

enum { TPM_ALG_SHA256 = 0xb, TPM_ALG_SHA384 = 0xc, EV_NO_ACTION = 3 };
enum { PCR_MAX = 23, RTMR_MAX = 3, WORD_MIN = 4 };

static const struct {
    uint32_t type;
    const char *name;
} types[] = {
    {0x1, "EV_POST_CODE"},
    {0x4, "EV_SEPARATOR"},
    {0x5, "EV_ACTION"},
    {0x6, "EV_EVENT_TAG"},
    {0xd, "EV_IPL"},
    {0x80000001, "EV_EFI_VARIABLE_DRIVER_CONFIG"},
    {0x80000002, "EV_EFI_VARIABLE_BOOT"},
    {0x80000003, "EV_EFI_BOOT_SERVICES_APPLICATION"},
    {0x80000004, "EV_EFI_BOOT_SERVICES_DRIVER"},
    {0x80000005, "EV_EFI_RUNTIME_SERVICES_DRIVER"},
    {0x80000006, "EV_EFI_GPT_EVENT"},
    {0x80000007, "EV_EFI_ACTION"},
    {0x800000e0, "EV_EFI_VARIABLE_AUTHORITY"},
};

/* In the log of TDX, index 0 is MRTD, and the RTMRs follow. */
static bool select_register(struct event_log *log, const char *name)
{
    uint64_t number = 0;

    if (strncmp(name, "pcr", 3) == 0 && decimal_parse(name + 3, PCR_MAX, &number)) {
        log->index = (uint32_t)number;
        log->algorithm = TPM_ALG_SHA256;
        log->digest_len = SHA256_DIGEST_LENGTH;
    } else if (strncmp(name, "rtmr", 4) == 0 && decimal_parse(name + 4, RTMR_MAX, &number)) {
        log->index = (uint32_t)number + 1;
        log->algorithm = TPM_ALG_SHA384;
        log->digest_len = SHA384_DIGEST_LENGTH;
    }
    return log->digest_len != 0;
}

/* Returns 0 for an algorithm that the header does not name. */
static size_t digest_len_of(const struct event_log *log, uint16_t algorithm)
{
    for (size_t i = 0; i < log->algorithms_n; i++) {
        if (log->algorithms[i].id == algorithm) {
            return log->algorithms[i].len;
        }
    }
    return 0;
}

/* The first event has the old format with one SHA-1, and lists the algorithms of the others. */
bool event_log_open(struct event_log *log, struct bytes bytes, const char *name)
{
    static const uint8_t signature[16] = "Spec ID Event03";
    struct reader header = {0};
    uint32_t algorithms_n;

    *log = (struct event_log){.rest = {.rest = bytes}};
    (void)get_bytes(&log->rest, 8 + SHA_DIGEST_LENGTH);
    header.rest = get_bytes(&log->rest, get_u32(&log->rest));
    if (!select_register(log, name) || !bytes_equal(get_bytes(&header, sizeof(signature)),
                                                    (struct bytes){signature, sizeof(signature)})) {
        return false;
    }
    (void)get_bytes(&header, 8); /* the platform's class, and versions */
    algorithms_n = get_u32(&header);
    if (algorithms_n > EVENT_LOG_ALGORITHMS_MAX) {
        return false;
    }
    for (; log->algorithms_n < algorithms_n; log->algorithms_n++) {
        log->algorithms[log->algorithms_n].id = get_u16(&header);
        log->algorithms[log->algorithms_n].len = get_u16(&header);
    }
    return !header.failed && digest_len_of(log, log->algorithm) == log->digest_len;
}

/* Returns the selected register's digest. It is empty if there is none, or the list is bad. */
static struct bytes read_digests(struct event_log *log)
{
    const uint32_t n = get_u32(&log->rest);
    struct bytes selected = {0};

    if (n > log->algorithms_n) {
        return selected;
    }
    for (uint32_t i = 0; i < n; i++) {
        const uint16_t algorithm = get_u16(&log->rest);
        const struct bytes digest = get_bytes(&log->rest, digest_len_of(log, algorithm));

        if (digest.n == 0) {
            return digest;
        }
        if (algorithm == log->algorithm) {
            selected = digest;
        }
    }
    return selected;
}

bool event_log_next(struct event_log *log, struct logged_event *ret)
{
    while (!log->rest.failed) {
        const uint32_t index = get_u32(&log->rest);
        struct logged_event e = {.type = get_u32(&log->rest)};

        e.digest = read_digests(log);
        e.data = get_bytes(&log->rest, get_u32(&log->rest));
        log->rest.failed |= e.digest.n == 0;
        if (!log->rest.failed && index == log->index && e.type != EV_NO_ACTION) {
            *ret = e;
            return true;
        }
    }
    return false;
}

bool event_log_reproduces(const struct event_log *log, struct bytes value)
{
    uint8_t both[2 * SHA384_DIGEST_LENGTH] = {0}, next[SHA384_DIGEST_LENGTH];
    const size_t len = log->digest_len;
    struct event_log rest = *log;
    struct logged_event e;

    while (event_log_next(&rest, &e)) {
        memcpy(both + len, e.digest.p, len);
        if ((log->algorithm == TPM_ALG_SHA256 ? SHA256(both, 2 * len, next)
                                              : SHA384(both, 2 * len, next)) == NULL) {
            return false;
        }
        memcpy(both, next, len);
    }
    return bytes_equal(value, (struct bytes){both, len});
}

/* Appends each run of printable characters that is long enough to be text. Zeros are skipped, so
 * that UTF-16 reads like ASCII. */
static void append_text(struct bytes data, char to[static EVENT_LOG_TEXT_SIZE])
{
    size_t kept = strlen(to), end = kept;

    for (size_t i = 0; i < data.n && end + 2 < EVENT_LOG_TEXT_SIZE; i++) {
        if (data.p[i] >= ' ' && data.p[i] <= '~') {
            if (end == kept) {
                to[end++] = ' ';
            }
            to[end++] = (char)data.p[i];
        } else if (data.p[i] != 0) {
            kept = end - kept > WORD_MIN ? end : kept;
            end = kept;
        }
    }
    to[end - kept > WORD_MIN ? end : kept] = '\0';
}

const char *event_log_describe(const struct logged_event *e, char to[static EVENT_LOG_TEXT_SIZE])
{
    (void)snprintf(to, EVENT_LOG_TEXT_SIZE, "type 0x%x", e->type);
    for (size_t i = 0; i < countof(types); i++) {
        if (types[i].type == e->type) {
            (void)snprintf(to, EVENT_LOG_TEXT_SIZE, "%s", types[i].name);
        }
    }
    append_text(e->data, to);
    return to;
}
