// SPDX-License-Identifier: Apache-2.0
/* The rows of the commands for lists. */
#include "gateway/commands/list/handlers.h"

enum { R = COMMAND_READ, RW = R | COMMAND_WRITE, WAITS = COMMAND_BLOCKING };

static const struct command list_rows[] = {
    {"blmove", 6, KEYS_TWO, RW | WAITS, CAT_LIST, cmd_blmove,
     "source target LEFT|RIGHT LEFT|RIGHT seconds", "LMOVE that waits for an element."},
    {"blmpop", -5, KEYS_COUNTED, RW | WAITS, CAT_LIST, cmd_blmpop,
     "seconds numkeys key... LEFT|RIGHT [COUNT n]", "LMPOP that waits for an element."},
    {"blpop", -3, KEYS_BUT_LAST, RW | WAITS, CAT_LIST, cmd_blpop, "key... seconds",
     "Takes the leftmost element of the first list that has one, or waits."},
    {"brpop", -3, KEYS_BUT_LAST, RW | WAITS, CAT_LIST, cmd_brpop, "key... seconds",
     "Takes the rightmost element of the first list that has one, or waits."},
    {"brpoplpush", 4, KEYS_TWO, RW | WAITS, CAT_LIST, cmd_brpoplpush, "source target seconds",
     "BLMOVE from the right to the left."},
    {"lindex", 3, KEYS_FIRST, R, CAT_LIST, cmd_lindex, "key index", "Returns an element."},
    {"linsert", 5, KEYS_FIRST, RW, CAT_LIST, cmd_linsert, "key BEFORE|AFTER pivot element",
     "Inserts an element beside another."},
    {"llen", 2, KEYS_FIRST, R, CAT_LIST | CAT_FAST, cmd_llen, "key", "Counts the elements."},
    {"lmove", 5, KEYS_TWO, RW, CAT_LIST, cmd_lmove, "source target LEFT|RIGHT LEFT|RIGHT",
     "Moves an element from one end to another."},
    {"lmpop", -4, KEYS_COUNTED_FIRST, RW, CAT_LIST, cmd_lmpop,
     "numkeys key... LEFT|RIGHT [COUNT n]", "Takes elements from the first list that has any."},
    {"lpop", -2, KEYS_FIRST, RW, CAT_LIST | CAT_FAST, cmd_lpop, "key [count]",
     "Takes elements from the left."},
    {"lpos", -3, KEYS_FIRST, R, CAT_LIST, cmd_lpos, "key element [RANK n] [COUNT n] [MAXLEN n]",
     "Returns the indexes of an element."},
    {"lpush", -3, KEYS_FIRST, RW, CAT_LIST | CAT_FAST, cmd_lpush, "key element...",
     "Adds elements at the left."},
    {"lpushx", -3, KEYS_FIRST, RW, CAT_LIST | CAT_FAST, cmd_lpushx, "key element...",
     "LPUSH, if the list exists."},
    {"lrange", 4, KEYS_FIRST, R, CAT_LIST, cmd_lrange, "key start stop",
     "Returns a range of elements."},
    {"lrem", 4, KEYS_FIRST, RW, CAT_LIST, cmd_lrem, "key count element",
     "Removes elements by value."},
    {"lset", 4, KEYS_FIRST, RW, CAT_LIST, cmd_lset, "key index element", "Replaces an element."},
    {"ltrim", 4, KEYS_FIRST, RW, CAT_LIST, cmd_ltrim, "key start stop",
     "Keeps only a range of elements."},
    {"rpop", -2, KEYS_FIRST, RW, CAT_LIST | CAT_FAST, cmd_rpop, "key [count]",
     "Takes elements from the right."},
    {"rpoplpush", 3, KEYS_TWO, RW, CAT_LIST, cmd_rpoplpush, "source target",
     "LMOVE from the right to the left."},
    {"rpush", -3, KEYS_FIRST, RW, CAT_LIST | CAT_FAST, cmd_rpush, "key element...",
     "Adds elements at the right."},
    {"rpushx", -3, KEYS_FIRST, RW, CAT_LIST | CAT_FAST, cmd_rpushx, "key element...",
     "RPUSH, if the list exists."},
};

const struct family lists_family = {"list", FAMILY_COMMANDS(list_rows)};
