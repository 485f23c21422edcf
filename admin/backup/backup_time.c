// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_time.h"

#include "common/decimal.h"
#include "os/options.h"
#include "trusted/attest/attest.h"

#include <fnmatch.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* A time that another machine has printed may be ahead of ours. A wrong zone is further off. */
constexpr uint64_t CLOCK_SLACK_MS = 5ULL * 60 * 1000;

static const char digits[] = "0123456789";

const char *backup_time_format(uint64_t unix_ms, char to[static BACKUP_TIME_TEXT])
{
    char seconds[32];

    (void)attest_time_format(unix_ms / 1000, seconds);
    (void)snprintf(to, BACKUP_TIME_TEXT, "%.*s.%03uZ", (int)strcspn(seconds, "Z"), seconds,
                   (unsigned)(unix_ms % 1000));
    return to;
}

/* Returns what follows the fraction of a second, which counts to its end if it has none. */
static const char *read_fraction(const char *text, unsigned *ret_ms)
{
    const size_t n = text[0] == '.' ? strspn(text + 1, digits) : 0;

    *ret_ms = n == 0 ? 999 : 0;
    for (size_t i = 0; n > 0 && i < 3; i++) {
        *ret_ms = *ret_ms * 10 + (i < n ? (unsigned)(text[1 + i] - '0') : 0);
    }
    return n == 0 ? text : text + 1 + n;
}

static bool read_zone(const char *text, long *ret_offset_s)
{
    struct tm zone = {0};
    const char *rest = strcmp(text, " UTC") == 0 ? "" : strptime(text, "%z", &zone);

    *ret_offset_s = zone.tm_gmtoff;
    return rest != nullptr && *rest == '\0';
}

static bool read_date(const char *text, const char *format, struct backup_time *ret)
{
    struct tm given = {0}, normal;
    const char *rest = strptime(text, format, &given);
    unsigned fraction_ms;
    long offset_s;
    time_t at_s;

    if (rest == nullptr || given.tm_year < 71 ||
        !read_zone(read_fraction(rest, &fraction_ms), &offset_s)) {
        return false;
    }
    normal = given;
    at_s = timegm(&normal);
    ret->until_ms = (uint64_t)(at_s - offset_s) * 1000 + fraction_ms;
    ret->form = *rest == '.' ? BACKUP_TIME_PRECISE : BACKUP_TIME_ROUGH;
    return normal.tm_mday == given.tm_mday; /* timegm turns 31 February into a day of March. */
}

/* Takes 10m as other options do, and 0 h 14 min 20 s as a plan prints it. A number without a unit
 * could be meant as a date or as minutes. */
static bool read_duration(const char *text, uint64_t *ret_ms)
{
    *ret_ms = 0;
    do {
        const size_t number_n = strspn(text, "0123456789.");
        const char *unit = text + number_n + strspn(text + number_n, " ");
        const size_t unit_n = strspn(unit, "dhimns");
        const bool is_minutes = unit_n == strlen("min") && strncmp(unit, "min", unit_n) == 0;
        char part[64];
        uint64_t part_ms;

        if (number_n == 0 || number_n > 32 || unit_n == 0 || unit_n > 3) {
            return false;
        }
        (void)snprintf(part, sizeof(part), "%.*s%.*s", (int)number_n, text,
                       is_minutes ? 1 : (int)unit_n, unit);
        if (!options_ms(part, &part_ms) || ckd_add(ret_ms, *ret_ms, part_ms)) {
            return false;
        }
        text = unit + unit_n + strspn(unit + unit_n, " ");
    } while (*text != '\0');
    return true;
}

static bool read_time(const char *text, uint64_t now_ms, struct backup_time *ret)
{
    uint64_t number;

    if (read_date(text, "%Y-%m-%dT%H:%M:%S", ret) || read_date(text, "%Y-%m-%d %H:%M:%S", ret)) {
        return true;
    }
    if (strspn(text, digits) == strlen("20270104") && read_date(text, "%4Y%2m%2dT%2H%2M%2S", ret)) {
        ret->form = BACKUP_TIME_OF_CAS;
        return true;
    }
    if (strlen(text) == strlen("1799055000") && decimal_parse(text, UINT64_MAX, &number)) {
        ret->form = BACKUP_TIME_OF_CAS;
        ret->until_ms = number * 1000 + 999;
        return true;
    }
    if (read_duration(text, &number) && number < now_ms) {
        ret->form = BACKUP_TIME_ROUGH;
        ret->until_ms = now_ms - number;
        return true;
    }
    return false;
}

enum err backup_time_parse(const char *text, uint64_t now_ms, struct backup_time *ret,
                           struct explain *why)
{
    *ret = (struct backup_time){BACKUP_TIME_NOW, UINT64_MAX, text};
    if (strcmp(text, "now") == 0) {
        return OK;
    }
    if (fnmatch("*.backup", text, FNM_PATHNAME) == 0) {
        ret->form = BACKUP_TIME_FILE;
        return OK;
    }
    if (!read_time(text, now_ms, ret)) {
        explain(
            why,
            "--to %.64s: give how long ago, such as 10m or 2h, a valid time with its zone, such "
            "as 2027-01-04T09:30:00Z or 2027-01-04T10:30:00+01:00, the name of a backup, or now",
            text);
        return ERR_USAGE;
    }
    if (ret->until_ms > now_ms + CLOCK_SLACK_MS) {
        explain(why, "--to %.64s lies in the future; check its time zone, or give --to now", text);
        return ERR_USAGE;
    }
    return OK;
}
