// SPDX-License-Identifier: Apache-2.0
#include "os/log.h"

#include "os/clock.h"
#include "os/log_queue.h"

#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { STAMP_LEN = 25, TEXT_MAX = 1024 };
enum { RATE_LINES = 200, RATE_WINDOW_S = 10, RATE_KINDS = 251 };
enum level { LEVEL_ERROR, LEVEL_WARNING, LEVEL_INFO };
enum format { FORMAT_TEXT, FORMAT_JSON, FORMAT_JOURNAL };

static const char *const level_names[] = {"error", "warning", "info", NULL};
static const char *const level_priorities[] = {"<3>", "<4>", "<6>"}; /* sd-daemon(3) */
static const char *const format_names[] = {"text", "json", "journal", NULL};

static struct {
    enum level level;
    enum format format;
} settings;

/* The index of `name`, or `otherwise`. */
static int find(const char *const *names, const char *name, int otherwise)
{
    for (int i = 0; name != NULL && names[i] != NULL; i++) {
        if (strcmp(names[i], name) == 0) {
            return i;
        }
    }
    return otherwise;
}

/* systemd names the journal's socket by device and inode, because stderr may be redirected. */
static bool is_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    struct stat err;
    char own[48];

    if (stream == NULL || fstat(STDERR_FILENO, &err) != 0) {
        return false;
    }
    (void)snprintf(own, sizeof(own), "%ju:%ju", (uintmax_t)err.st_dev, (uintmax_t)err.st_ino);
    return strcmp(stream, own) == 0;
}

/* This runs before main, so that threads and signal handlers only read the settings. */
__attribute__((constructor)) static void read_settings(void)
{
    settings.level = (enum level)find(level_names, getenv("AVOCADO_LOG_LEVEL"), LEVEL_INFO);
    settings.format = (enum format)find(format_names, getenv("AVOCADO_LOG_FORMAT"),
                                        is_journal() ? FORMAT_JOURNAL : FORMAT_TEXT);
}

static void check_setting(const char *variable, const char *const *names)
{
    const char *value = getenv(variable);

    if (value != NULL && value[0] != '\0' && find(names, value, -1) < 0) {
        node_log("warning", "%s=%s is ignored: say %s, %s or %s", variable, value, names[0],
                 names[1], names[2]);
    }
}

void node_log_check_settings(void)
{
    check_setting("AVOCADO_LOG_LEVEL", level_names);
    check_setting("AVOCADO_LOG_FORMAT", format_names);
}

/* ---- for signal handlers too: nothing here takes a lock or memory ---- */

static char *put_number(char *to, long n, int digits, char end)
{
    for (int i = digits - 1; i >= 0; i--, n /= 10) {
        to[i] = (char)('0' + n % 10);
    }
    to[digits] = end;
    return to + digits + 1;
}

/* "2026-12-20T01:02:03.004Z", the Gregorian calendar with years that begin in March. */
static void stamp(char to[static STAMP_LEN])
{
    const struct timespec ts = clock_timespec(clock_wall_ns());
    long day, era, of_era, year, of_year, month;

    day = ts.tv_sec / 86400 + 719468;
    era = day / 146097;
    of_era = day % 146097;
    year = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
    of_year = of_era - (365 * year + year / 4 - year / 100);
    month = (5 * of_year + 2) / 153;
    to = put_number(to, year + era * 400 + (month >= 10), 4, '-');
    to = put_number(to, month < 10 ? month + 3 : month - 9, 2, '-');
    to = put_number(to, of_year - (153 * month + 2) / 5 + 1, 2, 'T');
    to = put_number(to, ts.tv_sec / 3600 % 24, 2, ':');
    to = put_number(to, ts.tv_sec / 60 % 60, 2, ':');
    to = put_number(to, ts.tv_sec % 60, 2, '.');
    to = put_number(to, ts.tv_nsec / 1000000, 3, 'Z');
    *to = '\0';
}

/* A line fits into one atomic write, because several processes may share a pipe. */
struct line {
    char text[PIPE_BUF];
    size_t n;
};

static void add_bytes(struct line *l, const char *p, size_t n)
{
    if (n <= sizeof(l->text) - l->n) {
        memcpy(l->text + l->n, p, n);
        l->n += n;
    }
}

static void add(struct line *l, const char *text)
{
    add_bytes(l, text, strlen(text));
}

/* The length of the character at p; 0 for a control character, or for what is not UTF-8. */
static size_t printable(const uint8_t *p)
{
    static const uint32_t least[] = {0, 0, 0xa0, 0x800, 0x10000};
    size_t n = p[0] >= 0xf0 ? 4 : p[0] >= 0xe0 ? 3 : 2;
    uint32_t c = p[0] & (0xffU >> n);

    if (p[0] < 0xc0) {
        return p[0] >= ' ' && p[0] < 0x7f;
    }
    for (size_t i = 1; i < n; i++) {
        if ((p[i] & 0xc0) != 0x80) {
            return 0;
        }
        c = c << 6 | (p[i] & 0x3fU);
    }
    return c >= least[n] && c <= 0x10ffff && (c < 0xd800 || c > 0xdfff) ? n : 0;
}

/* Peers choose parts of some texts, and must not forge lines or steer a terminal with them. */
static void add_escaped(struct line *l, const char *text)
{
    static const char hex[] = "0123456789abcdef";
    enum { RESERVE = 32 }; /* for the last character, and what closes the line */

    while (*text != '\0' && l->n < sizeof(l->text) - RESERVE) {
        size_t n = printable((const uint8_t *)text);
        uint8_t c = (uint8_t)*text;

        if (settings.format == FORMAT_JSON && (n == 0 || c == '"' || c == '\\')) {
            add(l, "\\");
        }
        if (n == 0) {
            add(l, (const char[]){'\\', 'x', hex[c >> 4], hex[c & 15], '\0'});
        }
        add_bytes(l, text, n);
        text += n == 0 ? 1 : n;
    }
}

static void emit(enum level level, const char *text)
{
    char when[STAMP_LEN], pid[11];
    struct line l = {.n = 0};

    stamp(when);
    switch (settings.format) {
    case FORMAT_TEXT:
        add(&l, when);
        add(&l, " ");
        add(&l, level_names[level]);
        add(&l, " ");
        break;
    case FORMAT_JOURNAL:
        add(&l, level_priorities[level]);
        add_escaped(&l, program_invocation_short_name);
        add(&l, ": ");
        break;
    case FORMAT_JSON:
        (void)put_number(pid, getpid(), sizeof(pid) - 1, '\0');
        add(&l, "{\"time\":\"");
        add(&l, when);
        add(&l, "\",\"level\":\"");
        add(&l, level_names[level]);
        add(&l, "\",\"pid\":");
        add(&l, pid + strspn(pid, "0"));
        add(&l, ",\"program\":\"");
        add_escaped(&l, program_invocation_short_name);
        add(&l, "\",\"message\":\"");
        break;
    }
    add_escaped(&l, text);
    add(&l, settings.format == FORMAT_JSON ? "\"}\n" : "\n");
    log_queue_write(l.text, l.n);
}

void node_log_signal(const char *level, const char *text)
{
    enum level which = (enum level)find(level_names, level, LEVEL_INFO);

    if (which <= settings.level) {
        emit(which, text);
    }
}

/* ---- events ---- */

/* Counts a line, and says whether it may be written. The kind of an event is a hash of its level
 * and of the address of its format. */
static bool is_within_rate(enum level level, const char *format)
{
    static struct rate {
        _Atomic uint32_t window, lines;
    } rates[RATE_KINDS];
    struct rate *r = &rates[((uintptr_t)format + level) % RATE_KINDS];
    uint32_t window, lines;
    char text[80];

    window = (uint32_t)(clock_now_ms() / 1000 / RATE_WINDOW_S);
    lines = atomic_exchange(&r->window, window) == window ? 0 : atomic_exchange(&r->lines, 0);
    if (lines > RATE_LINES) {
        (void)snprintf(text, sizeof(text), "%u lines like the next were left out",
                       lines - RATE_LINES);
        emit(level, text);
    }
    lines = atomic_fetch_add(&r->lines, 1);
    if (lines == RATE_LINES) {
        emit(level, "an event repeats too often: its lines are left out for some seconds");
    }
    return lines < RATE_LINES;
}

static void report_dropped(void)
{
    const uint64_t lines = settings.level >= LEVEL_WARNING ? log_queue_take_unreported() : 0;
    char text[96];

    if (lines > 0) {
        (void)snprintf(text, sizeof(text),
                       "%ju lines were dropped, because nothing was reading the log",
                       (uintmax_t)lines);
        emit(LEVEL_WARNING, text);
    }
}

void node_log(const char *level, const char *format, ...)
{
    enum level which = (enum level)find(level_names, level, LEVEL_INFO);
    char text[TEXT_MAX];
    va_list args;

    if (which > settings.level || !is_within_rate(which, format)) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    report_dropped();
    emit(which, text);
}

int node_log_exit(int code, const char *why)
{
    struct line l = {.n = 0};

    if (settings.format != FORMAT_TEXT) {
        node_log("error", "%s (exit code %d)", why, code);
        log_queue_flush();
        return code;
    }
    /* As text it looks like the error of any command, and supervisors quote it. */
    add_escaped(&l, why);
    (void)fprintf(stderr, "%s: %.*s\n", program_invocation_short_name, (int)l.n, l.text);
    return code;
}
