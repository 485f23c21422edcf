/* SPDX-License-Identifier: Apache-2.0
 *
 * Transactions (docs/internals/protocol/txn.md). Keys and records are atomic registers, as avocado.pml shows.
 *
 * A client that dies takes no more steps. Whoever meets an intent waits, and the process Anybody
 * sends every ABORT and SETTLE that somebody could send, at any time and any number of times. So
 * what holds here holds for every rule of age and patience, and for messages of any delay.
 *
 * After each return the history is searched for one order that explains all reads and agrees with
 * real time. That search knows nothing of intents and records.
 */

c_decl {
\#include <stdlib.h>
\#include <string.h>
};

#define OPS 7
#define KEYS 3
#define RECORDS 2

/* Kinds of operations. Each writes its number + 1, so a value is its own version. */
#define PUT 1
#define DELETE 2
#define GET 3
#define SWAP 4
#define TXN 5

#define PLANT_NO_VALIDATION 1
#define PLANT_VALIDATES_FIRST 2
#define PLANT_WRITES_UNCHECKED 3
#define PLANT_READS_PAST 4
#define PLANT_VALIDATES_PAST 5
#define PLANT_PLACES_ANYWHERE 6
#define PLANT_PLACES_AGAIN 7
#define PLANT_ABORT_LOSES 8
#define PLANT_ABORT_OVERWRITES 9
#define PLANT_DECIDE_CREATES 10
#define PLANT_GONE_IS_CONFLICT 11
#define PLANT_SETTLES_ANY_NUMBER 12
#define PLANT_ANY_TOMBSTONE 13
#define PLANT_ANY_GC 14
#define PLANT_PHANTOMS 15
#define PLANT_OWN_INTENT_HIDES 16
#define PLANT_RECORD_EARLY 17
#define PLANT_SWEEPS_EARLY 18
#define PLANT_CLEARS_CHANGED 19
#define PLANT_HOLDS_UNCHECKED 20
#define PLANT_VALIDATES_UNHELD 21
#define PLANT_HOLD_UNCOMPARED 22
#define PLANT_ABSENT_OVERTAKES 23
#define PLANT_ABSENT_VALIDATES_EARLY 24
#define PLANT_HEARTBEAT_REVIVES 30
#define PLANT_HEARTBEAT_CREATES 31
#define PLANT_STAMP_ABORTS 32
#define PLANT_ALL_SUCCEED 99 /* No bug: it shows that the model does not get stuck. */

/* The configuration is the same in all states. */
hidden byte plant, first, sweeps, collects, loses, beats, ops_n, explained, j;
hidden byte kind[OPS], chained[OPS], reads[OPS], writes[OPS], scans[OPS], holds[OPS], deletes[OPS];
hidden byte record[OPS], number[OPS], former[OPS], updates[OPS];

#define HAS(set, k) (((set) >> (k)) & 1)

typedef Key {
    byte val;    /* 0: absent. Under an intent this is the old value. */
    byte by;     /* The owner of the intent + 1. */
    bit changes; /* The intent is of PLACE, not of HOLD. */
    byte stone;  /* Which tombstone of this life it has, or had last; 0: none. */
    byte gc      /* Rises when this key is collected. The real one rises at least as often. */
};
Key key[KEYS];

typedef Record { bit gone, committed; byte n };
Record rec[RECORDS];

#define CALLED 1
#define DECIDING 2 /* It may have taken effect. */
#define SUCCEEDED 3
#define FAILED 4
byte stage[OPS], before[OPS], returned, got[OPS * KEYS];

/* Sets of attempts: that have shown an intent, of which somebody has heard either outcome, and
 * whose record is free for the next one. */
byte shown, heard_abort, heard_commit, released;

/* A PLACE or HOLD whose outcome its owner does not know. It may happen on any version. */
byte stray_by, stray_key;

c_code {
    static int explains(unsigned taken, const unsigned char *values)
    {
        unsigned i, k;

        for (i = 0; i < ops_n && (now.returned & ~taken); i++) {
            int fits = now.stage[i] == SUCCEEDED || now.stage[i] == DECIDING;
            unsigned char after[KEYS];

            for (k = 0; k < KEYS; k++) {
                fits &= !HAS(reads[i], k) || now.got[i * KEYS + k] == values[k];
                after[k] = !HAS(writes[i], k) ? values[k] : deletes[i] ? 0 : i + 1;
            }
            if (fits && !HAS(taken, i) && !(now.before[i] & ~taken) &&
                explains(taken | 1u << i, after)) {
                return 1;
            }
        }
        return !(now.returned & ~taken);
    }

    static int is_explained(void)
    {
        unsigned char values[KEYS];

        memset(values, first, sizeof(values));
        return explains(0, values);
    }

    static void add_operation(const char *word)
    {
        static const char letters[] = "-pdgst";
        int i = ops_n++, earlier, writing;

        chained[i] = *word == '+';
        word += chained[i];
        kind[i] = strchr(letters, *word) - letters;
        scans[i] = strchr(word, 'R') != NULL;
        updates[i] = strchr(word, 'U') != NULL;
        holds[i] = strchr(word, 'H') != NULL || updates[i];
        record[i] = strchr(word, 'B') != NULL;
        deletes[i] = strchr(word, 'D') != NULL || kind[i] == DELETE;
        for (writing = kind[i] <= DELETE; *word; word++) {
            writing |= *word == '/';
            if (*word >= '0' && *word < '0' + KEYS) {
                (writing ? writes : reads)[i] |= 1 << (*word - '0');
            }
        }
        writes[i] |= kind[i] == SWAP ? reads[i] : 0;
        number[i] = kind[i] == TXN && (writes[i] || holds[i]);
        for (earlier = 0; earlier < i && number[i]; earlier++) {
            if (number[earlier] && record[earlier] == record[i]) {
                number[i] = number[earlier] + 1;
                former[i] = 1 << earlier;
            }
        }
    }

    /* check_txn.py explains the words of MODEL. */
    static void configure(void)
    {
        char *word;

        first = OPS + 1;
        for (word = strtok(strdup(getenv("MODEL")), " "); word; word = strtok(NULL, " ")) {
            if (!strcmp(word, "sweep")) {
                sweeps = 1;
            } else if (!strcmp(word, "collect")) {
                collects = 1;
            } else if (!strcmp(word, "loss")) {
                loses = 1;
            } else if (!strcmp(word, "beat")) {
                beats = 1;
            } else if (!strcmp(word, "empty")) {
                first = 0;
            } else if (!strncmp(word, "plant=", 6)) {
                plant = atoi(word + 6);
            } else {
                add_operation(word);
            }
        }
    }
};

#define ME (1 << id)
#define GOT(k) got[id * KEYS + (k)]
#define MAY_CALL ((!chained[id] || stage[id - 1] >= SUCCEEDED) && (former[id] & ~released) == 0)

inline end_as(outcome) {
    stage[id] = outcome;
    if
    :: stage[id] == SUCCEEDED -> returned = returned | ME
    :: else -> before[id] = 0; GOT(0) = 0; GOT(1) = 0; GOT(2) = 0
    fi;
    c_code { explained = is_explained(); };
    assert(explained);
    assert(plant != PLANT_ALL_SUCCEED || returned != (1 << ops_n) - 1)
}

inline store(k, value) {
    key[k].val = value;
    key[k].stone = key[k].stone + (key[k].val == 0);
    key[k].by = 0;
    key[k].changes = 0
}

/* TXN-1. A call and a return that are further apart only allow more orders. */
proctype Plain(byte id) {
    byte k = (reads[id] | writes[id]) >> 1;

    d_step {
        MAY_CALL && (kind[id] <= DELETE || key[k].by == 0 || plant == PLANT_READS_PAST) ->
        before[id] = returned;
        GOT(k) = (reads[id] -> key[k].val : 0);
        if
        :: writes[id] -> store(k, (deletes[id] -> 0 : id + 1))
        :: else
        fi;
        end_as(SUCCEEDED)
    }
}

/* ---- a transaction: each phase takes its keys in any order ---- */

#define EACH_KEY(step) do :: step(0) :: step(1) :: step(2) :: todo == 0 -> break od
#define MY_RECORD rec[record[id]]
#define NOT_HELD 255
#define IS_MINE(k) (key[k].by == id + 1)

/* TXN-8: what a read says of an absent key. */
#define ABSENCE(k) (key[k].val != 0 || plant == PLANT_ANY_TOMBSTONE -> 0 : \
                    key[k].stone + (plant == PLANT_ANY_GC -> 0 : 16 * key[k].gc))

inline put_intent(k, owner, is_place) {
    key[k].by = (owner) + 1;
    key[k].changes = is_place;
    shown = shown | 1 << (owner)
}

/* A get, a page of one key, or HOLD (TXN-14). */
inline read(k) {
    d_step {
        HAS(todo, k) && MAY_CALL && key[k].by == 0 ->
        before[id] = (stage[id] == 0 -> returned : before[id]);
        stage[id] = CALLED;
        todo = todo & ~(1 << k);
        GOT(k) = key[k].val;
        seen[k] = ABSENCE(k);
        if
        :: holds[id] -> put_intent(k, id, 0); seen[k] = key[k].val
        :: else
        fi
    }
}

/* TXN-2. A key that was only scanned is placed without a condition. */
inline place(k) {
    if
    :: d_step {
           HAS(todo, k) && MAY_CALL && (key[k].by == 0 || IS_MINE(k)) ->
           before[id] = (stage[id] == 0 -> returned : before[id]);
           stage[id] = CALLED;
           if
           :: !HAS(reads[id], k) || scans[id] || key[k].val == GOT(k) ||
              plant == PLANT_PLACES_ANYWHERE ->
               put_intent(k, id, 1);
               seen[k] = key[k].val;
               todo = todo & ~(1 << k)
           :: else -> failed = 1; todo = 0
           fi
       }
    :: d_step {
           HAS(todo, k) && MAY_CALL && loses && stray_by == 0 ->
           stray_by = id + 1;
           stray_key = k;
           failed = plant != PLANT_PLACES_AGAIN;
           todo = (failed -> 0 : todo)
       }
    fi
}

/* The version under an intent is as good as the intent: if that was aborted, DECIDE will fail. */
#define STANDS(k) (IS_MINE(k) || (seen[k] != 0 && key[k].val == seen[k]))

/* TXN-3, TXN-8, TXN-9 */
inline check(k) {
    d_step {
        HAS(todo, k) && (key[k].by == 0 || IS_MINE(k) || plant == PLANT_VALIDATES_PAST) ->
        todo = todo & ~(1 << k);
        if
        :: HAS(writes[id], k) && plant != PLANT_VALIDATES_FIRST ->
            failed = (!STANDS(k) && plant != PLANT_WRITES_UNCHECKED) ||
                     (scans[id] && HAS(reads[id], k) && key[k].val != GOT(k) &&
                      plant != PLANT_OWN_INTENT_HIDES)
        :: holds[id] && !HAS(writes[id], k) -> failed = !STANDS(k) && plant != PLANT_HOLDS_UNCHECKED
        :: scans[id] && GOT(k) == 0 && !HAS(writes[id], k) && plant == PLANT_PHANTOMS
        :: else ->
            failed = key[k].val != GOT(k);
            again = again || seen[k] != ABSENCE(k);
            seen[k] = ABSENCE(k)
        fi;
        if
        :: failed -> todo = 0; again = 0
        :: !failed && todo == 0 && again -> todo = reads[id] | writes[id]; again = 0
        :: else
        fi
    }
}

/* TXN-24: the get, the HOLD, the PLACE and the validation of one key, as far as they may overlap.
 * `awaits` says that the validation must wait for every PLACE. */
inline update(k) {
    if
    :: d_step {
           !failed && HAS(to_read, k) && MAY_CALL && key[k].by == 0 ->
           before[id] = (stage[id] == 0 -> returned : before[id]);
           stage[id] = CALLED;
           to_read = to_read & ~(1 << k);
           GOT(k) = key[k].val;
           seen[k] = GOT(k);
           awaits = awaits || (HAS(written, k) && GOT(k) == 0 && plant != PLANT_ABSENT_VALIDATES_EARLY)
       }
    :: d_step {
           !failed && HAS(to_hold, k) && MAY_CALL && (key[k].by == 0 || IS_MINE(k)) ->
           before[id] = (stage[id] == 0 -> returned : before[id]);
           stage[id] = CALLED;
           to_hold = to_hold & ~(1 << k);
           if
           :: IS_MINE(k) -> awaits = 1 /* Its PLACE has overtaken it. */
           :: else -> put_intent(k, id, 0); held[k] = key[k].val
           fi
       }
    :: d_step { /* The answer to the HOLD. That of the get may be later in the order, yet come first. */
           !failed && HAS(to_hear, k) && !HAS(to_hold, k) ->
           to_hear = to_hear & ~(1 << k);
           if
           :: HAS(to_read, k) -> to_read = to_read & ~(1 << k); GOT(k) = held[k]; seen[k] = GOT(k)
           :: else
           fi;
           failed = held[k] != NOT_HELD && held[k] != GOT(k) && plant != PLANT_HOLD_UNCOMPARED;
           awaits = awaits || (HAS(written, k) && GOT(k) == 0 && plant != PLANT_ABSENT_VALIDATES_EARLY);
           held[k] = NOT_HELD
       }
    :: d_step {
           !failed && HAS(to_place, k) && to_read == 0 && MAY_CALL && (key[k].by == 0 || IS_MINE(k)) &&
           (!HAS(to_hear, k) || GOT(k) != 0 || plant == PLANT_ABSENT_OVERTAKES) ->
           to_place = to_place & ~(1 << k);
           failed = HAS(reads[id], k) && key[k].val != GOT(k);
           if
           :: !failed -> put_intent(k, id, 1); seen[k] = key[k].val
           :: else
           fi
       }
    :: atomic {
           !failed && HAS(todo, k) && to_read == 0 && (to_place == 0 || !awaits) &&
           (to_hear == 0 || plant == PLANT_VALIDATES_UNHELD) && (key[k].by == 0 || IS_MINE(k)) ->
           check(k)
       }
    fi
}

/* TXN-4 */
inline decide() {
    stage[id] = DECIDING;
    if
    :: (!MY_RECORD.gone || plant == PLANT_DECIDE_CREATES) &&
       (MY_RECORD.n < number[id] || plant == PLANT_ABORT_LOSES) ->
        MY_RECORD.gone = 0;
        MY_RECORD.n = number[id];
        MY_RECORD.committed = 1
    :: else
    fi
}

/* The answer to the owner's SETTLE. */
inline see_settled(k) {
    d_step {
        HAS(todo, k) && (!IS_MINE(k) || plant == PLANT_RECORD_EARLY) -> todo = todo & ~(1 << k)
    }
}

proctype Transaction(byte id) {
    byte bug = plant, written = writes[id], todo = reads[id], all = reads[id] | writes[id];
    byte seen[KEYS]; /* The version under its intent, or else the proof of absence. */
    byte to_read, to_hold, to_hear, to_place, held[KEYS] = NOT_HELD;
    bit failed, again, in_doubt, awaits;

    if
    :: d_step {
           updates[id] ->
           to_read = todo; to_hold = todo; to_hear = todo; to_place = written;
           awaits = (written & ~todo) != 0;
           todo = all
       };
       do
       :: update(0) :: update(1) :: update(2)
       :: failed || (todo | to_hear | to_place) == 0 -> todo = 0; goto validated
       od
    :: else
    fi;
    EACH_KEY(read);
    todo = (bug == PLANT_VALIDATES_FIRST -> all : 0);
    EACH_KEY(check);
    todo = (failed -> 0 : written);
    EACH_KEY(place);
    todo = (failed || bug == PLANT_NO_VALIDATION || bug == PLANT_VALIDATES_FIRST -> 0 : all);
    EACH_KEY(check);
validated:
    do
    :: d_step { !failed && written && loses -> decide(); in_doubt = 1 }
    :: d_step {
           /* Without its record a decision in doubt stays unknown, unless an intent stands. */
           !in_doubt || !MY_RECORD.gone || plant == PLANT_GONE_IS_CONFLICT ||
           (HAS(written, 0) && STANDS(0)) || (HAS(written, 1) && STANDS(1)) ->
           if
           :: !failed && written -> decide(); failed = !MY_RECORD.committed
           :: else
           fi;
           if
           :: !failed && written -> heard_commit = heard_commit | ME; todo = written
           :: else -> heard_abort = heard_abort | ME /* TXN-6: no DECIDE will succeed. */
           fi;
           end_as((failed -> FAILED : SUCCEEDED));
           seen[0] = 0; seen[1] = 0; seen[2] = 0;
           in_doubt = 0;
           failed = 0;
           /* Nothing depends on the rest unless another attempt waits for the record. */
           again = 0;
           for (j : 0 .. OPS - 1) { again = again || former[j] == ME }
           todo = (again -> todo : 0)
       };
       break
    od;
    EACH_KEY(see_settled);
    again -> released = released | ME /* TXN-11 */
}

/* ---- what anybody may do at any time ---- */

/* TXN-5 */
inline abort(who) {
    d_step {
        HAS(shown, who) ->
        j = record[who];
        if
        :: !rec[j].gone && (rec[j].n < number[who] || plant == PLANT_ABORT_OVERWRITES) ->
            rec[j].n = number[who];
            rec[j].committed = 0
        :: else
        fi;
        if
        :: rec[j].n == number[who] && rec[j].committed -> heard_commit = heard_commit | 1 << who
        :: else -> heard_abort = heard_abort | 1 << who
        fi
    }
}

/* TXN-22: a HEARTBEAT, however late. An ABORT if idle is either the ABORT above, or answers a stamp
 * and changes nothing. A new version of the record only keeps a sweep from clearing it. */
inline beat(who) {
    d_step {
        beats && HAS(shown, who) ->
        j = record[who];
        if
        :: (!rec[j].gone || plant == PLANT_HEARTBEAT_CREATES) && rec[j].n < number[who] ->
            rec[j].gone = 0;
            heard_abort = heard_abort | (plant == PLANT_STAMP_ABORTS -> 1 << who : 0)
        :: rec[j].n == number[who] && !rec[j].committed && plant == PLANT_HEARTBEAT_REVIVES ->
            rec[j].n--
        :: else
        fi
    }
}

#define HEARD(set, who) (HAS(set, who) || (plant == PLANT_SETTLES_ANY_NUMBER && (set & former[who])))

/* TXN-6, TXN-7 and the collection of a tombstone. */
inline tend(k) {
    if
    :: d_step { key[k].by && HEARD(heard_abort, key[k].by - 1) -> j = key[k].val; store(k, j) }
    :: d_step {
           key[k].by && HEARD(heard_commit, key[k].by - 1) ->
           j = (!key[k].changes -> key[k].val : (deletes[key[k].by - 1] -> 0 : key[k].by));
           store(k, j)
       }
    :: d_step {
           collects && key[k].val == 0 && key[k].by == 0 && key[k].stone != 0 ->
           key[k].stone = 0;
           key[k].gc++
       }
    fi
}

/* Transactions that place intents must be among the first three operations. */
proctype Anybody() {
    do
    :: abort(0) :: abort(1) :: abort(2)
    :: beat(0) :: beat(1) :: beat(2)
    :: tend(0) :: tend(1) :: tend(2)
    :: d_step {
           stray_by && stray_key < KEYS && (key[stray_key].by == 0 || key[stray_key].by == stray_by) ->
           put_intent(stray_key, stray_by - 1, 1);
           stray_key = KEYS
       }
    od
}

/* TXN-12, for the first record. An owner that clears its own record is a special case. */
proctype Sweep() {
    byte n;

    n = rec[0].n;
    key[0].by == 0 || plant == PLANT_SWEEPS_EARLY;
    key[1].by == 0;
    key[2].by == 0;
    d_step {
        rec[0].n == n || plant == PLANT_CLEARS_CHANGED ->
        rec[0].gone = 1;
        rec[0].n = 0;
        rec[0].committed = 0;
        n = 0
    }
}

init {
    byte i;

    atomic {
        c_code { configure(); };
        for (i : 0 .. KEYS - 1) { key[i].val = first }
        for (i : 0 .. ops_n - 1) {
            assert(i < 3 || number[i] == 0);
            if
            :: kind[i] == TXN -> run Transaction(i)
            :: else -> run Plain(i)
            fi
        }
        if
        :: sweeps -> run Sweep()
        :: else
        fi;
        run Anybody()
    }
}
