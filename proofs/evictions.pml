// SPDX-License-Identifier: Apache-2.0
/*
 * Eviction, MEM-19, of members that still run. Three nodes vote and two stand by; the register
 * evicts node 2 and then node 1 whenever its rule permits, for silence proves nothing. It counts
 * them as having left (MEM-4), but they go on answering. Configurations reach a node at any time or
 * never, and one write collects its acknowledgements one by one, in any epoch.
 *
 * To hold: eviction never loses the majority, and once the write is complete no majority of any
 * configuration can be without it, unless a member of that majority has left the configuration.
 */
#define BIT(i) (1 << (i))
#define COUNT(s) (((s) & 1) + ((s) >> 1 & 1) + ((s) >> 2 & 1) + ((s) >> 3 & 1) + ((s) >> 4 & 1))
#define MAJORITY(s, e) (2 * COUNT((s) & voters[e]) > COUNT(voters[e]))
#define NODES(op, e) ((at[0] op e) | (at[1] op e) << 1 | (at[2] op e) << 2 | \
    (at[3] op e) << 3 | (at[4] op e) << 4)
#define BLIND(e) (e <= latest && MAJORITY(NODES(<=, e) & ~holds, e))

byte voters[5] = 7;   /* by epoch */
byte current, latest; /* they differ while a successor is pending */
byte at[5];           /* the epoch under which each node works */
byte lost, copied;    /* what the register believes */
byte holds, acks, write_epoch;
bool is_complete;

#ifdef EVICTS_ANYBODY
#define MAY_EVICT(i) true
#else
#define MAY_EVICT(i) (current == latest && MAJORITY(~lost & ~BIT(i), current))
#endif

inline propose(next)
{
    latest++;
    voters[latest] = next
}

active [5] proctype node()
{
end:
    do
    :: d_step { at[_pid] < latest -> at[_pid]++ }
    :: d_step {
           !is_complete && at[_pid] == write_epoch && (voters[write_epoch] & BIT(_pid)) ->
           holds = holds | BIT(_pid);
           acks = acks | BIT(_pid);
           is_complete = MAJORITY(acks, write_epoch)
       }
    /* MEM-7. The copy misses the write if any majority lets it. */
    :: d_step {
           !((voters[current] | lost | copied) & BIT(_pid)) && current == latest &&
           at[_pid] == current && MAJORITY(NODES(==, current), current) ->
           holds = holds | (MAJORITY(NODES(==, current) & ~holds, current) -> 0 : BIT(_pid));
           copied = copied | BIT(_pid)
       }
    :: d_step {
           current == latest && (copied & BIT(_pid)) && COUNT(voters[current]) == 2 &&
           !(voters[current] & BIT(_pid)) -> propose(voters[current] | BIT(_pid))
       }
    :: d_step {
           current == latest && (lost & voters[current] & BIT(_pid)) &&
           COUNT(voters[current]) == 3 -> propose(voters[current] & ~BIT(_pid))
       }
    :: d_step {
           _pid > 0 && _pid == 2 - COUNT(lost) && MAY_EVICT(_pid) ->
           lost = lost | BIT(_pid);
           assert(MAJORITY(~lost, latest))
       }
    od
}

active proctype register()
{
end:
    do
    :: d_step {
           current < latest && MAJORITY(NODES(==, latest) | lost, current) -> current = latest;
#ifndef OLD_COPY_COUNTS
           copied = 0 /* the standby copies again when the voters have changed */
#endif
       }
    :: d_step { !is_complete && write_epoch < latest -> write_epoch++; acks = 0 } /* MEM-8 */
    :: d_step {
           is_complete && (BLIND(0) || BLIND(1) || BLIND(2) || BLIND(3) || BLIND(4)) ->
           assert(false)
       }
#ifdef WITNESS
    :: d_step { current == 4 && is_complete && at[2] == 0 -> assert(false) }
#endif
    od
}
