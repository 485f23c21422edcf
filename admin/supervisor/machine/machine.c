// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/machine.h"

#include "admin/cluster_dir.h"
#include "admin/folder_space.h"
#include "common/check.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/pki/pki_cert.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FILE_MAX = 1 << 20, POLL_PAUSE_FACTOR = 10, POLL_PAUSE_MAX_MS = 5000 };

static const char settings_file[] = "machine.json";

bool machine_is_folder(const char *dir)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof(path), "%s/%s", dir, settings_file) < PATH_MAX &&
           access(path, F_OK) == 0;
}

static bool folder_says(const char *dir, const char *name, const char *value)
{
    char path[PATH_MAX];
    json_t *settings = snprintf(path, sizeof(path), "%s/%s", dir, settings_file) < PATH_MAX
                           ? json_load_file(path, 0, NULL)
                           : NULL;
    bool is = field_is(settings, name, value);

    json_decref(settings);
    return is;
}

bool machine_is_of_guests(const char *dir)
{
    return folder_says(dir, "command", MACHINE_OF_GUESTS);
}

bool machine_has_node_gateways(const char *dir)
{
    return machine_is_folder(dir) &&
           (!machine_is_of_guests(dir) || folder_says(dir, "platform", "machines") ||
            folder_says(dir, "platform", "kubernetes"));
}

const char *machine_text(const struct machine *m, const char *name)
{
    return json_string_value(json_object_get(m->settings, name));
}

uint32_t machine_number(const struct machine *m)
{
    return m->is_cas ? NODE_CAS : (uint32_t)field_number(m->settings, "node");
}

bool machine_has(const struct machine *m, const char *name)
{
    return faccessat(m->fd, name, F_OK, 0) == 0;
}

enum err machine_write(const struct machine *m, const char *name, const void *p, size_t n,
                       struct explain *why)
{
    uint8_t *former = NULL;
    size_t former_n = 0;
    bool same = slurp_at(m->fd, name, FILE_MAX, &former, &former_n) == SLURP_OK && former_n == n &&
                memcmp(former, p, n) == 0;

    free(former);
    folder_space_release(m->fd);
    if (!same && !replace_file(m->fd, name, 0600, p, n)) {
        explain(why, "cannot write %s/%s: %s", m->path, name, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

enum err machine_make_key(const struct machine *m, const char *name, struct explain *why)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    char *text = key == NULL ? NULL : pki_key_text(key);
    enum err err;

    EVP_PKEY_free(key);
    if (text == NULL) {
        return pki_refuse(why, "no key can be made");
    }
    err = machine_write(m, name, text, strlen(text), why);
    OPENSSL_clear_free(text, strlen(text));
    return err;
}

enum err machine_save(const struct machine *m, struct explain *why)
{
    char *text = json_dumps(m->settings, JSON_INDENT(2) | JSON_SORT_KEYS);
    enum err err;

    explain(why, "out of memory");
    err = text == NULL ? ERR_IO : machine_write(m, settings_file, text, strlen(text), why);
    free(text);
    return err;
}

bool machine_is_supervised(const struct machine *m)
{
    return supervision_runs(m->fd);
}

bool machine_restarts(const struct machine *m)
{
    return !field_is(m->settings, "restart", "no");
}

/* A volume that was just made counts as empty. */
static bool is_empty(const char *dir)
{
    DIR *d = opendir(dir);
    const struct dirent *e;
    bool empty = d != NULL;

    while (empty && (e = readdir(d)) != NULL) {
        empty = strspn(e->d_name, ".") == strlen(e->d_name) || strcmp(e->d_name, "lost+found") == 0;
    }
    if (d != NULL) {
        (void)closedir(d);
    }
    return empty;
}

static enum err open_folder(struct machine *m, const char *dir, struct explain *why)
{
    uint8_t *text = NULL;
    struct stat st;
    size_t n = 0;

    m->fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (m->fd < 0 || realpath(dir, m->path) == NULL || fstat(m->fd, &st) != 0) {
        explain(why, "cannot open %s: %s", dir, strerror(errno));
        return ERR_IO;
    }
    if (st.st_uid != geteuid() && st.st_uid != 0) {
        explain(why, "%s belongs to user %u; run this as that user", dir, (unsigned)st.st_uid);
        return ERR_USAGE;
    }
    if (slurp_at(m->fd, settings_file, FILE_MAX, &text, &n) == SLURP_OK) {
        m->settings = json_loadb((const char *)text, n, 0, NULL);
    } else if (is_empty(dir)) {
        m->settings = json_pack("{s:s}", "command", m->is_cas ? "init" : "join");
        (void)fchmod(m->fd, 0700);
    }
    free(text);
    if (machine_text(m, "command") == NULL) {
        explain(why,
                "%s is not empty, and has no readable %s of 'avocado init' or 'join'; "
                "choose another --dir",
                dir, settings_file);
        return ERR_USAGE;
    }
    if (field_is(m->settings, "command", MACHINE_OF_GUESTS)) {
        explain(why,
                "%s is the folder of 'avocado owner', and nothing runs in it; start and stop "
                "the cluster on its machines",
                dir);
        return ERR_USAGE;
    }
    cluster_dir_keep_addresses(m->path);
    return OK;
}

enum err machine_ignore_option(const struct machine *m, const struct explain *why)
{
    if (!m->is_foreground) {
        return ERR_USAGE;
    }
    cli_error("warning: starting without an option: %s", why->text);
    return OK;
}

static enum err drop_fixed(const struct machine *m, json_t *wishes, const char *const *fixed,
                           struct explain *why)
{
    for (; *fixed != NULL; fixed++) {
        const json_t *value = json_object_get(wishes, *fixed);

        if (value != NULL && !json_equal(value, json_object_get(m->settings, *fixed))) {
            explain(why,
                    "--%s is not as when %s was made, and counts only then; 'avocado grow', "
                    "'avocado member' and 'avocado policy' change a cluster that exists",
                    *fixed, m->path);
            TRY(machine_ignore_option(m, why));
            (void)json_object_del(wishes, *fixed);
        }
    }
    return OK;
}

static enum err take_wishes(struct machine *m, json_t *wishes, const char *const *fixed,
                            struct explain *why)
{
    bool has_place = m->is_cas ? machine_has(m, "ca/ca.crt") : field_flag(m->settings, "enrolled");
    const char *name;
    json_t *value;

    TRY(has_place ? drop_fixed(m, wishes, fixed, why) : OK);
    json_object_foreach(wishes, name, value)
    {
        if (json_equal(value, json_object_get(m->settings, name))) {
            continue;
        }
        if (machine_is_supervised(m)) {
            explain(why,
                    "%s runs with another '%s' (see %s there); to change it, 'avocado down' first",
                    m->path, name, settings_file);
            return ERR_USAGE;
        }
    }
    /* Options of a failed attempt do not linger. Nor do any of a CAS with --owner, whose command
     * line is always complete. */
    if ((!has_place || (m->is_cas && json_object_get(wishes, "owner") != NULL)) &&
        !machine_is_supervised(m)) {
        (void)json_object_set(wishes, "command", json_object_get(m->settings, "command"));
        (void)json_object_clear(m->settings);
    }
    (void)json_object_update(m->settings, wishes);
    return machine_save(m, why);
}

enum err machine_prepare(struct machine *m, const char *dir, json_t *wishes,
                         const char *const *fixed, struct explain *why)
{
    static const char *const folders[] = {"ca", "cas",     "log",        "run",
                                          "sw", "sw/root", "sw/platform"};
    enum err err = ERR_USAGE;

    if (m->cli->cluster != NULL) {
        explain(why, "this command takes --dir, not --cluster");
    } else if (wishes == NULL) {
        explain(why, "an option is not UTF-8 text");
    } else {
        err = m->is_cas ? machine_check_evidence(wishes, why) : machine_check_replica(wishes, why);
    }
    if (err == OK && !mkdir_flushed(AT_FDCWD, dir, 0700) && errno != EEXIST) {
        explain(why, "cannot make the folder %s: %s", dir, strerror(errno));
        err = ERR_USAGE;
    }
    err = err == OK ? open_folder(m, dir, why) : err;
    if (err == OK && m->is_cas != field_is(m->settings, "command", "init")) {
        explain(why, "%s belongs to 'avocado %s'; choose another --dir", dir,
                field_text(m->settings, "command"));
        err = ERR_USAGE;
    }
    if (err == OK) {
        err = cluster_dir_check_access(m->fd, m->path, why);
    }
    err = err == OK ? take_wishes(m, wishes, fixed, why) : err;
    for (size_t i = 0; err == OK && i < countof(folders); i++) {
        if (!mkdir_flushed(m->fd, folders[i], 0700) && errno != EEXIST) {
            explain(why, "cannot make %s/%s: %s", dir, folders[i], strerror(errno));
            err = ERR_IO;
        }
    }
    json_decref(wishes);
    return err == OK && machine_is_guest(m) ? machine_guest_prepare(m, why) : err;
}

void machine_close(struct machine *m)
{
    collateral_keeper_stop(m->collateral);
    https_line_close(&m->line);
    EVP_PKEY_free(m->key);
    X509_free(m->cert);
    json_decref(m->saved_place);
    json_decref(m->settings);
    if (m->fd >= 0) {
        (void)close(m->fd);
    }
}

int machine_command(struct cli *c, const char *dir, int (*run)(struct machine *m, const void *arg),
                    const void *arg)
{
    struct machine m = {.cli = c, .fd = -1};
    struct explain why = {{0}};
    enum err err = open_folder(&m, dir, &why);
    int code;

    m.is_cas = field_is(m.settings, "command", "init");
    if (err == OK && !m.is_cas && !machine_is_listed(&m) && !field_flag(m.settings, "enrolled")) {
        explain(&why, "%s has not joined a cluster yet; give 'avocado join' again", dir);
        err = ERR_UNAVAILABLE;
    }
    code = err == OK ? run(&m, arg) : cli_fail_err(c, err, why.text);
    machine_close(&m);
    return code;
}

enum err machine_link(const struct machine *m, const char *key, struct cas_link *ret,
                      struct explain *why)
{
    const struct cas_link_files files = {machine_text(m, "cas"), "ca/ca.crt", key};

    return cas_link_open_files(m->fd, &files, ret, why);
}

enum err machine_link_kept(struct machine *m, struct cas_link *ret, struct explain *why)
{
    const bool has_key_file = !m->is_cas && !m->is_of_up && !machine_is_listed(m);
    const struct cas_link_files files = {machine_text(m, "cas"), "ca/ca.crt",
                                         has_key_file ? "machine.key" : NULL};

    TRY(cas_link_open_kept(m->fd, &files, &m->line, ret, why));
    if (ret->key == NULL && m->key != NULL) {
        CHECK(EVP_PKEY_up_ref(m->key) == 1 && X509_up_ref(m->cert) == 1);
        ret->key = m->key;
        ret->cert = m->cert;
    }
    return OK;
}

enum err machine_health(const struct machine *m, json_t **ret, struct explain *why)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, MACHINE_ANSWER_MS};
    struct cas_link cas;
    enum err err;

    TRY(machine_link(m, NULL, &cas, why));
    err = cas_link_call(&cas, &ask, ret, why);
    cas_link_close(&cas);
    return err;
}

uint64_t machine_next_poll_ms(uint64_t began_ms)
{
    const uint64_t now_ms = clock_now_ms(), pause_ms = POLL_PAUSE_FACTOR * (now_ms - began_ms);

    return now_ms + (pause_ms < POLL_PAUSE_MAX_MS ? pause_ms : POLL_PAUSE_MAX_MS);
}

bool machine_sees_progress(const struct machine *m, struct progress_wait *wait)
{
    struct explain unused;
    json_t *health = NULL;
    const bool sees = machine_health(m, &health, &unused) == OK && progress_wait_note(wait, health);

    json_decref(health);
    return sees;
}

const json_t *machine_in_health(const struct machine *m, const json_t *health)
{
    const json_t *node;
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, node)
    {
        if (field_number(node, "node") == machine_number(m)) {
            return node;
        }
    }
    return NULL;
}
