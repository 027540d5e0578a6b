/* The granter of a term: internal/leases/granter. */

/* append appends an Acquire or a Renew of I by granter T. */
inline append(T, L, I, D) {
	log[L].last++; log[L].rev = log[L].last;
	if
	:: log[L].own == NOBODY -> log[L].own = I; log[L].tok = log[L].next; log[L].next++; log[L].ttl = D
	:: else -> log[L].ttl = RECORDS(log[L].ttl, D)
	fi;
	log[L].asked = D;
	printf("granter %d appends index %d: holder %d has token %d\n", T, log[L].last, I, log[L].tok)
}

/* ENTER makes that the call of I, whose outcome will be its answer. */
#define ENTER(i, d) append(t, N, i, d); \
	h[i].call = logged; h[i].ttl = d; h[i].term = t; h[i].at = log[N].last; h[i].token = log[N].tok

/* free appends what ends the live grant. */
inline free(T, L) {
	log[L].last++;
	printf("granter %d appends index %d: token %d ends\n", T, log[L].last, log[L].tok);
	log[L].own = NOBODY; log[L].tok = 0; log[L].rev = 0; log[L].ttl = 0; log[L].asked = 0
}

/* A call that has arrived, and what it is. */
#ifdef SLOW
#define called(i)  (h[i].call == sent)
#define asks(i, d) (h[i].ttl == d)
#define renewal(i) h[i].renews
#define wanted(i)  h[i].token
#define ARRIVE(i)
#else
#define called(i)  (h[i].call == idle && (i == 0 || begun))
#define asks(i, d) (true)
#define renewal(i) believes(i)
#define wanted(i)  h[i].tok
#define ARRIVE(i)  h[i].renews = believes(i); h[i].token = h[i].tok;
#endif
#define here(i, d) (called(i) && asks(i, d) && g[t].serving && hope(t))
#define mine(i)    (g[t].own == i && (!renewal(i) || g[t].tok == wanted(i)))

/* Granter.extend of a grant that the log need not see: first the deadline, then the round. */
#define EXTEND(i, d) \
	:: d_step { here(i, d) && mine(i) && renewable(t) && recorded(t, d) -> \
		ARRIVE(i) g[t].deadline = MAX(g[t].deadline, FIRST(d)); \
		h[i].call = asking; h[i].term = t; h[i].token = g[t].tok; h[i].ttl = d; h[i].voters = ASKED(t); \
		printf("granter %d extends token %d of holder %d by %d\n", t, g[t].tok, i, d) }

/* round.confirm: all voters answer that can, which is never worse. */
#define CONFIRM(i) \
	:: d_step { h[i].call == asking && h[i].term == t && (promises(t) & ~h[i].voters) != 0 -> \
		h[i].voters = h[i].voters | promises(t); \
		printf("voters %d%d%d have confirmed term %d\n", h[i].voters & 1, (h[i].voters >> 1) & 1, h[i].voters >> 2, t) }

/* The end of Granter.extend. */
#define CONFIRMED(i) \
	:: d_step { h[i].call == asking && h[i].term == t && majority(h[i].voters) -> \
		if \
		:: still(t, i) -> AFTER(i) UNTRUE(i) h[i].call = answered; h[i].term = 0; h[i].voters = 0; \
			printf("granter %d answers holder %d\n", t, i) \
		:: else -> forget(i) \
		fi }
#ifdef BREAK
#define UNTRUE(i) h[i].untrue = (g[t].own != i || g[t].tok != h[i].token);
#else
#define UNTRUE(i)
#endif

/* Granter.extend through the log. */
#define REFRESH(i, d) \
	:: d_step { here(i, d) && mine(i) && renewable(t) && leads(t) && room(N) && log[N].tok == g[t].tok -> \
		ARRIVE(i) g[t].deadline = MAX(g[t].deadline, PROPOSED(d)); ENTER(i, d) }

/* Granter.acquire: as far as the granter knows the name is free, or about to be. */
#define TRY(i, d) \
	:: d_step { here(i, d) && !renewal(i) && (g[t].own == NOBODY || g[t].ending) && leads(t) && room(N) && log[N].own != OTHER(i) -> \
		ARRIVE(i) ENTER(i, d) }

#define APPLIED(i) \
	:: d_step { h[i].call == logged && h[i].term == t && g[t].last >= h[i].at -> \
		h[i].call = answered; h[i].term = 0; h[i].at = 0; \
		printf("granter %d answers holder %d\n", t, i) }

/* Granter.release. */
#ifdef SLOW
#define RELEASE(i) \
	:: d_step { h[i].release != 0 && g[t].serving && g[t].own == i && g[t].tok == h[i].release && \
		leads(t) && room(N) && log[N].tok == h[i].release -> free(t, N) } \
	/* An Acquire that its caller has given up long ago. */ \
	:: d_step { begun && g[t].serving && leads(t) && room(N) && log[N].own != OTHER(i) -> append(t, N, i, TTL) }
#else
#define RELEASE(i) \
	:: d_step { believes(i) && g[t].serving && g[t].own == i && g[t].tok == h[i].tok && \
		leads(t) && room(N) && log[N].tok == h[i].tok -> \
		h[i].left = 0; h[i].above = h[i].tok; h[i].tok = 0; free(t, N) }
#endif

/* Rule 12 left out: what the timer has freed is given away before any commit. */
#if MUTANT == 12
#define TIMER(i) \
	:: d_step { here(i, TTL) && !renewal(i) && g[t].own == OTHER(i) && g[t].deadline == 0 && leads(t) && room(N) && \
		log[N].own == OTHER(i) -> \
		ARRIVE(i) free(t, N); ENTER(i, TTL); h[i].call = answered; h[i].term = 0; h[i].at = 0 }
#else
#define TIMER(i)
#endif

#define ASK(i, d) EXTEND(i, d) REFRESH(i, d) TRY(i, d)
#ifdef TTLS
#define CALL(i) ASK(i, TTL) ASK(i, 1) CONFIRM(i) CONFIRMED(i) APPLIED(i) RELEASE(i) TIMER(i)
#else
#define CALL(i) ASK(i, TTL) CONFIRM(i) CONFIRMED(i) APPLIED(i) RELEASE(i) TIMER(i)
#endif

/* The term in which the node of granter t leads now, if it does. */
#define now promised[N]

proctype granter(byte t) {
end:	do
	STORE(0)
	STORE(1)
	STORE(2)
#ifdef LAZY
	:: d_step { com[t].last > g[t].last -> apply(t, com[t]) }
#endif
	CALL(0)
#ifndef ALONE
	CALL(1)
#endif
	/* proposeDueExpiries decides an expiry; retryExpiry does it again while one is announced. */
	:: d_step { g[t].serving && hope(t) && g[t].own != NOBODY && g[t].expTok == 0 && (g[t].deadline == 0 || g[t].ending) ->
		g[t].ending = 1; g[t].expTok = g[t].tok; g[t].expRev = g[t].rev;
		printf("granter %d decides to end token %d\n", t, g[t].tok) }
	/* It is appended later, in whatever term the node leads by then. */
	:: d_step { g[t].expTok != 0 && now >= t && g[now].node == N && room(N) ->
		if
		:: decidedIn(t, now) && log[N].own != NOBODY && names(t, N) -> free(t, N)
		:: else
		fi;
		g[t].expTok = 0; g[t].expRev = 0 }
#ifdef BREAK
	:: d_step { broken == 0 && g[t].serving && leads(t) && room(N) && log[N].own != NOBODY ->
		broken = log[N].tok; free(t, N) }
#endif
	od
}
