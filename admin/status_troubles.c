// SPDX-License-Identifier: Apache-2.0
#include "admin/status_troubles.h"

#include "admin/cli.h"
#include "admin/supervisor/folder_space.h"
#include "os/json_field.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

enum { END_SHOWN_S = 3600 };

static void print_space(const char *node, bool is_full, bool is_nearly_full)
{
    if (is_full) {
        cli_print("DISK FULL: the disk of node %s is full; while a majority's are, only reads and "
                  "deletes are served: delete keys or other files, or enlarge the disk.\n",
                  node);
    } else if (is_nearly_full) {
        cli_print(
            "DISK NEARLY FULL: node %s has less than a tenth of its disk left: delete keys or "
            "other files, or enlarge the disk.\n",
            node);
    }
}

static void print_speed(const char *node, bool is_slow)
{
    if (is_slow) {
        cli_print("SLOW DISK: node %s stalls in writes and flushes, and is avoided if others are "
                  "faster: look for other load on its disk, or replace it.\n",
                  node);
    }
}

void status_troubles_print_disk(const char *node, const json_t *disk)
{
    print_space(node, field_flag(disk, "full"), field_flag(disk, "nearly_full"));
    print_speed(node, field_flag(disk, "slow"));
}

void status_troubles_print_disks(const json_t *health)
{
    const json_t *node;
    char name[24];
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, node)
    {
        (void)snprintf(name, sizeof(name), "%" PRId64, field_number(node, "node"));
        print_space(name, field_is(node, "disk", "full"), field_is(node, "disk", "nearly_full"));
        print_speed(name, field_is(node, "disk", "slow"));
    }
}

void status_troubles_print_ends(const json_t *health)
{
    const json_t *node;
    size_t i;

    json_array_foreach(json_object_get(health, "ends"), i, node)
    {
        if (field_number(node, "ago_s") < END_SHOWN_S) {
            cli_print("Node %" PRId64 " last ended %" PRId64 " s ago: %s.\n",
                      field_number(node, "node"), field_number(node, "ago_s"),
                      field_text(node, "why"));
        }
    }
}

void status_troubles_print_folder(const char *path)
{
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (dir < 0) {
        return;
    }
    if (folder_space_is_full(dir)) {
        cli_print("DISK FULL: the disk of %s is full; without space there no process starts, the "
                  "CAS changes nothing, and logs are lost.\n",
                  path);
    }
    (void)close(dir);
}
