// SPDX-License-Identifier: Apache-2.0
#include "admin/passphrase.h"

#include <openssl/evp.h>
#include <openssl/ui.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *noun_of(const struct passphrase *p)
{
    return p->is_pin ? "PIN" : "passphrase";
}

const char *passphrase_file(const struct passphrase *p)
{
    const char *file = p->file[0] != '\0' ? p->file : getenv(p->variable);

    return file == NULL || file[0] == '\0' ? NULL : file;
}

/* Errors leave the path out, in case somebody has put the secret itself into the variable. */
static enum err read_file(struct passphrase *p, struct explain *why)
{
    const int fd = open(passphrase_file(p), O_RDONLY | O_CLOEXEC);
    const char *source = p->file[0] != '\0' ? "pin-source" : p->variable;
    struct secret_line line;
    struct explain flaw;
    enum err err;

    if (fd < 0) {
        explain(why, "%s must name a file with the %s: %s", source, noun_of(p), strerror(errno));
        return ERR_IO;
    }
    err = secret_line_read(fd, false, PASSPHRASE_MAX, &line, &flaw);
    (void)close(fd);
    memcpy(p->text, line.text, sizeof(line.text));
    memcpy(p->undecoded, line.undecoded, sizeof(line.undecoded));
    OPENSSL_cleanse(&line, sizeof(line));
    if (err != OK) {
        explain(why, "the %s in the file of %s: %s", noun_of(p), source, flaw.text);
        return ERR_IO;
    }
    return OK;
}

/* Without a terminal OpenSSL would take standard input, which may hold a command's data. */
static enum err read_terminal(struct passphrase *p, bool is_new, struct explain *why)
{
    const int terminal = open("/dev/tty", O_RDWR | O_CLOEXEC);
    char prompt[96];

    if (terminal < 0) {
        explain(why, "it needs a %s, and there is no terminal; set %s to a file that has it",
                noun_of(p), p->variable);
        return ERR_IO;
    }
    (void)close(terminal);
    (void)snprintf(prompt, sizeof(prompt), "Enter the %s for %s: ", noun_of(p), p->key_name);
    if (EVP_read_pw_string(p->text, PASSPHRASE_MAX + 1, prompt, is_new) != 0) {
        explain(why, "the %s was not entered%s; try again", noun_of(p),
                is_new ? " twice in the same way" : "");
        return ERR_IO;
    }
    return OK;
}

enum err passphrase_read(struct passphrase *p, bool is_new, struct explain *why)
{
    TRY(passphrase_file(p) != NULL ? read_file(p, why) : read_terminal(p, is_new, why));
    if (p->text[0] == '\0' || strlen(p->text) > PASSPHRASE_MAX) {
        explain(why, "the %s must be a line of 1 to %d bytes", noun_of(p), PASSPHRASE_MAX);
        return ERR_IO;
    }
    return OK;
}

static int answer(UI *ui, UI_STRING *prompt)
{
    struct passphrase *p = UI_get0_user_data(ui);

    if (UI_get_string_type(prompt) != UIT_PROMPT) {
        return 1;
    }
    if (p == NULL || p->failure.text[0] != '\0') {
        return 0;
    }
    if (p->text[0] == '\0') {
        if (passphrase_read(p, false, &p->failure) != OK) {
            return 0;
        }
    } else if (!p->is_accepted) {
        return 0;
    }
    if (UI_set_result(ui, prompt, p->text) != 0) {
        explain(&p->failure, "the %s must have %d to %d bytes, and was not tried", noun_of(p),
                UI_get_result_minsize(prompt), UI_get_result_maxsize(prompt));
        return 0;
    }
    return 1;
}

UI_METHOD *passphrase_ui(void)
{
    static UI_METHOD *method;

    if (method == NULL) {
        method = UI_create_method("avocado");
        (void)UI_method_set_reader(method, answer);
    }
    return method;
}
