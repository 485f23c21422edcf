// SPDX-License-Identifier: Apache-2.0
/* avocado-resolver: resolves abandoned transactions for the CAS that has started it. */
#include "daemons/resolver/resolver.h"
#include "os/enclave.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/options.h"
#include "trusted/port/port.h"

#include <openssl/ssl.h>

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { EXIT_USAGE = 2 };

static const char usage[] =
    "Usage: avocado-resolver\n"
    "\n"
    "Completes or rolls back the transactions of clients that have died. avocado-cas starts it\n"
    "when it is needed; keep both programs in one folder.\n";

int main(int argc, char **argv)
{
    const struct option_spec specs[] = {{0}};
    const struct program program = {usage, "Exit: 0 done, 2 usage.\n", specs,
                                    RESOLVER_PROGRAM " " AVOCADO_VERSION, .usage_code = EXIT_USAGE};
    const int code = options_of_program(&program, argc, argv);

    if (code != OPTIONS_RUN) {
        return code;
    }
    if (getsockopt(STDIN_FILENO, SOL_SOCKET, SO_TYPE, &(int){0}, &(socklen_t){sizeof(int)}) != 0) {
        return node_log_exit(
            EXIT_USAGE,
            "avocado-cas starts this program when it is needed; do not run it yourself");
    }
    log_queue_start();
    (void)signal(SIGPIPE, SIG_IGN);
    port_harden();
    (void)port_memory_lock_all();
    (void)OPENSSL_init_ssl(OPENSSL_INIT_LOAD_CONFIG, NULL);
    /* This process has the CAS's Unix user, and must not open its seal key or its state. */
    if (!enclave_runs_us() && !port_sandbox_client()) {
        node_log("warning", "the transaction resolver runs without a seccomp filter: %s",
                 strerror(errno));
    }
    resolver_serve();
    log_queue_flush();
    _exit(0); /* Exit handlers may need calls that the filter denies. */
}
