// SPDX-License-Identifier: Apache-2.0
/* Commands about keys as such. */
#include "gateway/commands/handlers.h"

void cmd_del(struct call *c)
{
    each_key(c, AVO_DELETE, AVO_IF_PRESENT, EACH_COUNT);
}

void cmd_exists(struct call *c)
{
    each_key(c, AVO_GET, AVO_ALWAYS, EACH_COUNT);
}

void cmd_delifeq(struct call *c)
{
    struct avo_request *q = call_request(c, AVO_DELETE);

    q->when = AVO_IF_VALUE;
    q->expect = c->argv[c->argc - 1].p;
    q->expect_len = c->argv[c->argc - 1].n;
    call_ask(c, then_boolean);
}

void cmd_delex(struct call *c)
{
    if (c->argc == 2) {
        cmd_del(c);
    } else if (c->argc == 4 && word_is(c->argv[2], "ifeq")) {
        cmd_delifeq(c);
    } else {
        call_fail_syntax(c);
    }
}

static void then_type(struct call *c, const struct avo_result *result)
{
    reply_status(&c->reply, result->status == AVO_OK ? "string" : "none");
}

void cmd_type(struct call *c)
{
    (void)call_request(c, AVO_GET);
    call_ask(c, then_type);
}

/* The value comes along, so that the holder of a lock can tell that the version is its own. */
static void then_tag(struct call *c, const struct avo_result *result)
{
    struct buffer text = {.memory = &c->session->memory};

    if (result->status != AVO_OK) {
        reply_null_array(&c->reply);
        return;
    }
    buffer_format(&text, "%016llx%08x%08x", (unsigned long long)result->version.ts,
                  result->version.writer, result->version.rmwc);
    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, result_value(result));
    reply_bulk(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

void cmd_tag(struct call *c)
{
    (void)call_request(c, AVO_GET);
    call_ask(c, then_tag);
}
