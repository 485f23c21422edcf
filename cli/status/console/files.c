// SPDX-License-Identifier: Apache-2.0
/*
 * Outside its depend mode, an older ccache does not notice that an embedded file has changed. The
 * word __TIME__ in this comment makes it compare the preprocessor's output, which has their bytes.
 */
#include "cli/status/console/files.h"

static const unsigned char index_html[] = {
#embed "index.html"
};
static const unsigned char console_css[] = {
#embed "console.css"
};
static const unsigned char console_js[] = {
#embed "console.js"
};
static const unsigned char dom_js[] = {
#embed "dom.js"
};
static const unsigned char format_js[] = {
#embed "format.js"
};
static const unsigned char plot_js[] = {
#embed "plot.js"
};
static const unsigned char redis_js[] = {
#embed "redis.js"
};
static const unsigned char icon_svg[] = {
#embed "icon.svg"
};

const struct console_file console_files[] = {
    {"/", "text/html; charset=utf-8", index_html, sizeof(index_html)},
    {"/console.css", "text/css; charset=utf-8", console_css, sizeof(console_css)},
    {"/console.js", "text/javascript; charset=utf-8", console_js, sizeof(console_js)},
    {"/dom.js", "text/javascript; charset=utf-8", dom_js, sizeof(dom_js)},
    {"/format.js", "text/javascript; charset=utf-8", format_js, sizeof(format_js)},
    {"/plot.js", "text/javascript; charset=utf-8", plot_js, sizeof(plot_js)},
    {"/redis.js", "text/javascript; charset=utf-8", redis_js, sizeof(redis_js)},
    {"/icon.svg", "image/svg+xml; charset=utf-8", icon_svg, sizeof(icon_svg)},
    {0},
};
