// SPDX-License-Identifier: Apache-2.0
/* Evidence from an agent, for roles that share a guest and may not use its TEE (EVD-10). */
#include "trusted/evidence/evidence_internal.h"

#include "common/check.h"
#include "os/address.h"
#include "os/json_field.h"
#include "trusted/config/file.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum { ANSWER_MAX = 1 << 20, ANSWER_S = 120, ROLE_MAX = 16 };

/* The hashed text cannot be a public key, because DER begins with another byte. */
struct evidence_binding evidence_bind_role(const struct evidence_binding *b, const char *role)
{
    static const char label[] = "avocado role";
    uint8_t text[sizeof(label) + EVIDENCE_KEY_HASH_LEN + ROLE_MAX];
    const size_t role_at = sizeof(label) + EVIDENCE_KEY_HASH_LEN, role_n = strlen(role);
    struct evidence_binding bound = *b;

    CHECK(role_n < ROLE_MAX);
    memcpy(text, label, sizeof(label));
    memcpy(text + sizeof(label), b->key_hash, EVIDENCE_KEY_HASH_LEN);
    memcpy(text + role_at, role, role_n + 1);
    evidence_key_hash((struct bytes){text, role_at + role_n}, bound.key_hash);
    return bound;
}

/* Returns NULL if the agent gives no complete answer. errno then says why. */
static json_t *ask_agent(int fd, const struct address *agent, struct bytes report_data)
{
    const struct timeval limit = {.tv_sec = ANSWER_S};
    uint8_t *text = malloc(ANSWER_MAX);
    json_t *answer = NULL;
    size_t n = 0;

    if (text != NULL && setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) == 0 &&
        connect(fd, &agent->any, agent->len) == 0 &&
        send(fd, report_data.p, report_data.n, MSG_NOSIGNAL) == (ssize_t)report_data.n &&
        file_read_into(fd, (struct mbytes){text, ANSWER_MAX}, &n) == OK) {
        answer = json_loadb((const char *)text, n, JSON_REJECT_DUPLICATES, NULL);
        errno = EBADMSG;
    }
    free(text);
    return answer;
}

enum err evidence_agent(const struct evidence_source *s, struct bytes report_data,
                        struct evidence *ret, struct explain *why)
{
    enum err err = ERR_UNAVAILABLE;
    struct address agent;
    json_t *answer;
    int fd;

    if (!address_of_path(s->path, &agent)) {
        explain(why, "%s is too long for the path of a socket", s->path);
        return ERR_IO;
    }
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    answer = fd < 0 ? NULL : ask_agent(fd, &agent, report_data);
    if (answer == NULL) {
        explain(why, "the agent at %s gives no evidence: %s; does 'avocado attest serve' run?",
                s->path, strerror(errno));
    } else if (json_object_get(answer, "error") != NULL) {
        explain(why, "%s", field_text(answer, "error"));
        err = field_flag(answer, "retry") ? ERR_UNAVAILABLE : ERR_IO;
    } else {
        err = evidence_from_json(answer, ret, why);
    }
    json_decref(answer);
    if (fd >= 0) {
        (void)close(fd);
    }
    return err;
}
