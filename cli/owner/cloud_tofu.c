// SPDX-License-Identifier: Apache-2.0
/* The root configuration that calls a module of packaging/terraform. It belongs to the user, so
 * later commands change only the lines that end with a marker. */
#include "cli/owner/cloud.h"

#include "admin/yaml_edit.h"
#include "cli/cloud/jump_host.h"
#include "cli/cloud/tofu.h"
#include "os/json_field.h"
#include "os/replace.h"

#include <errno.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static const char marker[] = "# set by avocado owner";

bool cloud_has_module(const char *cloud)
{
    return strcmp(cloud, "aws") != 0;
}

/* ---- the release ---- */

static enum err find_file(const char *prefix, const char *suffix, char to[static OWNER_PATH_MAX],
                          struct explain *why)
{
    if (snprintf(to, OWNER_PATH_MAX, "%s%s", prefix, suffix) >= PATH_MAX || access(to, R_OK) != 0) {
        explain(why, "cannot read %s; put that file of the release beside its list", to);
        return ERR_USAGE;
    }
    return OK;
}

enum err cloud_release_find(const char *list, const struct cloud_platform *p,
                            struct cloud_release *ret, struct explain *why)
{
    static const char suffix[] = "-guest.txt";
    char prefix[PATH_MAX];
    size_t n = realpath(list, prefix) == NULL ? 0 : strlen(prefix);

    if (n < strlen(suffix) || strcmp(prefix + n - strlen(suffix), suffix) != 0) {
        explain(why,
                "%s must keep its name avocado-VERSION-guest.txt, by which the release's other "
                "files are found",
                list);
        return ERR_USAGE;
    }
    prefix[n - strlen(suffix)] = '\0';
    if (!cloud_has_module(p->cloud)) {
        return find_file(prefix, "-guest-aws.raw", ret->image, why);
    }
    TRY(find_file(prefix, "-terraform.tar.gz", ret->module, why));
    n = strlen(ret->module);
    (void)snprintf(ret->module + n, sizeof(ret->module) - n, "//%s", p->cloud);
    if (strcmp(p->cloud, "azure") == 0) {
        return find_file(prefix, "-guest-azure.vhd", ret->image, why);
    }
    TRY(find_file(prefix, "-guest-secure-boot.der", ret->certificate, why));
    return find_file(prefix, "-guest-google.tar.gz", ret->image, why);
}

/* ---- main.tf ---- */

/* In HCL, ${ and %{ begin templates unless their first character is doubled. */
static void print_string(FILE *f, const char *text, size_t n)
{
    (void)fputc('"', f);
    for (const char *at = text; at < text + n; at++) {
        if ((unsigned char)*at < ' ' || *at == '"' || *at == '\\') {
            (void)fprintf(f, "\\u%04x", (unsigned)*at);
        } else if ((*at == '$' || *at == '%') && at[1] == '{') {
            (void)fprintf(f, "%c%c", *at, *at);
        } else {
            (void)fputc(*at, f);
        }
    }
    (void)fputc('"', f);
}

struct argument {
    const char *name, *value; /* It is left out if the value is NULL or empty. */
    bool is_list, is_marked;
};

static bool is_set(const struct argument *a)
{
    return a->value != NULL && a->value[0] != '\0';
}

static void print_argument(FILE *f, const struct argument *a)
{
    if (!is_set(a)) {
        return;
    }
    (void)fprintf(f, "  %-21s = %s", a->name, a->is_list ? "[" : "");
    for (const char *at = a->value; *at != '\0'; at += *at == ',') {
        const size_t n = strcspn(at, a->is_list ? "," : "");

        (void)fputs(at == a->value ? "" : ", ", f);
        print_string(f, at, n);
        at += n;
    }
    (void)fputs(a->is_list ? "]" : "", f);
    if (a->is_marked) {
        (void)fprintf(f, " %s", marker);
    }
    (void)fputc('\n', f);
}

enum { MARKED_N = 4 };

static void list_marked(const struct cloud_release *release, const char *owner,
                        struct argument to[static MARKED_N])
{
    static const struct cloud_release unchanged;
    const struct cloud_release *r = release == NULL ? &unchanged : release;

    to[0] = (struct argument){"source", r->module, .is_marked = true};
    to[1] = (struct argument){"owner", owner, .is_marked = true};
    to[2] = (struct argument){"image_file", r->image, .is_marked = true};
    to[3] = (struct argument){"secure_boot_certificate_file", r->certificate, .is_marked = true};
}

/* The peer may be in another subscription, and only the root can give it a provider of its own. */
static void print_azure_peering(FILE *f, const char *network)
{
    static const char *const arguments[] = {"name", "resource_group_name", "virtual_network_name",
                                            "remote_virtual_network_id", "allow_gateway_transit"};
    const char *subscription = network + strlen(CLOUD_AZURE_ID);

    (void)fputs("\nprovider \"azurerm\" {\n"
                "  alias                           = \"peer\"\n"
                "  resource_provider_registrations = \"none\"\n"
                "  subscription_id                 = ",
                f);
    print_string(f, subscription, strcspn(subscription, "/"));
    (void)fputs("\n  features {}\n}\n\n"
                "resource \"azurerm_virtual_network_peering\" \"from_peer\" {\n"
                "  provider                  = azurerm.peer\n",
                f);
    for (size_t i = 0; i < countof(arguments); i++) {
        (void)fprintf(f, "  %-25s = module.avocado.peering_from_peer.%s\n", arguments[i],
                      arguments[i]);
    }
    (void)fputs("}\n", f);
}

static void print_access(FILE *f, const struct cloud_init *o, bool is_azure)
{
    print_argument(f, &(struct argument){.name = JUMP_HOST_VARIABLE, .value = o->ssh_key});
    print_argument(f, &(struct argument){"jump_host_cidrs", o->jump_host_from, .is_list = true});
    print_argument(f, &(struct argument){.name = "peer_network_id", .value = o->peer_network});
    if (o->has_peer_vpn) {
        (void)fprintf(f, "  %-21s = true\n", "peer_vpn");
    }
    if (is_azure && o->peer_network != NULL) {
        (void)fprintf(f, "  %-21s = { id = azurerm_virtual_network_peering.from_peer.id }\n",
                      "peering_from_peer");
    }
}

static void print_configuration(FILE *f, const struct cloud_init *o, const char *owner)
{
    const bool is_azure = strcmp(o->name, "azure") == 0;
    const struct argument fixed[] = {
        {.name = "tee", .value = is_azure ? o->tee : NULL},
        {.name = "region", .value = o->region},
        {.name = "zones", .value = o->zones, .is_list = true},
        {.name = "addresses", .value = o->addresses, .is_list = true},
        {.name = "load_balancer_address", .value = o->balancer},
        {.name = "subnet_id", .value = o->subnet},
        {.name = "backup_bucket", .value = o->bucket},
    };
    struct argument marked[MARKED_N];

    (void)fputs("# The VMs of an Avocado cluster. Nothing in this folder is a secret of it.\n\n",
                f);
    (void)fputs(is_azure ? "provider \"azurerm\" {\n  features {\n    storage {\n"
                           "      data_plane_available = false\n    }\n  }\n"
                         : "provider \"google\" {\n",
                f);
    print_argument(f, &(struct argument){.name = "project", .value = o->project});
    (void)fputs("}\n\nmodule \"avocado\" {\n", f);
    list_marked(&o->release, owner, marked);
    for (size_t i = 0; i < MARKED_N; i++) {
        print_argument(f, &marked[i]);
    }
    (void)fputs("\n  # The cluster's policy and disks depend on these, so do not change them.\n",
                f);
    for (size_t i = 0; i < countof(fixed); i++) {
        print_argument(f, &fixed[i]);
    }
    (void)fputs(
        "\n  # You can change these, and add the module's other variables. Running VMs get\n"
        "  # another type or other settings only through 'avocado owner replace'.\n",
        f);
    print_argument(f, &(struct argument){.name = "machine_type", .value = o->machine_type});
    print_access(f, o, is_azure);
    (void)fprintf(f, "  %-21s = %" PRIu64 "\n}\n\n", "disk_gb", o->disk_gb);
    (void)fputs("output \"avocado\" {\n  value = module.avocado\n}\n", f);
    if (is_azure && o->peer_network != NULL) {
        print_azure_peering(f, o->peer_network);
    }
}

struct buffer {
    FILE *f;
    char *text;
    size_t n;
};

static enum err buffer_open(struct buffer *b, struct explain *why)
{
    b->f = open_memstream(&b->text, &b->n);
    explain(why, "out of memory");
    return b->f == NULL ? ERR_IO : OK;
}

/* Frees the buffer. If `err` is OK, its text becomes main.tf first. */
static enum err buffer_finish(struct buffer *b, enum err err, const char *dir, struct explain *why)
{
    const bool is_complete = fclose(b->f) == 0;
    char path[OWNER_PATH_MAX];

    (void)owner_home_path(dir, "main.tf", path);
    if (err == OK && !(is_complete && (mkdir(dir, 0755) == 0 || errno == EEXIST) &&
                       replace_file(AT_FDCWD, path, 0644, b->text, b->n))) {
        explain(why, "cannot write %s: %s", path, strerror(errno));
        err = ERR_IO;
    }
    free(b->text);
    return err;
}

enum err cloud_tofu_write(const struct cloud_init *o, const char *owner, struct explain *why)
{
    struct buffer b = {0};

    TRY(buffer_open(&b, why));
    print_configuration(b.f, o, owner);
    return buffer_finish(&b, OK, o->tofu_dir, why);
}

static bool is_marked_line(const char *line, const struct argument *a)
{
    line += strspn(line, " \t");
    return is_set(a) && strcspn(line, " \t=") == strlen(a->name) &&
           strncmp(line, a->name, strlen(a->name)) == 0 &&
           memmem(line, strcspn(line, "\r\n"), marker, strlen(marker)) != NULL;
}

static enum err print_updated(FILE *f, const char *line, const struct argument *marked,
                              struct explain *why)
{
    unsigned found[MARKED_N] = {0};

    for (; *line != '\0'; line = yaml_next_line(line)) {
        size_t i = 0;

        while (i < MARKED_N && !is_marked_line(line, &marked[i])) {
            i++;
        }
        if (i < MARKED_N) {
            print_argument(f, &marked[i]);
            found[i]++;
        } else {
            (void)fwrite(line, 1, (size_t)(yaml_next_line(line) - line), f);
        }
    }
    for (size_t i = 0; i < MARKED_N; i++) {
        if (is_set(&marked[i]) && found[i] != 1) {
            explain(why, "main.tf needs exactly one line '%s = \"...\" %s'; restore it",
                    marked[i].name, marker);
            return ERR_USAGE;
        }
    }
    return OK;
}

enum err cloud_tofu_update(const char *dir, const struct cloud_release *release, const char *owner,
                           struct explain *why)
{
    char path[OWNER_PATH_MAX], *present = NULL;
    struct argument marked[MARKED_N];
    struct buffer b = {0};
    struct explain cause;
    enum err err;

    TRY(buffer_open(&b, why));
    list_marked(release, owner, marked);
    err = owner_read_text(owner_home_path(dir, "main.tf", path), &present, &cause);
    if (err == OK) {
        err = print_updated(b.f, present, marked, why);
    } else {
        explain(why, "%s; if the configuration has moved, give --tofu-dir", cause.text);
    }
    free(present);
    return buffer_finish(&b, err, dir, why);
}

/* ---- zones ---- */

/* Returns NULL unless `at` begins with a list of three plain strings. */
static json_t *parse_zones(const char *at)
{
    static const char space[] = " \t\r\n,";
    json_t *zones;

    if (at == NULL || *at++ != '[') {
        return NULL;
    }
    zones = json_array();
    for (at += strspn(at, space); *at == '"'; at += strspn(at, space)) {
        const size_t n = strspn(at + 1, "abcdefghijklmnopqrstuvwxyz0123456789-");

        if (n == 0 || at[n + 1] != '"') {
            break;
        }
        (void)json_array_append_new(zones, json_stringn(at + 1, n));
        at += n + 2;
    }
    if (*at != ']' || json_array_size(zones) != CLOUD_VMS) {
        json_decref(zones);
        return NULL;
    }
    return zones;
}

enum err cloud_tofu_adopt_zones(struct owner_home *g, struct explain *why)
{
    char path[OWNER_PATH_MAX], *text;
    json_t *zones;
    bool is_written;

    if (access(owner_home_path(g->dir, "ca.crt", path), F_OK) == 0) {
        return OK;
    }
    text = tofu_read_main(field_text(json_object_get(g->settings, "cloud"), "tofu_dir"));
    zones = text == NULL ? NULL : parse_zones(tofu_find_argument(text, "zones"));
    free(text);
    if (zones == NULL || json_equal(zones, json_object_get(g->settings, "zones"))) {
        json_decref(zones);
        return OK;
    }
    (void)json_object_set_new(g->settings, "zones", zones);
    (void)owner_home_path(g->dir, "machine.json", path);
    text = json_dumps(g->settings, JSON_INDENT(2));
    is_written = text != NULL && replace_file(AT_FDCWD, path, 0644, text, strlen(text));
    if (!is_written) {
        explain(why, "cannot store the zones of main.tf in %s: %s", path, strerror(errno));
    }
    free(text);
    return is_written ? OK : ERR_IO;
}
