/*
 * DUR-4, DUR-23: a shard serves while a flush runs, and holds the messages that depend on it. The
 * power may fail in any state, so no message that has left may show more than the disk has.
 *
 * There are two keys. A write is required (it must be flushed before it is shown) or optional (a
 * plain put with a flush interval, which only a transaction's read requires).
 *
 * Broken on purpose:
 *   RELEASES_ALL     the end of a flush also releases what was recorded while it ran
 *   READS_EARLY      a read does not wait for the next flush
 *   ONE_FILTER       the keys of the running flush are forgotten when it begins
 *   SKIPS_RUNNING    an optional write counts as flushed once its flush has begun
 *   WITNESS          fails if a read is answered during a flush
 */

#define WRITES 4
#define NEXT 0
#define RUNNING 1

byte memory[2], covered[2], disk[2]; /* the version of each key */
byte required[2];                    /* the version that a message must not show unflushed */
byte required_keys[2], optional_keys[2]; /* bit sets, for NEXT and RUNNING */
bool is_flushing, has_ended;

/* The greatest versions that the held messages of the open turn and of the running flush show. */
byte in_turn[2], in_flush[2];

#define max(a, b) (a > b -> a : b)

#define release(held) assert(held[0] <= disk[0] && held[1] <= disk[1]); held[0] = 0; held[1] = 0

inline require(flush, key)
{
    required_keys[flush] = required_keys[flush] | (optional_keys[flush] & 1 << key)
}

inline read(key)
{
    if
#ifndef READS_EARLY
    :: required_keys[NEXT] >> key & 1 -> in_turn[key] = required[key]
#endif
    :: (required_keys[RUNNING] & ~required_keys[NEXT]) >> key & 1 -> in_flush[key] = required[key]
    :: else ->
#ifdef WITNESS
        assert(required_keys[RUNNING] == 0);
#endif
        assert(required[key] <= disk[key])
    fi
}

inline poll()
{
    if
    :: has_ended ->
        is_flushing = false; has_ended = false;
        required_keys[RUNNING] = 0; optional_keys[RUNNING] = 0;
#ifdef RELEASES_ALL
        release(in_turn);
#endif
        release(in_flush)
    :: else
    fi;
    if
    :: !is_flushing -> /* A mark may ask for a flush at any time. */
        is_flushing = true;
        covered[0] = memory[0]; covered[1] = memory[1];
#ifdef ONE_FILTER
        required_keys[RUNNING] = (required_keys[NEXT] != 0 -> 4 : 0);
#else
        required_keys[RUNNING] = required_keys[NEXT];
#endif
        optional_keys[RUNNING] = optional_keys[NEXT];
        required_keys[NEXT] = 0; optional_keys[NEXT] = 0
    :: is_flushing || required_keys[NEXT] == 0
    fi;
    if
    :: required_keys[NEXT] == 0 ->
        in_flush[0] = max(in_flush[0], in_turn[0]); in_flush[1] = max(in_flush[1], in_turn[1]);
        in_turn[0] = 0; in_turn[1] = 0;
        if
        :: required_keys[RUNNING] == 0 -> release(in_flush)
        :: else
        fi
    :: else
    fi;
    /* No message is held without a flush whose end will cause another poll. */
    assert(is_flushing || in_turn[0] + in_turn[1] + in_flush[0] + in_flush[1] == 0)
}

active proctype shard()
{
    bit key;

end:
    do
    :: key = 1 - key
    :: atomic {
        memory[0] + memory[1] < WRITES -> memory[key]++;
        if
        :: required[key] = memory[key]; required_keys[NEXT] = required_keys[NEXT] | 1 << key
        :: optional_keys[NEXT] = optional_keys[NEXT] | 1 << key
        fi
    }
    :: atomic { /* DUR-20 */
        required[key] = memory[key];
#ifndef SKIPS_RUNNING
        require(RUNNING, key);
#endif
        require(NEXT, key)
    }
    :: atomic { skip; read(key) }
    :: atomic { in_turn[0] = required[0]; in_turn[1] = required[1] } /* any other message */
    :: atomic { skip; poll() }
    od
}

active proctype writer()
{
end:
    do
    :: d_step {
        is_flushing && !has_ended -> disk[0] = covered[0]; disk[1] = covered[1]; has_ended = true
    }
    od
}
