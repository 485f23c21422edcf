// SPDX-License-Identifier: Apache-2.0
#include "cli/cloud/jump_host.h"

#include "cli/cloud/tofu.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define LOWER "abcdefghijklmnopqrstuvwxyz0123456789"

enum { FILE_PATH_MAX = PATH_MAX + 32 };

static const char copy_file[] = "jump_host.json", known_hosts_file[] = "ssh_known_hosts";

static const char *path_in(const char *dir, const char *name, char to[static FILE_PATH_MAX])
{
    return snprintf(to, FILE_PATH_MAX, "%s/%s", dir, name) < FILE_PATH_MAX ? to : "";
}

size_t jump_host_key_length(const char *text)
{
    const size_t type = strspn(text, LOWER "@.-");

    if (type == 0 || strncmp(text + type, " AAAA", 5) != 0) {
        return 0;
    }
    return type + 1 + strspn(text + type + 1, LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ+/=");
}

/* main.tf decides, so that the owner can add or remove the host there. A folder that was copied to
 * another machine has only its own files. */
bool jump_host_find(const char *dir, struct jump_host *ret)
{
    char path[FILE_PATH_MAX], *configuration;
    json_t *settings = json_load_file(path_in(dir, "machine.json", path), 0, NULL);
    const json_t *cloud = json_object_get(settings, "cloud");
    const char *key;
    bool is_found;

    (void)snprintf(ret->tofu_dir, sizeof(ret->tofu_dir), "%s", field_text(cloud, "tofu_dir"));
    (void)snprintf(ret->user_key, sizeof(ret->user_key), "%s", field_text(cloud, "ssh_key"));
    json_decref(settings);
    if (ret->tofu_dir[0] == '\0' || realpath(dir, ret->dir) == NULL) {
        return false;
    }
    configuration = tofu_read_main(ret->tofu_dir);
    if (configuration == NULL) {
        return ret->user_key[0] != '\0' || access(path_in(dir, copy_file, path), F_OK) == 0;
    }
    key = tofu_find_argument(configuration, JUMP_HOST_VARIABLE);
    is_found = key != NULL && strncmp(key, "null", 4) != 0;
    free(configuration);
    return is_found;
}

/* ---- the description ---- */

static bool parse_target(const json_t *text, struct address *ret)
{
    char ip[ADDRESS_IP_TEXT];
    uint16_t port;

    return json_is_string(text) && address_split(json_string_value(text), ip, sizeof(ip), &port) &&
           address_parse(ip, port, ret) && ret->any.sa_family == AF_INET;
}

/* OpenTofu's state may lie where others can write, and these values become ssh's configuration. */
static bool parse(const json_t *description, struct jump_host *h)
{
    const json_t *list = json_object_get(description, "targets");
    const char *user = field_text(description, "user"), *key = field_text(description, "host_key");
    const size_t n = json_array_size(list);
    struct address address, targets[JUMP_TARGETS_MAX];

    if (n == 0 || n > JUMP_TARGETS_MAX || user[0] == '\0' || user[strspn(user, LOWER)] != '\0' ||
        key[0] == '\0' || key[jump_host_key_length(key)] != '\0' ||
        !address_parse(field_text(description, "address"), 0, &address)) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        if (!parse_target(json_array_get(list, i), &targets[i])) {
            return false;
        }
    }
    memcpy(h->targets, targets, n * sizeof(targets[0]));
    h->targets_n = n;
    (void)snprintf(h->host_key, sizeof(h->host_key), "%s", key);
    return address_ip_text(&address, h->address, sizeof(h->address));
}

static enum err ask_tofu(struct jump_host *h, json_t **ret, struct explain *why)
{
    char program[PATH_MAX];
    json_t *outputs = NULL, *module;

    TRY(tofu_find(h->tofu_dir, program, why));
    TRY(tofu_run_json(program, h->tofu_dir, (const char *const[TOFU_WORDS]){"output", "-json"},
                      &outputs, why));
    module = json_object_get(json_object_get(outputs, "avocado"), "value");
    *ret = json_incref(json_object_get(module, "jump_host"));
    json_decref(outputs);
    if (!parse(*ret, h)) {
        explain(why, "the output 'avocado' describes no jump host; run 'tofu apply' in %s",
                h->tofu_dir);
        return ERR_UNAVAILABLE;
    }
    return OK;
}

/* ---- the files ---- */

/* Frees `text`. An unchanged file is left alone, so the folder may be read-only. */
static enum err store(const struct jump_host *h, const char *name, char *text, struct explain *why)
{
    char path[FILE_PATH_MAX];
    uint8_t *present = NULL;
    size_t n = 0;
    bool is_stored;

    if (text == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    is_stored =
        (slurp_at(AT_FDCWD, path_in(h->dir, name, path), strlen(text), &present, &n) == SLURP_OK &&
         strcmp((const char *)present, text) == 0) ||
        replace_file(AT_FDCWD, path, 0644, text, strlen(text));
    if (!is_stored) {
        explain(why, "cannot write %s: %s", path, strerror(errno));
    }
    free(present);
    free(text);
    return is_stored ? OK : ERR_IO;
}

/* ssh expands tokens that begin with a percent sign. No escape exists for a line break. */
static void print_path(FILE *f, const char *keyword, const char *path)
{
    (void)fprintf(f, "    %s \"", keyword);
    for (const char *at = path; *at != '\0'; at++) {
        if (*at == '%' || *at == '"' || *at == '\\') {
            (void)fputc(*at == '%' ? '%' : '\\', f);
        }
        (void)fputc((unsigned char)*at < ' ' ? '?' : *at, f);
    }
    (void)fputs("\"\n", f);
}

/* Returns false if main.tf admits another key than the one in this file. */
static bool may_be_admitted(const struct jump_host *h)
{
    enum { PUBLIC_KEY_MAX = 16 << 10 };
    char *configuration = tofu_read_main(h->tofu_dir);
    bool is_possible = true;
    uint8_t *text = NULL;
    size_t n = 0;

    if (configuration != NULL &&
        slurp_at(AT_FDCWD, h->user_key, PUBLIC_KEY_MAX, &text, &n) == SLURP_OK) {
        is_possible = memmem(configuration, strlen(configuration), text,
                             jump_host_key_length((const char *)text)) != NULL;
    }
    free(text);
    free(configuration);
    return is_possible;
}

/* Given only the public key, ssh looks for the private one in its agent. Without IdentitiesOnly it
 * would offer the agent's other keys first, and the host permits six attempts. */
static void print_identity(FILE *f, const struct jump_host *h)
{
    const char *public_key = h->user_key;
    const size_t n = strlen(public_key);
    char private_key[PATH_MAX] = "";

    if (n > 4 && strcmp(public_key + n - 4, ".pub") == 0) {
        memcpy(private_key, public_key, n - 4);
    }
    if (access(private_key, R_OK) == 0 || access(public_key, R_OK) == 0) {
        print_path(f, "IdentityFile", access(private_key, R_OK) == 0 ? private_key : public_key);
        if (may_be_admitted(h)) {
            (void)fputs("    IdentitiesOnly yes\n", f);
        }
    }
}

/* ssh takes the first value of each setting, so the user's own files only add to these. They can
 * add forwards, which the host refuses, and that must not end a tunnel that the user has opened. */
static char *make_config(const struct jump_host *h, const json_t *description)
{
    char path[FILE_PATH_MAX], *text = NULL;
    size_t n = 0;
    FILE *f = open_memstream(&text, &n);

    if (f == NULL) {
        return NULL;
    }
    (void)fprintf(f,
                  "# avocado overwrites this file. Put further settings into ~/.ssh/config.\n"
                  "Host " JUMP_HOST_ALIAS "\n"
                  "    HostName %s\n"
                  "    Port 22\n"
                  "    User %s\n"
                  "    HostKeyAlias " JUMP_HOST_ALIAS "\n"
                  "    HostKeyAlgorithms ssh-ed25519\n"
                  "    StrictHostKeyChecking yes\n"
                  "    UpdateHostKeys no\n"
                  "    ForwardAgent no\n"
                  "    ForwardX11 no\n"
                  "    GatewayPorts no\n"
                  "    ControlPath none\n"
                  "    ClearAllForwardings no\n"
                  "    ExitOnForwardFailure no\n"
                  "    ServerAliveInterval 5\n",
                  h->address, field_text(description, "user"));
    print_path(f, "UserKnownHostsFile", path_in(h->dir, known_hosts_file, path));
    print_identity(f, h);
    (void)fputs("Match all\n    Include ~/.ssh/config /etc/ssh/ssh_config\n", f);
    if (fclose(f) != 0) {
        free(text);
        return NULL;
    }
    return text;
}

static enum err store_all(const struct jump_host *h, const json_t *description, struct explain *why)
{
    char *known;

    TRY(store(h, copy_file, json_dumps(description, JSON_INDENT(2)), why));
    TRY(store(h, JUMP_HOST_CONFIG, make_config(h, description), why));
    if (asprintf(&known, JUMP_HOST_ALIAS " %s\n", h->host_key) < 0) {
        known = NULL;
    }
    return store(h, known_hosts_file, known, why);
}

enum err jump_host_load(struct jump_host *h, bool refreshes, struct explain *why)
{
    char path[FILE_PATH_MAX];
    json_t *description = json_load_file(path_in(h->dir, copy_file, path), 0, NULL);
    enum err err = OK;

    if (refreshes || !parse(description, h)) {
        json_decref(description);
        description = NULL;
        err = ask_tofu(h, &description, why);
    }
    if (err == OK) {
        err = store_all(h, description, why);
    }
    json_decref(description);
    return err;
}
