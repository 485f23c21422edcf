// SPDX-License-Identifier: Apache-2.0
/* The rows of the commands for streams. */
#include "gateway/commands/stream/handlers.h"

enum { R = COMMAND_READ, RW = R | COMMAND_WRITE, WAITS = COMMAND_BLOCKING };

static const struct command stream_rows[] = {
    {"xack", -4, KEYS_FIRST, RW, CAT_STREAM | CAT_FAST, cmd_xack, "key group id...",
     "Acknowledges pending entries."},
    {"xackdel", -6, KEYS_FIRST, RW, CAT_STREAM | CAT_FAST, cmd_xackdel,
     "key group [KEEPREF|DELREF|ACKED] IDS count id...",
     "Acknowledges pending entries, and removes them."},
    {"xadd", -5, KEYS_FIRST, RW, CAT_STREAM | CAT_FAST, cmd_xadd,
     "key [NOMKSTREAM] [KEEPREF|DELREF|ACKED] [MAXLEN|MINID [=|~] threshold [LIMIT n]] *|id field "
     "value...",
     "Appends an entry."},
    {"xautoclaim", -6, KEYS_FIRST, RW, CAT_STREAM | CAT_FAST, cmd_xautoclaim,
     "key group consumer idle-ms start [COUNT n] [JUSTID]",
     "Takes over the pending entries that have been idle for so long."},
    {"xclaim", -6, KEYS_FIRST, RW, CAT_STREAM | CAT_FAST, cmd_xclaim,
     "key group consumer idle-ms id... [IDLE ms] [TIME unix-ms] [RETRYCOUNT n] [FORCE] [JUSTID] "
     "[LASTID id]",
     "Takes over pending entries."},
    {"xdel", -3, KEYS_FIRST, RW, CAT_STREAM | CAT_FAST, cmd_xdel, "key id...", "Removes entries."},
    {"xdelex", -5, KEYS_FIRST, RW, CAT_STREAM | CAT_FAST, cmd_xdelex,
     "key [KEEPREF|DELREF|ACKED] IDS count id...",
     "Removes entries, with or without their references in groups."},
    {"xgroup", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_STREAM, NULL, "",
     "Commands about consumer groups."},
    {"xgroup|create", -5, KEYS_SECOND, RW, CAT_STREAM, cmd_xgroup_create,
     "key group id|$ [MKSTREAM] [ENTRIESREAD n]", "Creates a group."},
    {"xgroup|createconsumer", 5, KEYS_SECOND, RW, CAT_STREAM, cmd_xgroup_createconsumer,
     "key group consumer", "Creates a consumer."},
    {"xgroup|delconsumer", 5, KEYS_SECOND, RW, CAT_STREAM, cmd_xgroup_delconsumer,
     "key group consumer", "Removes a consumer with its pending entries."},
    {"xgroup|destroy", 4, KEYS_SECOND, RW, CAT_STREAM, cmd_xgroup_destroy, "key group",
     "Removes a group."},
    {"xgroup|help", 2, KEYS_NONE, 0, CAT_STREAM, cmd_help, "", "Lists the subcommands."},
    {"xgroup|setid", -5, KEYS_SECOND, RW, CAT_STREAM, cmd_xgroup_setid,
     "key group id|$ [ENTRIESREAD n]", "Sets the last id that a group has delivered."},
    {"xinfo", -2, KEYS_NONE, COMMAND_CONTAINER, CAT_STREAM, NULL, "",
     "Commands that describe streams."},
    {"xinfo|consumers", 4, KEYS_SECOND, R, CAT_STREAM, cmd_xinfo_consumers, "key group",
     "Describes the consumers of a group."},
    {"xinfo|groups", 3, KEYS_SECOND, R, CAT_STREAM, cmd_xinfo_groups, "key",
     "Describes the groups."},
    {"xinfo|help", 2, KEYS_NONE, 0, CAT_STREAM, cmd_help, "", "Lists the subcommands."},
    {"xinfo|stream", -3, KEYS_SECOND, R, CAT_STREAM, cmd_xinfo_stream, "key [FULL [COUNT n]]",
     "Describes a stream."},
    {"xlen", 2, KEYS_FIRST, R, CAT_STREAM | CAT_FAST, cmd_xlen, "key", "Counts the entries."},
    {"xpending", -3, KEYS_FIRST, R, CAT_STREAM, cmd_xpending,
     "key group [[IDLE ms] start end count [consumer]]",
     "Lists the entries that were delivered and not acknowledged."},
    {"xrange", -4, KEYS_FIRST, R, CAT_STREAM, cmd_xrange, "key start end [COUNT n]",
     "Returns a range of entries."},
    {"xread", -4, KEYS_STREAMS, R | WAITS, CAT_STREAM, cmd_xread,
     "[COUNT n] [BLOCK ms] STREAMS key... id...",
     "Returns the entries behind an id, or waits for some."},
    {"xreadgroup", -7, KEYS_STREAMS, RW | WAITS, CAT_STREAM, cmd_xreadgroup,
     "GROUP group consumer [COUNT n] [BLOCK ms] [NOACK] STREAMS key... id...",
     "Delivers entries to one consumer of a group, or waits for some."},
    {"xrevrange", -4, KEYS_FIRST, R, CAT_STREAM, cmd_xrevrange, "key end start [COUNT n]",
     "Returns a range of entries, the newest first."},
    {"xsetid", -3, KEYS_FIRST, RW, CAT_STREAM | CAT_FAST, cmd_xsetid,
     "key id [ENTRIESADDED n] [MAXDELETEDID id]", "Sets the last id."},
    {"xtrim", -4, KEYS_FIRST, RW, CAT_STREAM, cmd_xtrim,
     "key MAXLEN|MINID [=|~] threshold [LIMIT n] [KEEPREF|DELREF|ACKED]",
     "Removes the oldest entries."},
};

/* The ids $ and + stand for what the stream held at the first attempt. Only its waiter knows. */
static bool has_relative_ids(const struct call *c)
{
    for (size_t i = 1; c->command->run == cmd_xread && i < c->argc; i++) {
        if (word_is(c->argv[i], "$") || word_is(c->argv[i], "+")) {
            return true;
        }
    }
    return false;
}

const struct family streams_family = {"stream", FAMILY_COMMANDS(stream_rows),
                                      .stays_local = has_relative_ids};
