// SPDX-License-Identifier: Apache-2.0
#include "cli/status/screen.h"

#include "admin/escape.h"

#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

bool screen_is_terminal(void)
{
    const char *kind = getenv("TERM");

    return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && kind != NULL &&
           strcmp(kind, "dumb") != 0;
}

/* Changes to the alternate screen, without cursor, echo and wrapping. */
static void enter(const struct screen *s)
{
    struct termios keys = s->former;

    keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &keys);
    (void)fputs("\033[?1049h\033[?25l\033[?7l", stdout);
}

static void leave(const struct screen *s)
{
    (void)fputs("\033[?7h\033[?25h\033[?1049l", stdout);
    (void)fflush(stdout);
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &s->former);
}

void screen_open(struct screen *s, bool wants_full)
{
    static const int heard[] = {SIGINT, SIGTERM, SIGQUIT, SIGTSTP, SIGWINCH};
    sigset_t set;

    *s = (struct screen){.signals = -1};
    if (!wants_full || !screen_is_terminal() || tcgetattr(STDIN_FILENO, &s->former) != 0) {
        return;
    }
    (void)sigemptyset(&set);
    for (size_t i = 0; i < countof(heard); i++) {
        (void)sigaddset(&set, heard[i]);
    }
    s->signals = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    s->is_full = s->signals >= 0;
    if (s->is_full) {
        (void)sigprocmask(SIG_BLOCK, &set, NULL);
        enter(s);
    }
}

void screen_close(struct screen *s)
{
    if (s->is_full) {
        leave(s);
        (void)close(s->signals);
    }
}

void screen_begin(struct screen *s)
{
    struct winsize size = {0};

    (void)ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
    (void)fputs(s->is_full ? "\033[H" : s->lines > 0 ? "\n" : "", stdout);
    s->rows = size.ws_row == 0 ? 24 : size.ws_row;
    s->columns = size.ws_col == 0 ? 80 : size.ws_col;
    s->lines = 0;
}

void screen_line(struct screen *s, enum screen_style style, const char *format, ...)
{
    static const int codes[] = {
        [SCREEN_HEAD] = 7, [SCREEN_GOOD] = 32, [SCREEN_WARNING] = 33, [SCREEN_BAD] = 31};
    char text[1024];
    va_list args;

    if (++s->lines >= s->rows && s->is_full) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    if (s->is_full) {
        (void)printf("\033[K\033[%dm", getenv("NO_COLOR") == NULL ? codes[style] : 0);
    }
    escape_write(stdout, text, strlen(text), ESCAPE_LINE);
    (void)puts(s->is_full ? "\033[m" : "");
}

void screen_paragraph(struct screen *s, enum screen_style style, const char *text)
{
    for (size_t indent = 0; text[0] != '\0'; indent = 2) {
        size_t n = strlen(text);

        if (s->is_full && indent + n > s->columns && s->columns > indent) {
            const char *blank = memrchr(text, ' ', s->columns - indent + 1);

            n = blank != NULL && blank > text ? (size_t)(blank - text) : s->columns - indent;
        }
        screen_line(s, style, "%*s%.*s", (int)indent, "", (int)n, text);
        text += n + strspn(text + n, " ");
    }
}

void screen_end(const struct screen *s)
{
    if (s->is_full) {
        (void)printf("\033[J\033[%uHq quits%s", s->rows,
                     s->lines >= s->rows ? "; a higher window shows more" : "");
    }
}

bool screen_wait(struct screen *s, int ms)
{
    struct pollfd p[] = {{STDIN_FILENO, POLLIN, 0}, {s->signals, POLLIN, 0}};
    struct signalfd_siginfo heard;
    char keys[64] = "";

    if (poll(p, s->is_full ? 2 : 0, ms) <= 0) {
        return true;
    }
    if (read(s->signals, &heard, sizeof(heard)) != (ssize_t)sizeof(heard)) {
        return read(STDIN_FILENO, keys, sizeof(keys) - 1) > 0 && strpbrk(keys, "qQ") == NULL;
    }
    if (heard.ssi_signo == SIGTSTP) {
        leave(s);
        (void)raise(SIGSTOP);
        enter(s);
    }
    return heard.ssi_signo == SIGTSTP || heard.ssi_signo == SIGWINCH;
}
