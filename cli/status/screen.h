// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_SCREEN_H
#define CLI_STATUS_SCREEN_H

/* Pages of lines on standard output: redrawn in place on a terminal, else one after the other. */

#include <stdbool.h>
#include <termios.h>

enum screen_style { SCREEN_PLAIN, SCREEN_HEAD, SCREEN_GOOD, SCREEN_WARNING, SCREEN_BAD };

struct screen {
    bool is_full; /* It has taken the terminal over. */
    struct termios former;
    int signals;
    unsigned rows, columns, lines;
};

bool screen_is_terminal(void);
void screen_open(struct screen *s, bool wants_full);
/* Leaves the terminal as it was. */
void screen_close(struct screen *s);

void screen_begin(struct screen *s);
/* Control characters in the text are escaped. */
__attribute__((format(printf, 3, 4))) void screen_line(struct screen *s, enum screen_style style,
                                                       const char *format, ...);
/* The same, broken at blanks to the width of a terminal that is taken over. */
void screen_paragraph(struct screen *s, enum screen_style style, const char *text);
void screen_end(const struct screen *s);
/* Waits for the time, a key or a new size. False: the user wants to end. */
bool screen_wait(struct screen *s, int ms);

#endif
