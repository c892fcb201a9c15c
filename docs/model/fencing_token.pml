/* Controllers: the leader's writes, which rest on values that it read earlier.
 *
 *   Replica   quotaapi/controllers/runtime/leader_election.py, resync.py, expiration.py
 *   Lease     etcd's lease: it may end at any time, and its key is deleted with it
 *   Clients   create and delete shoots, each with its charge in the same transaction, and extend one's lifetime
 *   Corrupter writes a ledger without the server
 *
 * A replica does not notice that its lease has ended: it may be paused for any time between two steps. Its writes
 * arrive at any later time, or never.
 */

#ifndef NR
#define NR 2
#endif
#ifndef TERMS
#define TERMS 3    /* how often a leader is elected */
#endif
#ifndef CHANGES
#define CHANGES 2  /* of clients */
#endif
#ifndef CORRUPTIONS
#define CORRUPTIONS 1
#endif

/* etcd */
byte rev = 1;
byte key;              /* the leader's key: mod_revision, 0 for absent */
byte holder;           /* ghost: 1 + the leader */
byte shoots = 1;       /* number of existing shoots */
byte ledger = 1;       /* the ledger's balance */
byte ledger_mod = 1;
bit present = 1;       /* whether the shoot with a lifetime exists */
bit expired = 1;
byte object_mod = 1;

/* a replica */
#define IDLE 0
#define LEADS 1
#define COUNTED 2      /* has read everything at one revision */
#define REPAIRS 3      /* its repair is in flight */
#define CHECKED 4       /* has read an expired shoot */
#define DELETES 5
byte state[NR];
byte token[NR];
byte seen_count[NR];
byte seen_mod[NR];

byte terms = TERMS;
byte changes = CHANGES;
byte corruptions = CORRUPTIONS;

#ifndef CHECK
#define CHECK 0
#endif
#define HOLDS(number, property) assert(property || (CHECK && CHECK != number))
hidden byte only_the_leader_writes;
hidden byte a_repair_is_right;
hidden byte only_what_is_expired_is_deleted;

#ifdef NO_TOKEN
#define TOKEN_HOLDS(r) true
#elif defined(ANY_LEADER)
#define TOKEN_HOLDS(r) (key != 0)
#else
#define TOKEN_HOLDS(r) (key == token[r])
#endif
#ifdef REPAIR_UNGUARDED
#define UNMOVED(r) true
#else
#define UNMOVED(r) (ledger_mod == seen_mod[r])
#endif
#ifdef DELETE_UNGUARDED
#define UNTOUCHED(r) (present != 0)
#else
#define UNTOUCHED(r) (object_mod == seen_mod[r])
#endif

inline check_leader(r) {
	only_the_leader_writes = holder == r + 1;
	HOLDS(1, only_the_leader_writes)
}

proctype Replica(byte r) {
end_replica:
	do
	:: atomic { state[r] == IDLE && key == 0 && terms > 0 ->
		terms--; rev++; key = rev; holder = r + 1; token[r] = rev; state[r] = LEADS }
	/* reads the ledger and the shoots at one revision */
	:: atomic { state[r] == LEADS && ledger != shoots ->
		seen_count[r] = shoots; seen_mod[r] = ledger_mod; state[r] = COUNTED }
	:: atomic { state[r] == LEADS && present && expired ->
		seen_mod[r] = object_mod; state[r] = CHECKED }
	:: atomic { state[r] == COUNTED -> state[r] = REPAIRS }
	:: atomic { state[r] == CHECKED -> state[r] = DELETES }
	:: atomic { state[r] == REPAIRS ->
		if
		:: TOKEN_HOLDS(r) && UNMOVED(r) ->
			check_leader(r);
			rev++; ledger = seen_count[r]; ledger_mod = rev;
			a_repair_is_right = ledger == shoots;
			HOLDS(2, a_repair_is_right)
		:: else
		fi;
		seen_count[r] = 0; seen_mod[r] = 0; state[r] = LEADS }
	:: atomic { state[r] == DELETES ->
		if
		:: TOKEN_HOLDS(r) && UNTOUCHED(r) && ledger > 0 ->
			check_leader(r);
			only_what_is_expired_is_deleted = present && expired;
			HOLDS(3, only_what_is_expired_is_deleted);
			rev++; present = 0; object_mod = 0; shoots--; ledger--; ledger_mod = rev
		:: else
		fi;
		seen_mod[r] = 0; state[r] = LEADS }
	/* its write is lost, or it notices the end of its lease */
	:: atomic { state[r] != IDLE -> state[r] = IDLE; token[r] = 0; seen_count[r] = 0; seen_mod[r] = 0 }
	od
}

proctype Lease() {
end_lease:
	do
	:: atomic { key != 0 -> rev++; key = 0; holder = 0 }
	od
}

proctype Clients() {
end_clients:
	do
	:: atomic { changes > 0 -> changes--; rev++; shoots++; ledger++; ledger_mod = rev }
	:: atomic { changes > 0 && shoots > present && ledger > 0 ->
		changes--; rev++; shoots--; ledger--; ledger_mod = rev }
	:: atomic { changes > 0 && present -> changes--; rev++; object_mod = rev; expired = 1 - expired }
	od
}

proctype Corrupter() {
end_corrupter:
	do
	:: atomic { corruptions > 0 -> corruptions--; rev++; ledger_mod = rev; ledger = shoots + 1 }
	od
}

init {
	atomic {
		byte n;
		for (n : 0 .. NR - 1) { run Replica(n) };
		run Lease(); run Clients(); run Corrupter()
	}
}
