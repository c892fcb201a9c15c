/* Quotas that select namespaces: the namespace's ledger, its first write, and the move of its sum.
 *
 *   Writer    creates and deletes objects: admission/quota/write_rules/charged_change.py. A first write resolves the
 *             selection: quotaapi/quotaserver/namespace_resolver.py
 *   Leader    quotaapi/controllers/quotas/namespace_selection.py, admission/quota/write_rules/namespace_change.py, readiness.py
 *   Operator  changes the selector of the quota, and the label of namespace 1
 *
 * There is one quota of scope `shared`. Labels are in another store, so no transaction guards them.
 *
 * A transaction reads in one step and commits in another. A guard on a mod_revision can never hold again once
 * the key was written, so that write ends the transaction at once. This keeps revisions out of the state.
 */

#ifndef NW
#define NW 2      /* writers */
#endif
#ifndef LIMIT
#define LIMIT 1
#endif
#ifndef MOST
#define MOST 2    /* objects in a namespace */
#endif
#ifndef CHECK
#define CHECK 0   /* the number of the only property to check; 0 for all */
#endif

#define NN 2      /* namespaces */
#define LEADER NW

/* the cluster */
bit label[NN];

/* etcd */
byte selector;    /* the set of the label's values that match; 0 selects nothing */
byte used;
bit ready = 1;
bit stored[NN];   /* whether the namespace has a ledger */
bit selected[NN]; /* the ledger's selection */
byte sum[NN];
byte objects[NN];

/* A transaction between its read and its commit. The last one is the leader's. */
typedef Txn {
    bit open;
    bit ns;
    bit had_ledger;
    bit selects;  /* the selection that it will store */
    byte seen_sum;
    byte seen_used
};
Txn txn[NW + 1];
byte passed;      /* namespaces that the leader has visited since the selector changed */

/* ghosts */
bit relabelled[NN];
bit is_new[NN];   /* the ledger was created under the present selector */

hidden byte i;

/* The properties are variables, so that spin reports their names. */
bit exact_at_every_step = 1;
bit no_over_admission_by_the_ledger = 1;
bit a_new_namespace_is_never_over = 1;
bit ready_is_true = 1;

#define MATCHES(n) ((selector >> label[n]) & 1)
#define CHARGED (selected[0] * objects[0] + selected[1] * objects[1])
#define FOLLOWS(n) (!objects[n] || relabelled[n] || selected[n] == MATCHES(n))

/* Whether transaction i guards a key. */
#if defined(NO_LEDGER_GUARD)
#define GUARDS_LEDGER (i == LEADER)
#elif defined(MOVE_UNGUARDED)
#define GUARDS_LEDGER (i != LEADER)
#else
#define GUARDS_LEDGER true
#endif
#ifdef NO_QUOTA_GUARD
#define GUARDS_QUOTA (i == LEADER)
#else
#define GUARDS_QUOTA (i == LEADER || txn[i].selects)
#endif
#ifdef NO_SELECTOR_GUARD
#define GUARDS_SELECTORS (i == LEADER)
#else
#define GUARDS_SELECTORS (i == LEADER || !txn[i].had_ledger)
#endif

#define T txn[me]
#define N txn[me].ns
/* The guard "absent" holds again after a ledger has come and gone, so the commit checks it. */
#define MAY_COMMIT (T.open && (T.had_ledger || !stored[N]))

inline require(number, property, condition) {
    property = (CHECK && CHECK != number) || (condition);
    assert(property)
}

inline begin(n, resolves) {
    T.open = 1; N = n; T.had_ledger = stored[n]; T.seen_sum = sum[n];
    T.selects = (resolves && MATCHES(n)) || (!resolves && selected[n]);
    T.seen_used = used * (T.selects || me == LEADER)
}

inline close(who) {
    txn[who].open = 0; txn[who].ns = 0; txn[who].had_ledger = 0; txn[who].selects = 0;
    txn[who].seen_sum = 0; txn[who].seen_used = 0
}

inline fail_others(guards) {
    for (i : 0 .. NW) {
        if :: i != me && txn[i].open && (guards) -> close(i) :: else fi
    };
    skip  /* a loop must not end a d_step */
}

/* Adds `objects_delta` to the ledger and `used_delta` to the quota. A ledger without charges and quotas is not stored. */
inline commit(objects_delta, used_delta) {
    objects[N] = objects[N] + objects_delta;
    sum[N] = T.seen_sum + objects_delta;
    selected[N] = T.selects;
    stored[N] = sum[N] || T.selects;
    is_new[N] = stored[N] && (is_new[N] || !T.had_ledger);
    fail_others(txn[i].ns == N && txn[i].had_ledger && GUARDS_LEDGER);
    if
    :: used_delta != 0 -> used = T.seen_used + used_delta; fail_others(GUARDS_QUOTA)
    :: else
    fi;
    require(1, exact_at_every_step, sum[N] == objects[N] && used == CHARGED);
    require(4, ready_is_true, !ready || FOLLOWS(N))
}

active [NW] proctype Writer() {
    byte me = _pid;
    do
    :: d_step { !T.open -> begin(0, !stored[0]) }
    :: d_step { !T.open -> begin(1, !stored[1]) }
    :: d_step {
           MAY_COMMIT && objects[N] < MOST && (!T.selects || T.seen_used < LIMIT) ->
           commit(1, T.selects);
           require(2, no_over_admission_by_the_ledger, !selected[N] || CHARGED <= LIMIT);
           require(3, a_new_namespace_is_never_over,
               !(is_new[N] && !relabelled[N] && MATCHES(N)) || (selected[N] && CHARGED <= LIMIT));
           close(me)
       }
    :: d_step { MAY_COMMIT && T.seen_sum && objects[N] -> commit((-1), (-T.selects)); close(me) }
    :: d_step { T.open -> close(me) }  /* refused, or in conflict */
    od
}

/* Passes over the ledgers, and then sets the condition. */
active proctype Leader() {
    byte me = LEADER;
    do
    /* The leader need not know a namespace that has no ledger. */
    :: d_step { !T.open && passed < NN && (!stored[passed] || selected[passed] == MATCHES(passed)) -> passed++ }
    :: d_step { !T.open && passed < NN && selected[passed] != MATCHES(passed) -> begin(passed, true) }
    /* The whole sum joins or leaves the quota, and no limit refuses that. */
    :: d_step { MAY_COMMIT -> commit(0, ((2 * T.selects - 1) * T.seen_sum)); close(me); passed++ }
    :: d_step { T.open -> close(me) }
    :: d_step {
           passed == NN -> passed = 0;
           if :: !ready -> ready = 1; fail_others(GUARDS_QUOTA) :: else fi;
           require(4, ready_is_true, FOLLOWS(0) && FOLLOWS(1))
       }
    od
}

/* Writes the quota, and the key that guards all selectors. */
inline select_label(value) {
    selector = 1 << value; ready = 0; passed = 0; is_new[0] = 0; is_new[1] = 0;
    fail_others(GUARDS_QUOTA || GUARDS_SELECTORS)
}

active proctype Operator() {
    byte me = _pid;
    do
    :: d_step { select_label(0) }
    :: d_step { select_label(1) }
    :: d_step { label[1] = !label[1]; relabelled[1] = 1 }
    od
}
