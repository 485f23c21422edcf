// SPDX-License-Identifier: Apache-2.0
/* Explains why a VM does not answer, and tells the command that shows its console. */
#include "cli/owner/vms.h"

#include "os/json_field.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>

enum { VALUE_SIZE = 64, PROMPT_MS = 2000 };

/* Reads a line `KEY = "VALUE"` of main.tf. Otherwise `to` stays as it is. The value goes into a
 * command for a shell, so it may have only the characters of the clouds' names. */
static void read_argument(const struct owner_home *g, const char *key, char to[static VALUE_SIZE])
{
    const char *dir = field_text(json_object_get(g->settings, "cloud"), "tofu_dir");
    char path[OWNER_PATH_MAX], found[VALUE_SIZE], value[VALUE_SIZE], *text = NULL;

    if (dir[0] != '\0' && owner_read_text(owner_home_path(dir, "main.tf", path), &text,
                                          &(struct explain){{0}}) == OK) {
        for (char *rest = text, *line; (line = strsep(&rest, "\n")) != NULL;) {
            char quote = 0;

            if (sscanf(line, " %63[a-z_] = \"%63[a-z0-9.:-]%c", found, value, &quote) == 3 &&
                quote == '"' && strcmp(found, key) == 0) {
                memcpy(to, value, VALUE_SIZE);
                break;
            }
        }
    }
    free(text);
}

static void format_console_command(const struct vms *v, uint32_t i, struct explain *to)
{
    const struct owner_home *g = v->home;
    const char *zone = json_string_value(json_array_get(json_object_get(g->settings, "zones"), i));
    char name[VALUE_SIZE] = "avocado", project[VALUE_SIZE] = "", host[HTTPS_HOST_MAX + 1];

    read_argument(g, "name", name);
    if (strcmp(g->cloud->cloud, "azure") == 0) {
        explain(to, "az vm boot-diagnostics get-boot-log -g %s -n %s-%u", name, name, i + 1);
    } else if (strcmp(g->cloud->cloud, "google") == 0) {
        read_argument(g, "project", project);
        explain(to, "gcloud compute instances get-serial-port-output %s-%u%s%s%s%s", name, i + 1,
                zone == NULL ? "" : " --zone ", zone == NULL ? "" : zone,
                project[0] == '\0' ? "" : " --project ", project);
    } else {
        explain(to,
                "aws ec2 get-console-output --latest --instance-id $(aws ec2 describe-instances "
                "--filters Name=private-ip-address,Values=%s --output text --query "
                "\"Reservations[].Instances[].InstanceId\")",
                vms_host(v, i, host));
    }
}

/* The connection's error reaches us only as text. A tunnel accepts every connection, and closes it
 * when its own attempt fails, so there only the delay tells a refusal from a missing route. */
static int connection_error(const struct explain *cause, uint64_t elapsed_ms)
{
    static const int errors[] = {ECONNREFUSED, ETIMEDOUT, EHOSTUNREACH, ENETUNREACH};

    for (size_t i = 0; i < countof(errors); i++) {
        if (strstr(cause->text, strerror(errors[i])) != NULL) {
            return errors[i];
        }
    }
    if (strstr(cause->text, "ends the TLS handshake") != NULL) {
        return elapsed_ms < PROMPT_MS ? ECONNREFUSED : ETIMEDOUT;
    }
    return 0;
}

void vms_explain_silence(struct vms *v, uint32_t i, const struct explain *cause,
                         uint64_t elapsed_ms)
{
    const int error = connection_error(cause, elapsed_ms);
    struct vm *vm = &v->at[i];
    struct explain finding, console;

    explain(&vm->why, "VM %u: %s", i + 1, cause->text);
    if (v->home->cloud == NULL || vm->err != ERR_UNAVAILABLE) {
        return;
    }
    /* A VM that has sent an answer is reachable, whatever errors that answer mentions. */
    if (error == 0 || v->home->proof->refusal != NULL) {
        finding = vm->why;
    } else if (error == ECONNREFUSED) {
        explain(&finding,
                "VM %u at %s refuses the connection, so the route works, but the VM has not "
                "finished booting",
                i + 1, vms_address(v, i));
    } else {
        vm->is_unreachable = true;
        explain(&finding,
                "VM %u at %s cannot be reached (%s), so there is no route to it, a firewall drops "
                "the packets, or it is off",
                i + 1, vms_address(v, i), strerror(error));
    }
    format_console_command(v, i, &console);
    explain(&vm->why, "%s. '%s' shows its console", finding.text, console.text);
}
