// SPDX-License-Identifier: Apache-2.0
/* avocado kubernetes: the commands that the pods of the Helm chart run. */
#include "admin/kubernetes/controller.h"
#include "admin/kubernetes/pod.h"
#include "cli/commands.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/slurp.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

enum { KEYS_PAUSE_S = 5, RETRY_S = 1 };

/* Process 1 gets only the signals that it handles. Every step may be interrupted. */
static void on_stop(int number)
{
    (void)number;
    /* NOLINTNEXTLINE(bugprone-signal-handler,cert-sig30-c): it calls only getpid and poll */
    log_queue_flush();
    _exit(CLI_OK);
}

static int show_status(const struct cli *cli)
{
    struct explain line;

    if (slurp_into(AT_FDCWD, CONTROLLER_STATUS_FILE, line.text, sizeof(line.text)) <= 0) {
        explain(&line, "no controller has left a status in this folder yet");
    }
    if (strncmp(line.text, "ready:", strlen("ready:")) != 0) {
        return cli_fail(cli, CLI_UNAVAILABLE, "NOT_READY", "%s", line.text);
    }
    cli_print("%s\n", cli->json ? "{\"status\":\"OK\"}" : line.text);
    return CLI_OK;
}

/* Returns only if it cannot start. */
static enum err control(struct cli *cli, const struct pod *p, const char *settings,
                        struct explain *why)
{
    struct controller c = {.kube = p->kube,
                           .name = p->installation,
                           .pod = p->name,
                           .upgrade = {.roll = {.cli = cli, .folder = {.fd = -1}}}};
    char folder[PATH_MAX] = "";

    c.settings = json_loads(settings, JSON_REJECT_DUPLICATES, NULL);
    if (c.settings == NULL) {
        explain(why, "--settings is not the JSON that the chart writes");
        return ERR_USAGE;
    }
    c.in_enclaves = field_flag(c.settings, "in_enclaves");
    (void)release_own_folder(folder);
    if (release_inspect(folder, false, &c.upgrade.roll.target, why) != OK ||
        (c.in_enclaves && enclaves_inspect_image(&c, why) != OK)) {
        c.defect = *why;
    }
    for (;;) {
        (void)sleep(controller_pass(&c));
    }
}

static void repeat_until_done(const struct pod *p,
                              enum err (*step)(const struct pod *p, struct explain *why))
{
    struct explain why = {{0}}, logged = {{0}};

    while (step(p, &why) != OK) {
        if (strcmp(why.text, logged.text) != 0) {
            node_log("warning", "%s", why.text);
            logged = why;
        }
        kube_release(p->kube);
        (void)sleep(RETRY_S);
    }
    kube_release(p->kube);
}

static _Noreturn void repeat_forever(const struct pod *p,
                                     enum err (*step)(const struct pod *p, struct explain *why))
{
    for (;;) {
        repeat_until_done(p, step);
        (void)sleep(KEYS_PAUSE_S);
    }
}

static enum err explain_usage(struct explain *why)
{
    explain(why, "the pods of the Helm chart run 'status', or 'control', 'keys', "
                 "'operator-key', 'invite' and 'leave' with --name and $POD; see "
                 "docs/operate/kubernetes.md");
    return ERR_USAGE;
}

static enum err run(struct cli *cli, const char *action, struct pod *p, const char *settings,
                    struct explain *why)
{
    enum err err = OK;

    if (p->installation == NULL || p->name == NULL) {
        return explain_usage(why);
    }
    TRY(kube_open(&p->kube, why));
    log_queue_start_with_stdout();
    (void)signal(SIGTERM, on_stop);
    (void)signal(SIGINT, on_stop);
    (void)signal(SIGPIPE, SIG_IGN);
    if (strcmp(action, "control") == 0) {
        err = control(cli, p, settings, why);
    } else if (strcmp(action, "keys") == 0) {
        repeat_forever(p, pod_share_keys);
    } else if (strcmp(action, "operator-key") == 0) {
        repeat_forever(p, pod_share_operator_key);
    } else if (strcmp(action, "invite") == 0) {
        repeat_until_done(p, pod_fetch_invite);
    } else if (strcmp(action, "leave") == 0) {
        pod_leave(p);
    } else {
        err = explain_usage(why);
    }
    kube_close(p->kube);
    return err;
}

int cmd_kubernetes(struct cli *c, int argc, char **argv)
{
    struct pod p = {.name = getenv("POD"), .dir = cli_default_dir};
    const char *settings = "";
    const struct option_spec specs[] = {
        TEXT_OPTION("name", "NAME", &p.installation, "of the nodes' StatefulSet"),
        TEXT_OPTION("settings", "JSON", &settings,
                    "for 'control': what the chart's values ask for"),
        TEXT_OPTION("dir", "D", &p.dir, "this pod's folder of 'init' or 'join'"),
        {0},
    };
    struct explain why = {{0}};
    int rest, code;
    enum err err;

    if (!cli_parse(c, &(struct cli_line){"kubernetes", specs, 1, 1}, argc, argv, &rest, &code)) {
        return code;
    }
    if (strcmp(argv[rest], "status") == 0) {
        return show_status(c);
    }
    err = run(c, argv[rest], &p, settings, &why);
    return err == OK ? CLI_OK : cli_fail_err(c, err, why.text);
}
