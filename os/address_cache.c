// SPDX-License-Identifier: Apache-2.0
#include "os/address_cache.h"

#include "os/clock.h"
#include "os/replace.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TEXT_MAX = ADDRESS_LIST_MAX * ADDRESS_IP_TEXT, TIMED_OUT_S = 60 };

static bool path_of(const char *host, const char *suffix, char to[static PATH_MAX])
{
    const char *folder = secure_getenv(ADDRESS_CACHE_VARIABLE);
    struct address literal;

    return folder != NULL && folder[0] == '/' && strchr(host, '/') == NULL &&
           !address_parse(host, 0, &literal) &&
           snprintf(to, PATH_MAX, "%s/%s.%s", folder, host, suffix) < PATH_MAX;
}

static void read_text(const char *path, char to[static TEXT_MAX + 1])
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const ssize_t n = fd < 0 ? 0 : read(fd, to, TEXT_MAX);

    to[n < 0 ? 0 : n] = '\0';
    if (fd >= 0) {
        (void)close(fd);
    }
}

/* Servers rotate the addresses of a name, and that is no reason to write. */
void address_cache_store(const char *host, const struct address_list *list)
{
    char path[PATH_MAX], former[TEXT_MAX + 2] = "\n", text[TEXT_MAX + 1] = "";
    bool has_new = false;
    size_t n = 0;

    if (!path_of(host, "addresses", path)) {
        return;
    }
    read_text(path, former + 1);
    for (size_t i = 0; i < list->n; i++) {
        char ip[ADDRESS_IP_TEXT], line[ADDRESS_IP_TEXT + 2];

        if (address_ip_text(&list->at[i], ip, sizeof(ip))) {
            (void)snprintf(line, sizeof(line), "\n%s\n", ip);
            has_new |= strstr(former, line) == NULL;
            n += (size_t)snprintf(text + n, sizeof(text) - n, "%s\n", ip);
        }
    }
    if (has_new || n != strlen(former + 1)) {
        (void)replace_file(AT_FDCWD, path, 0644 | REPLACE_CONCURRENT, text, n);
    }
}

bool address_cache_load(const char *host, uint16_t port, struct address_list *ret)
{
    char path[PATH_MAX], text[TEXT_MAX + 1], *rest = text;
    const char *line;

    ret->n = 0;
    if (!path_of(host, "addresses", path)) {
        return false;
    }
    read_text(path, text);
    while (ret->n < ADDRESS_LIST_MAX && (line = strsep(&rest, "\n")) != NULL) {
        ret->n += address_parse(line, port, &ret->at[ret->n]);
    }
    return ret->n != 0;
}

void address_cache_note_timeout(const char *host)
{
    char path[PATH_MAX];

    if (path_of(host, "timeout", path)) {
        (void)replace_file(AT_FDCWD, path, 0644 | REPLACE_CONCURRENT | REPLACE_NO_FLUSH, "", 0);
    }
}

bool address_cache_has_timed_out(const char *host)
{
    char path[PATH_MAX];
    struct stat noted;

    return path_of(host, "timeout", path) && stat(path, &noted) == 0 &&
           llabs((long long)(clock_wall_ns() / 1000000000) - noted.st_mtime) < TIMED_OUT_S;
}
