/* SPDX-License-Identifier: Apache-2.0 */
/*
 * COL-14: the end of a round of collection among four members, from SEAL on. Member 0 leads. Any
 * member may give up waiting at any time, and a message that was sent may arrive at any time or
 * never. It must not happen that one member finishes and another goes back; avocado.pml shows that
 * this is what keeps a read-modify-write. tests/abd/test_abd_collect_loss.c checks progress.
 */
#define N 4
#define ALL 15
#define BIT(i) (1 << (i))

mtype = { unsealed, revocable, final, finished, went_back };

mtype state[N] = unsealed;
bool sent_seal, sent_finish, sent_unseal;
byte said_yes, said_final; /* Answers stay on their way for good. */

#define ANY(s) (state[0] == s || state[1] == s || state[2] == s || state[3] == s)
#define IS_SEALED (state[_pid] == revocable || state[_pid] == final)

#ifdef FINAL_UNSEALS
#define MAY_UNSEAL (_pid != 0 && IS_SEALED)
#elif defined(LEADER_GOES_FIRST)
#define MAY_UNSEAL (state[_pid] == revocable)
#else
#define MAY_UNSEAL (_pid != 0 && state[_pid] == revocable)
#endif
#ifdef ONE_FINAL_SUFFICES
#define ARE_FINAL ((said_final & ~BIT(_pid)) != 0)
#else
#define ARE_FINAL ((said_final | BIT(0) | BIT(_pid)) == ALL)
#endif
#ifdef FINISHES_AFTER_UNSEAL
#define MAY_FINISH true
#else
#define MAY_FINISH (!sent_unseal)
#endif

active [N] proctype member()
{
end:
    do
    :: d_step { state[_pid] == unsealed -> state[_pid] = went_back }
    :: d_step {
            state[_pid] == unsealed && (_pid == 0 || sent_seal) ->
            state[_pid] = revocable;
            sent_seal = true;
            said_yes = said_yes | BIT(_pid)
        }
    :: d_step {
            _pid == 0 && IS_SEALED && said_yes == ALL && MAY_FINISH ->
            state[0] = finished;
            sent_finish = true
        }
    :: d_step { _pid == 0 && IS_SEALED -> sent_unseal = true }
    :: d_step { sent_unseal && MAY_UNSEAL -> state[_pid] = went_back }
    :: d_step {
            _pid != 0 && state[_pid] == revocable -> /* INQUIRE */
            state[_pid] = final;
            said_final = said_final | BIT(_pid)
        }
    :: d_step { IS_SEALED && (ANY(finished) || ARE_FINAL) -> state[_pid] = finished }
    :: d_step { IS_SEALED && ANY(went_back) -> state[_pid] = went_back }
    od
}

active proctype judge()
{
#ifdef WITNESS
    assert(!(ANY(finished) && !sent_finish && sent_unseal));
#endif
    assert(!(ANY(finished) && ANY(went_back)))
}
