/* The running sums of a budget: the ledgers of two namespaces and their quota's total, written by two replicas with any clocks.
 *
 *   Replica   admission/quota/model/spending.py, spending_ledgers.py, balances.py
 *
 * A replica reads, takes any time from its clock, and commits at any later moment, or never. Its write makes a namespace
 * (`namespace`) use one unit more or less. With WAITING, a unit may also be a claim that waits: it is charged, and spends only once
 * it has started. `waiting` is the adjustment `-metric` in a ledger. A namespace that uses nothing has no QuotaUsage, so the guard
 * of that key can hold again, and its spending is in a second record. Months only divide the same sum, and are left out.
 * books.pml has the days.
 */

#ifndef WRITES
#define WRITES 4
#endif
#ifndef TIMES
#define TIMES 3    /* a clock shows 0 to TIMES - 1 */
#endif
#ifndef TOTAL
#define TOTAL 1    /* 0 for a quota of scope project */
#endif
#ifndef WAITING
#define WAITING 0
#endif
#define T 2        /* the index of the total; 0 and 1 are the namespaces */

/* etcd */
byte rev;
byte used[3];
byte waiting[3];
byte at[3];
byte spent[3];
byte mod[3];           /* of the QuotaUsage or Quota; 0 for absent */
byte idle_mod[2];

byte running[2];       /* the objects that run */
byte ghost[2];         /* running, integrated over the times of the writes */
byte ghost_at[2];

typedef Pending { bit sent; bit namespace; byte used; byte waiting; byte running; byte at; byte spent; byte mod; byte idle_mod;
	byte total_used; byte total_waiting; byte total_at; byte total_spent; byte total_mod };
Pending w[2];

#ifndef CHECK
#define CHECK 0
#endif
#define HOLDS(number, property) assert(property || (CHECK && CHECK != number))
hidden byte spent_is_exact;
hidden byte time_never_goes_back;
hidden byte total_is_the_sum;
hidden byte p;
hidden byte moment;

#define MAX(a, b) ((a) > (b) -> (a) : (b))
#ifdef SPENDS_CHARGE
#define RATE(i) used[i]
#else
#define RATE(i) (used[i] - waiting[i])
#endif
#define SPENT(i) (spent[i] + RATE(i) * (TIMES - at[i]))
#ifdef OWN_CLOCK
#define NOT_BEFORE(clock, time) (clock)
#else
#define NOT_BEFORE(clock, time) MAX(clock, time)
#endif
#ifdef NO_IDLE_GUARD
#define IDLE_HOLDS(r) true
#else
#define IDLE_HOLDS(r) (idle_mod[w[r].namespace] == w[r].idle_mod)
#endif

inline forget(r) {
	w[r].sent = 0; w[r].namespace = 0; w[r].used = 0; w[r].at = 0; w[r].spent = 0; w[r].mod = 0; w[r].idle_mod = 0;
	w[r].waiting = 0; w[r].running = 0; w[r].total_waiting = 0;
	w[r].total_used = 0; w[r].total_at = 0; w[r].total_spent = 0; w[r].total_mod = 0
}

inline prepare(r) {
	p = w[r].namespace;
	moment = NOT_BEFORE(w[r].at, at[p]);
	if
	:: TOTAL ->
		w[r].total_at = NOT_BEFORE(moment, at[T]);
#ifndef OWN_TIMES
		moment = w[r].total_at;
#endif
		w[r].total_used = used[T] + w[r].used - used[p];
		w[r].total_waiting = waiting[T] + w[r].waiting - waiting[p];
		w[r].total_spent = spent[T] + RATE(T) * (w[r].total_at - at[T]);
		w[r].total_mod = mod[T]
	:: else
	fi;
	w[r].at = moment; w[r].spent = spent[p] + RATE(p) * (moment - at[p]);
	w[r].mod = mod[p]; w[r].idle_mod = idle_mod[p]; w[r].sent = 1
}

inline commit(r) {
	p = w[r].namespace;
	time_never_goes_back = w[r].at >= at[p];
	HOLDS(2, time_never_goes_back);
	ghost[p] = ghost[p] + running[p] * (w[r].at - ghost_at[p]); ghost_at[p] = w[r].at;
	running[p] = w[r].running; waiting[p] = w[r].waiting;
	rev++; used[p] = w[r].used; at[p] = w[r].at; spent[p] = w[r].spent;
	mod[p] = (used[p] -> rev : 0); idle_mod[p] = (used[p] -> 0 : rev);
	if
	:: TOTAL -> used[T] = w[r].total_used; waiting[T] = w[r].total_waiting; at[T] = w[r].total_at; spent[T] = w[r].total_spent; mod[T] = rev
	:: else
	fi;
	spent_is_exact = spent[p] == ghost[p];
	HOLDS(1, spent_is_exact);
	total_is_the_sum = !TOTAL || SPENT(T) == SPENT(0) + SPENT(1);
	HOLDS(3, total_is_the_sum)
}

active [2] proctype Replica() {
end_replica:
	do
	:: atomic { !w[_pid].sent && rev < WRITES ->
		if :: w[_pid].namespace = 0 :: w[_pid].namespace = 1 fi;
		w[_pid].used = used[w[_pid].namespace]; w[_pid].waiting = waiting[w[_pid].namespace];
		w[_pid].running = running[w[_pid].namespace];
		if
		:: w[_pid].used++; w[_pid].running++
		:: w[_pid].running > 0 -> w[_pid].used--; w[_pid].running--
		:: WAITING -> w[_pid].used++; w[_pid].waiting++
		:: w[_pid].waiting > 0 -> w[_pid].waiting--; w[_pid].running++
		:: w[_pid].waiting > 0 -> w[_pid].waiting--; w[_pid].used--
		fi;
		do :: w[_pid].at < TIMES - 1 -> w[_pid].at++ :: break od;
		d_step { prepare(_pid) } }
	:: d_step { w[_pid].sent && mod[w[_pid].namespace] == w[_pid].mod && IDLE_HOLDS(_pid) && mod[T] == w[_pid].total_mod ->
		commit(_pid); forget(_pid) }
	/* a guard fails, the request is lost, or the replica is killed */
	:: d_step { w[_pid].sent -> forget(_pid) }
	od
}
