/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DUR-20: three replicas with a flush interval, one key, one plain put, and one operation that
 * replica 0 coordinates. The power fails at any moment, and any majority returns. The operation is
 * a compare-and-set, the settlement or the sweep of a committed intent, or the read of a
 * transaction. The record of the transaction lies in another journal, so writing it flushes nothing
 * here. Not modelled: rivals, collection and copying, which the simulator has.
 */
#define BASE 0   /* the old value, or the intent */
#define RESULT 1 /* its successor */
#define PUT 2

mtype = { nothing, applied, refused, record_gone, committed };

byte memory[3], disk[3];
bool accepted[3]; /* An acceptance is flushed at once (DUR-4). */
bool is_cut;
mtype told = nothing;
byte seen;

#ifdef OWN_VOTE_UNFLUSHED
#define FLUSHES(i) (i != 0)
#else
#define FLUSHES(i) true
#endif
#ifdef READ_UNFLUSHED
#define IN_READ false
#else
#define IN_READ true
#endif
#ifdef WRITE_BACK_UNFLUSHED
#define IN_WRITE_BACK false
#else
#define IN_WRITE_BACK true
#endif
#ifdef COMMIT_UNFLUSHED
#define IN_COMMIT false
#else
#define IN_COMMIT true
#endif
/* Release 0.2, where only what a read-modify-write has written is flushed. */
#if defined(REFUSAL_UNFLUSHED)
#define HAS_FLAG (kind != 0)
#elif defined(SETTLE_UNFLUSHED)
#define HAS_FLAG (kind != 1)
#elif defined(SWEEP_UNFLUSHED)
#define HAS_FLAG (kind != 2)
#elif defined(VALIDATION_UNFLUSHED)
#define HAS_FLAG (kind != 3)
#else
#define HAS_FLAG true
#endif

#define ANSWER(i, where) disk[i] = (HAS_FLAG && where && FLUSHES(i) -> memory[i] : disk[i])
#define MAX(a, b) (a > b -> a : b)

inline choose_peer()
{
    if :: peer = 1 :: peer = 2 fi
}

inline apply(i, tag, where)
{
    d_step {
        !is_cut;
        if
        :: memory[i] < tag -> memory[i] = tag; disk[i] = (tag == RESULT -> tag : disk[i])
        :: else
        fi;
        ANSWER(i, where)
    }
}

/* ABD-6, ABD-7 */
inline get()
{
    choose_peer();
    d_step { !is_cut; seen = memory[0] };
    d_step { !is_cut; theirs = memory[peer]; ANSWER(peer, IN_READ); seen = MAX(seen, theirs) };
    apply(0, seen, true);
    if
    :: theirs < seen -> choose_peer(); apply(peer, seen, IN_WRITE_BACK)
    :: else
    fi
}

inline accept(i)
{
    d_step { !is_cut; accepted[i] = memory[i] == BASE; ANSWER(i, IN_READ) }
}

/* RMW-4 to RMW-11. Ends with `seen` as the result if it has written, or as what has overtaken it. */
inline read_modify_write()
{
    choose_peer();
    accept(0);
    if :: accepted[0] -> accept(peer) :: else fi;
    if
    :: accepted[0] && accepted[peer] ->
        choose_peer();
        apply(0, RESULT, IN_COMMIT);
        apply(peer, RESULT, IN_COMMIT);
        seen = RESULT
    :: else -> get(); seen == PUT /* Otherwise it begins again. */
    fi
}

active proctype operation()
{
    byte kind, peer, theirs;

    if
    :: kind = 0; read_modify_write(); told = (seen == RESULT -> applied : refused)
    :: kind = 1; read_modify_write(); told = record_gone /* TXN-11 */
    :: kind = 2; get(); seen != BASE; told = record_gone /* TXN-12 */
    :: kind = 3; get(); told = committed                 /* TXN-3 */
    fi
}

/* The put arrives, and the interval ends, at any time. */
active [3] proctype replica()
{
    do
    :: d_step { !is_cut -> memory[_pid - 1] = PUT }
    :: d_step { !is_cut -> disk[_pid - 1] = memory[_pid - 1] }
    od
}

active proctype power()
{
    byte a, b, found;

    atomic {
        is_cut = true;
        if :: a = 0; b = 1 :: a = 0; b = 2 :: a = 1; b = 2 fi;
        found = MAX(disk[a], disk[b]);
#ifdef WITNESS
        /* A put that a majority held is taken, beside an operation that has ended. */
        assert(!(memory[a] == PUT && memory[b] == PUT && found != PUT && told == applied));
#endif
        assert(told != applied || found != BASE);
        /* The next read-modify-write would finish it (RMW-8). */
        assert(told != refused || found != BASE || !(accepted[a] || accepted[b]));
        /* The intent would count as aborted (TXN-5). */
        assert(told != record_gone || found != BASE);
        assert(told != committed || found >= seen)
    };
    do :: is_cut -> found = 0 od /* The others stand still now, which is no deadlock. */
}
