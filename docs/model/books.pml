/* The books of one namespace, written by two replicas whose clocks show any time, and read for a bill.
 *
 *   Replica   admission/quota/model/books.py, admission/quota/ledgers/; as the leader, quotaapi/controllers/billing/bookkeeping.py
 *   Reader    the resource `bills`
 *
 * A replica reads the ledger, takes any time from its clock, and commits at any later moment, or never. Its write starts
 * or stops a workload, or moves the namespace to the other team. Either replica may also act as the leader, which moves the
 * days that have ended to the history. An empty ledger is removed, so a later write can create it again, even with a time
 * on a day that the history already has.
 *
 * A day has two ticks. The ledger has one sum for each day: those before the day of `at` are its `ended` days.
 */

#ifndef WRITES
#define WRITES 6
#endif
#ifndef TIMES
#define TIMES 3    /* a clock shows 0 to TIMES - 1 */
#endif
#define DAY(time) ((time) / 2)
#define DAYS (DAY(TIMES - 1) + 1)

typedef Books { bit exists; bit used; bit team; byte at; byte spent[DAYS]; bit owner[DAYS] };
typedef History { byte spent[DAYS]; bit owner[DAYS] };

/* etcd */
Books ledger;
History history;
byte writes;

/* What has really happened, at the times of the writes. */
bit running;
bit team;
byte time;
History truth;
bit went_back;         /* a new ledger has started before the time of a removed one */

/* The transaction that each replica has sent. */
Books new[2];
History days[2];
bit sent[2];
bit saw_ledger[2];
bit is_outdated[2];    /* the ledger has been written since the replica read it */
byte action[2];
#define START_OR_STOP 1
#define MOVE 2
#define RECORD 3

#ifndef CHECK
#define CHECK 0
#endif
#define HOLDS(number, property) assert(property || (CHECK && CHECK != number))
hidden byte every_day_is_exact;
hidden byte a_day_belongs_to_its_last_owner;
hidden byte a_bill_has_each_day_once;
hidden byte d;
hidden byte is_empty;

#ifdef RECORD_UNGUARDED
#define GUARD_HOLDS(r) (action[r] == RECORD || (saw_ledger[r] -> !is_outdated[r] : !ledger.exists))
#else
#define GUARD_HOLDS(r) (saw_ledger[r] -> !is_outdated[r] : !ledger.exists)
#endif

inline copy(target, source) {
	target.exists = source.exists; target.used = source.used; target.team = source.team; target.at = source.at;
	for (d : 0 .. DAYS - 1) { target.spent[d] = source.spent[d]; target.owner[d] = source.owner[d] }
}

inline clear(books) {
	books.exists = 0; books.used = 0; books.team = 0; books.at = 0;
	for (d : 0 .. DAYS - 1) { books.spent[d] = 0; books.owner[d] = 0 }
}

inline forget(r) {
	clear(new[r]); saw_ledger[r] = 0; is_outdated[r] = 0; action[r] = 0;
	for (d : 0 .. DAYS - 1) { days[r].spent[d] = 0; days[r].owner[d] = 0 };
	sent[r] = 0
}

/* Spends `rate` from `moment` until `until`. Each day that ends with spending gets the owner `whose`. */
inline advance(sums, moment, until, rate, whose) {
	do
	:: moment < until ->
		d = DAY(moment); sums.spent[d] = sums.spent[d] + rate; moment++;
		if :: DAY(moment) > d && sums.spent[d] -> sums.owner[d] = whose :: else fi
	:: else -> break
	od
}

/* Moves the days that have ended into the transaction's records of the history. */
inline take_days(r) {
	for (d : 0 .. DAY(new[r].at) - 1) {
		if
		:: new[r].spent[d] ->
#ifdef OVERWRITE_DAY
			days[r].spent[d] = new[r].spent[d];
#else
			days[r].spent[d] = history.spent[d] + new[r].spent[d];
#endif
			days[r].owner[d] = (history.spent[d] -> history.owner[d] : new[r].owner[d]);
			new[r].spent[d] = 0; new[r].owner[d] = 0
		:: else
		fi
	}
}

inline prepare(r, clock) {
	copy(new[r], ledger); saw_ledger[r] = ledger.exists; sent[r] = 1;
	if :: !ledger.exists -> new[r].exists = 1; new[r].at = clock; new[r].team = team :: else fi;
	if :: action[r] == MOVE -> new[r].team = !ledger.team :: else fi;
#ifdef NEW_OWNERS
	advance(new[r], new[r].at, clock, ledger.used, new[r].team);
#else
	advance(new[r], new[r].at, clock, ledger.used, ledger.team);
#endif
	if
	:: action[r] == START_OR_STOP -> new[r].used = !ledger.used
	:: action[r] == RECORD -> take_days(r)
	:: else
	fi;
	is_empty = !new[r].used;
#ifndef REMOVE_WITH_DAYS
	for (d : 0 .. DAYS - 1) { is_empty = is_empty && !new[r].spent[d] }
#endif
	new[r].exists = !is_empty
}

inline commit(r) {
	writes++;
	/* No transaction can guard labels, so a new ledger has the team that its writer has seen. */
	if :: !ledger.exists -> went_back = went_back || new[r].at < time; time = new[r].at; team = new[r].team :: else fi;
	advance(truth, time, new[r].at, running, team);
	if
	:: action[r] == START_OR_STOP -> running = !running
	:: action[r] == MOVE -> team = !team
	:: else
	fi;
	if :: new[r].exists -> copy(ledger, new[r]) :: else -> clear(ledger) fi;
	is_outdated[1 - r] = saw_ledger[1 - r];
	for (d : 0 .. DAYS - 1) {
		if :: days[r].spent[d] -> history.spent[d] = days[r].spent[d]; history.owner[d] = days[r].owner[d] :: else fi;
		every_day_is_exact = history.spent[d] + ledger.spent[d] == truth.spent[d];
		HOLDS(1, every_day_is_exact);
		a_day_belongs_to_its_last_owner = went_back || !history.spent[d] || history.owner[d] == truth.owner[d];
		HOLDS(2, a_day_belongs_to_its_last_owner)
	}
}

active [2] proctype Replica() {
	byte clock;
end_replica:
	do
	:: atomic { !sent[_pid] && writes < WRITES ->
		if
		:: action[_pid] = START_OR_STOP
		:: ledger.exists -> action[_pid] = MOVE
		:: ledger.exists -> action[_pid] = RECORD
		fi;
		do :: clock < TIMES - 1 -> clock++ :: break od;
		d_step { prepare(_pid, clock); clock = 0 } }
	:: d_step { sent[_pid] && GUARD_HOLDS(_pid) -> commit(_pid); forget(_pid) }
	/* a guard fails, the request is lost, or the replica is killed */
	:: d_step { sent[_pid] -> forget(_pid) }
	od
}

/* Reads the first day, at any time after it has ended. It prefers the history where both have the day. */
active proctype Reader() {
	byte in_ledger, in_history;
end_reader:
#ifdef HISTORY_FIRST
	d_step { DAY(time) > 0 -> in_history = history.spent[0] };
	d_step { in_ledger = ledger.spent[0];
#else
	d_step { DAY(time) > 0 -> in_ledger = ledger.spent[0] };
	d_step { in_history = history.spent[0];
#endif
		a_bill_has_each_day_once = went_back || (in_history -> in_history : in_ledger) == truth.spent[0];
		HOLDS(3, a_bill_has_each_day_once);
		in_ledger = 0; in_history = 0 }
}
