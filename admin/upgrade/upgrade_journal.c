// SPDX-License-Identifier: Apache-2.0
/* What an upgrade must remember beyond the life of its command; upgrade.h lists the members. */
#include "admin/supervisor/io_kind.h"
#include "admin/upgrade/upgrade.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { FILE_MAX = 1 << 20 };

bool upgrade_write(struct upgrade *u, const char *name, mode_t mode, const char *text)
{
    return (text != NULL && replace_file(u->roll.folder.fd, name, mode, text, strlen(text))) ||
           roll_fail(&u->roll, CLI_UNAVAILABLE, "IO", "%s/%s cannot be written: %s", u->roll.dir,
                     name, strerror(errno));
}

bool upgrade_journal_set(struct upgrade *u, const char *name, json_t *value)
{
    char *text = json_object_set_new(u->journal, name, value) == 0
                     ? json_dumps(u->journal, JSON_INDENT(2))
                     : NULL;
    bool written = upgrade_write(u, UPGRADE_JOURNAL, 0600, text);

    free(text);
    return written;
}

static bool is_list_of_texts(const json_t *list, size_t max)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (!json_is_string(json_array_get(list, i))) {
            return false;
        }
    }
    return json_array_size(list) > 0 && json_array_size(list) <= max;
}

static bool is_complete(const json_t *journal)
{
    return !field_is(journal, "from", "") &&
           is_list_of_texts(json_object_get(journal, "words"), NODE_WORDS_MAX) &&
           is_list_of_texts(json_object_get(journal, "measured"), SIZE_MAX);
}

bool upgrade_journal_load(struct upgrade *u)
{
    uint8_t *text = NULL;
    size_t n = 0;
    enum slurp_result result = slurp_at(u->roll.folder.fd, UPGRADE_JOURNAL, FILE_MAX, &text, &n);

    if (result == SLURP_FAILED && errno == ENOENT) {
        return true;
    }
    if (result == SLURP_OK) {
        u->journal = json_loadb((const char *)text, n, 0, NULL);
        free(text);
    }
    return is_complete(u->journal) ||
           roll_fail(&u->roll, CLI_UNAVAILABLE, "MALFORMED",
                     "%s/%s is not the record of an upgrade; remove it, then name the programs "
                     "that are to run with --to FOLDER",
                     u->roll.dir, UPGRADE_JOURNAL);
}

/* The supervisor's command line without --found, which holds for its first start alone. */
static json_t *words_of(const struct upgrade *u, pid_t supervisor)
{
    const char *before = "";
    uint8_t *text = NULL;
    json_t *words;
    char path[64];
    size_t n = 0;

    (void)snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)supervisor);
    if (slurp_at(AT_FDCWD, path, FILE_MAX, &text, &n) != SLURP_OK) {
        return NULL;
    }
    words = json_array();
    for (size_t at = 0; at < n; at += strlen(before) + 1) {
        const char *word = (const char *)text + at;
        /* The folder may have been moved since. */
        const char *kept = strcmp(before, "--dir") == 0 ? u->roll.folder.path : word;

        if (strcmp(word, "--found") != 0 && json_array_append_new(words, json_string(kept)) != 0) {
            (void)json_array_clear(words);
            break;
        }
        before = word;
    }
    free(text);
    return words;
}

bool upgrade_needs_hostd(const struct upgrade *u)
{
    const json_t *words = json_object_get(u->journal, "words");

    for (size_t i = 1; i < json_array_size(words); i++) {
        if (strcmp(json_string_value(json_array_get(words, i - 1)), "--io") == 0) {
            return io_is_split(json_string_value(json_array_get(words, i)));
        }
    }
    return false;
}

static json_t *pids_of_nodes(const struct upgrade *u)
{
    json_t *pids = json_array();
    const json_t *m;
    size_t i;

    json_array_foreach(json_object_get(u->roll.status, "members"), i, m)
    {
        (void)json_array_append(pids, json_object_get(m, "pid"));
    }
    return pids;
}

/* Notes the id of the former programs, if their folder still holds the ones that run. */
static void identify_former(struct upgrade *u, const char *measured)
{
    struct explain unused;
    struct release from;

    if (release_inspect(field_text(u->journal, "from"), upgrade_needs_hostd(u), &from, &unused) ==
            OK &&
        (!upgrade_has_enclaves(u) || release_use_enclave(&from, &unused) == OK) &&
        strstr(measured, from.measured.avocadod) != NULL &&
        strstr(measured, from.measured.las) != NULL) {
        (void)json_object_set_new(u->journal, "from_id", json_string(from.id));
    }
}

bool upgrade_journal_begin(struct upgrade *u)
{
    pid_t supervisor = node_process_peek(u->roll.folder.fd, NODE_SUPERVISOR).pid;
    char link[64], program[PATH_MAX] = "";
    uint8_t *measured = NULL;
    bool is_there;
    size_t n = 0;

    if (!roll_check(&u->roll)) {
        return false;
    }
    if (slurp_at(u->roll.folder.fd, "measured", FILE_MAX, &measured, &n) != SLURP_OK) {
        return roll_fail(&u->roll, CLI_UNAVAILABLE, "IO", "%s/measured cannot be read: %s",
                         u->roll.dir, strerror(errno));
    }
    json_decref(u->journal);
    u->journal = NULL;
    (void)snprintf(link, sizeof(link), "/proc/%d/exe", (int)supervisor);
    /* The link to a program that was replaced ends in " (deleted)". */
    is_there = readlink(link, program, sizeof(program) - 1) > 0 && access(program, F_OK) == 0;
    if (program[0] != '\0') {
        u->journal = json_pack("{s:s,s:o,s:[s],s:o}", "from", dirname(program), "words",
                               words_of(u, supervisor), "measured", (const char *)measured,
                               "original", pids_of_nodes(u));
    }
    if (is_there && is_complete(u->journal)) {
        identify_former(u, (const char *)measured);
    }
    free(measured);
    return is_complete(u->journal) ||
           roll_fail(&u->roll, CLI_UNAVAILABLE, "IO",
                     "how the supervisor was started cannot be read from /proc; 'avocado up' must "
                     "have started it, as this user and with paths in UTF-8");
}

bool upgrade_journal_aim(struct upgrade *u)
{
    if (!field_is(u->journal, "to_id", u->roll.target.id)) {
        char *measured = found_measured_format(&u->roll.target.measured);

        (void)json_array_append_new(json_object_get(u->journal, "measured"), json_string(measured));
        (void)json_object_set_new(u->journal, "to_id", json_string(u->roll.target.id));
        (void)json_object_del(u->journal, "supervisor");
        free(measured);
    }
    /* Identical programs in another folder need a restart too. A supervisor starts the programs
     * beside it, and the user may delete the folder that the cluster is said to have left. */
    if (!field_is(u->journal, "to", "") && !field_is(u->journal, "to", u->roll.target.folder)) {
        (void)json_object_del(u->journal, "supervisor");
    }
    (void)json_object_set_new(u->journal, "to", json_string(u->roll.target.folder));
    return upgrade_journal_set(u, "done", json_false());
}
