/* The meter's reservation: a claim in the server's etcd covers an object in the etcd of another cluster.
 *
 *   Request     one create or update of the object, and its call of the webhook: `admit` in quotaapi/meter/claims/rule.py
 *   Controller  the replicas of the meter's controller: `desired_state`, `end` and `Reservations` in the same module
 *   World       deletions and pods that finish, which pass no webhook; the watch; expiring reservations; a rival for the
 *               remaining quota; and with RESTORE, one restore of either etcd
 *
 * There is one name, so a second create is a retry or a recreated `web-0`. Request n gives the object the
 * resourceVersion n + 1, and if it is a create, also the uid n + 1.
 *
 * There is no clock. The promise assumes that a request is stored before its reservation expires, so a reservation can expire at any time after
 * its request has ended. LATE_WRITE drops that assumption.
 *
 * The watch shows a finished pod as deleted. But the pod keeps its name, and a read still finds it.
 *
 * A replica may learn at any later time that an object has ended, and act on it without a read. That stands for
 * a watch with any lag. A restore undoes ends, and the replica still believes in them until it lists again.
 * The promise is then suspended, until all replicas have listed and one has compared the claim with the object.
 *
 * A comparison of the claim can never hold again once the claim was written, so that write ends every round that
 * has read it. This keeps revisions out of the state.
 */

#ifndef NW
#define NW 3      /* requests */
#endif
#ifndef NR
#define NR 1      /* replicas of the controller */
#endif
#ifndef CHECK
#define CHECK 0   /* the number of the only property to check; 0 for all */
#endif

#define LIMIT 2   /* an object costs 1 or 2, and nothing when it has finished */
#define FINISHED 8 /* added to the version of a pod that finishes */

#define BIT(n) (1 << (n))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

/* An object that does not exist has only zeros. */
typedef Object { byte uid; byte version; byte cost };

/* the cluster */
Object object;

/* the server: the claim, with the set of requests that it records, and what all other claims are charged */
byte charged;
byte recorded;
byte recorded_uid;
byte rival;

/* the requests */
byte base[NW];    /* the version that an update replaces; 0 for a create */
byte cost[NW];
byte uid[NW];
byte begun;       /* their number */
byte ended;       /* the set of those that have been stored, or never will */

/* the meter */
Object cache;
byte over;        /* the set of requests whose reservation has expired, or whose uid the watch has shown */
byte deleted[NR]; /* the set of uids that a replica's watch may show as deleted, which includes finished pods */

/* a restore */
bit restored;
bit suspended;    /* the claim need not cover the object */
byte unlisted;    /* the set of replicas that have not listed since */

/* A round of a controller. Whatever it has read of the claim is unchanged while it is open. */
typedef Round { bit open; bit quiet; bit resumes; byte known_over; Object found };
Round round[NR];

hidden byte i;

/* The properties are variables, so that spin reports their names. */
bit used_is_never_below_what_exists = 1;
bit no_admitted_write_exceeds_the_limit = 1;
bit used_is_what_exists_when_quiet = 1;

#define CHECKED(n) (CHECK == 0 || CHECK == n)
#define ALL (BIT(NW) - 1)
#define R round[me]

inline check() {
#if CHECKED(1)
    used_is_never_below_what_exists = suspended || charged >= object.cost;
    assert(used_is_never_below_what_exists);
#endif
#if CHECKED(2)
    no_admitted_write_exceeds_the_limit = restored || object.cost + rival <= LIMIT;
    assert(no_admitted_write_exceeds_the_limit);
#endif
    skip
}

inline copy(from, to) { to.uid = from.uid; to.version = from.version; to.cost = from.cost }
inline clear(it) { it.uid = 0; it.version = 0; it.cost = 0 }

/* Clears what no step will read again, so that states that differ only in that are one. */
inline forget() {
    for (i : 0 .. NW - 1) {
        if
        :: ended & ~recorded & BIT(i) -> base[i] = 0; cost[i] = 0; uid[i] = 0; over = over & ~BIT(i)
        :: else
        fi
    }
}

inline claim_was_written() {
    d_step {
        for (i : 0 .. NR - 1) {
#ifndef NO_COMPARE
            round[i].quiet = 0; round[i].resumes = 0; round[i].known_over = 0; clear(round[i].found);
#endif
            round[i].open = 0
        }
        forget();
        skip
    }
}

/* Whether the webhook admits a write without recording it. */
#ifdef RECORD_ONLY_INCREASES
#define IS_FREE (cost[me] <= old_cost || cost[me] <= charged)
#else
#define IS_FREE (cost[me] <= old_cost)
#endif

proctype Request(byte me) {
    byte old_cost;
    atomic {
        begun == me;
        begun++;
        if :: cost[me] = 1 :: cost[me] = 2 fi;
        if
        :: uid[me] = me + 1   /* a create, also of a name that exists: only etcd finds that out */
        :: object.uid && object.version < FINISHED ->   /* a finished pod has no price that could change */
            uid[me] = object.uid; base[me] = object.version; old_cost = object.cost
        fi
    }
    atomic {   /* the webhook; the old object may be outdated by now */
        if
        :: IS_FREE
        :: else ->
            if
            :: cost[me] > charged && cost[me] + rival > LIMIT -> goto done
            :: else ->
                charged = MAX(charged, cost[me]);
                recorded = recorded | BIT(me);
                claim_was_written()
            fi
        fi;
        old_cost = 0
    }
    atomic {
        if
        :: skip   /* another webhook refuses, etcd's comparison fails, or the client gives up */
        :: object.version == base[me] ->
            object.uid = uid[me];
            object.version = me + 1;
            object.cost = cost[me];
            check()
        fi;
done:
        ended = ended | BIT(me);
        d_step { forget(); skip }
        old_cost = 0
    }
}

/* Whether the object that a round has found shows that request i is over. */
#ifdef CREATE_ENDS_BY_NAME
#define IS_ENDED (base[i] -> R.found.version != base[i] : R.found.uid != 0)
#else
#define IS_ENDED (base[i] -> R.found.version != base[i] : R.found.uid == i + 1)
#endif
#ifdef NO_READ_AFTER_EXPIRY
#define IS_OVER (over & BIT(i))
#else
#define IS_OVER (R.known_over & BIT(i))
#endif
#ifdef NO_COMPARE
#define IS_UNCHANGED true
#else
#define IS_UNCHANGED R.open
#endif

inline read_claim() { R.open = 1 }

inline read_object() {
    R.known_over = over;
    R.resumes = suspended && !unlisted;
    R.quiet = ended == ALL && !(recorded & ~over);
#ifdef TRUST_THE_WATCH
    copy(cache, R.found)
#else
    copy(object, R.found)
#endif
}

inline settle() {
    kept = 0;
    target = R.found.cost;
    for (i : 0 .. NW - 1) {
        if
        :: recorded & BIT(i) && !IS_OVER && !IS_ENDED -> kept = kept | BIT(i); target = MAX(target, cost[i])
        :: else
        fi
    }
}

/* The set of uids that the claim names. */
inline name_uids() {
#ifdef NO_RECORDED_UID
    uids = 0;
#else
    uids = (recorded_uid -> BIT(recorded_uid) : 0);
#endif
    for (i : 0 .. NW - 1) { uids = uids | (recorded & BIT(i) -> BIT(uid[i]) : 0) }
#ifdef ONLY_RECORDED_UID
    uids = (recorded_uid -> BIT(recorded_uid) : uids)
#endif
}

#define IS_NAMED (!R.found.uid || !charged || uids & BIT(R.found.uid))
#define IS_ONE_OF(set) (uids && !(uids & (uids - 1)) && uids & set)

/* Ends an object without reading it. Because of the comparison, reading the claim and writing it are one step. */
inline end_unread() {
    name_uids();
    if
    :: IS_ONE_OF(deleted[me]) -> charged = 0; recorded = 0; recorded_uid = 0; claim_was_written()
    :: else
    fi;
    uids = 0;
    check()
}

proctype Controller(byte me) {
    byte kept, target, uids;
    bit is_written;
end:
    do
    :: atomic { charged && deleted[me] -> end_unread() }
    :: d_step {
        unlisted & BIT(me) -> unlisted = unlisted & ~BIT(me);
#ifndef ENDS_OUTLAST_A_LIST
        deleted[me] = 0
#endif
    }
#ifdef OBJECT_FIRST
    :: d_step { read_object() }
        read_claim();
#else
    :: read_claim();
        d_step { read_object() }
#endif
        atomic {
            if
            :: IS_UNCHANGED ->
                d_step { settle(); name_uids(); skip }
                if
                :: target == charged && IS_NAMED   /* ended writes may stay in the claim */
                :: target != charged || kept != recorded || !IS_NAMED ->
                    recorded_uid = (target -> R.found.uid : 0);   /* an empty claim is deleted */
                    charged = target;
                    recorded = kept;
                    is_written = 1
                fi;
                suspended = suspended && !R.resumes;
                check();
#if CHECKED(3)
                used_is_what_exists_when_quiet = !R.quiet || charged == object.cost;
                assert(used_is_what_exists_when_quiet);
#endif
                if :: is_written -> is_written = 0; claim_was_written() :: else fi
            :: else
            fi;
            R.open = 0; R.quiet = 0; R.resumes = 0; R.known_over = 0; clear(R.found); kept = 0; target = 0; uids = 0
        }
    od
}

#ifdef LATE_WRITE
#define MAY_PASS recorded
#else
#define MAY_PASS (recorded & ended)
#endif
#define EXPIRES(n) :: d_step { MAY_PASS & ~over & BIT(n) -> over = over | BIT(n) }

/* Either etcd goes back to an object with the uid n + 1, or to none. No request is under way. */
inline restore(n) {
    if
    :: object.uid = n + 1; object.version = n + 1; object.cost = LIMIT
    :: clear(object)
    :: charged = LIMIT; recorded = 0; recorded_uid = n + 1; claim_was_written()
    :: charged = 0; recorded = 0; recorded_uid = 0; claim_was_written()
    fi;
    restored = 1; suspended = 1; unlisted = BIT(NR) - 1;
    d_step { for (i : 0 .. NR - 1) { round[i].quiet = 0 }; skip }
}
#define RESTORE_TO(n) :: atomic { !restored && begun > n && ended == BIT(begun) - 1 -> restore(n) }

proctype World() {
end:
    do
    :: d_step {
        object.uid ->
        for (i : 0 .. NR - 1) { round[i].quiet = 0; deleted[i] = deleted[i] | BIT(object.uid) }
        clear(object)
    }
#ifdef FINISH
    :: d_step {
        object.cost -> object.cost = 0; object.version = object.version + FINISHED;
        for (i : 0 .. NR - 1) { round[i].quiet = 0; deleted[i] = deleted[i] | BIT(object.uid) }
        skip
    }
#endif
#ifdef RESTORE
    RESTORE_TO(0)
    RESTORE_TO(1)
#endif
    :: d_step { object.uid && recorded & ~over & BIT(object.uid - 1) -> over = over | BIT(object.uid - 1) }
#ifdef TRUST_THE_WATCH
    :: d_step { cache.version != object.version -> copy(object, cache) }
#endif
    :: d_step { !rival && charged < LIMIT -> rival = 1; check() }
    EXPIRES(0)
    EXPIRES(1)
    EXPIRES(2)
    EXPIRES(3)
    od
}

init {
    byte n;
    atomic {
        for (n : 0 .. NW - 1) { run Request(n) }
        for (n : 0 .. NR - 1) { run Controller(n) }
        run World()
    }
}
