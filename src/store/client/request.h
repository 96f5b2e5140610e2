/*
 * request.h - a backend's requests: what client.h's functions are made of.
 *
 *	 request = request_allocate(kind, ...);
 *	 PG_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
 *	 { fill it; request_run(request, deadline); take its answer }
 *	 PG_END_ENSURE_ERROR_CLEANUP(request_release, PointerGetDatum(request));
 *	 request_release(0, PointerGetDatum(request));
 */
#ifndef PAXOSKV_CLIENT_REQUEST_H
#define PAXOSKV_CLIENT_REQUEST_H

#include "postgres.h"

#include "store/client/errors.h"
#include "store/shared/shmem.h"

/* Refuses what is known to be refused, before anything is allocated. */
extern void request_check_admission(RequestKind kind, bool has_request_id);
/* T3: what a node has applied is not to be relied on where its rows are known to be wrong. */
extern void request_check_not_diverged(RequestKind kind, bool has_request_id);
/* Z3: refuses even a local read while the tables may hold part of a restore. */
extern void request_check_not_restoring(void);
/* Refuses where nobody would answer; what refuses a write and leaves this node's workers to work is no reason. */
extern void request_check_answered(Refused refused);
extern void request_check_answered_in(Refused refused, Admission admission);

/* paxoskv.commit_timeout from now, by a clock that nobody sets; and the milliseconds left until then, 0: none. */
extern uint64 request_deadline(void);
extern long request_time_left(uint64 deadline);
/* Sleeps for that long, or until the latch is set, and then checks for interrupts. */
extern void request_pause(long ms, uint32 wait_event);
/* A keep_waiting() whose argument points to a deadline. */
extern bool request_is_in_time(bool is_chosen, void *deadline);

/* Waits for a place; length: of its data.  53000 at the deadline. */
extern Request *request_allocate(RequestKind kind, bool has_request_id, uint32 length, uint64 deadline);
/* Submits it and waits until it is done; raises what was refused or is unknown. */
extern void request_run(Request *request, uint64 deadline);
/* Submits it, and waits until it is done or keep_waiting() returns false.  Raises nothing; the caller holds interrupts. */
extern void request_run_while(Request *request, bool (*keep_waiting)(bool is_chosen, void *argument),
							  void *argument);
/* Whether the command is known to be in the log and certain to be executed. */
extern bool request_is_chosen(Request *request);
/* Lets go of it in any state; after an ERROR or FATAL too. */
extern void request_release(int code, Datum arg);

/* Context callbacks also run for notices and warnings.  This tells whether the message being reported is an error. */
extern bool request_is_reporting_error(void);

/* A read or a trim, whole; returns the slot that it is answered with. */
extern uint64 request_slot(RequestKind kind, bool leader_only, uint64 deadline);

#endif /* PAXOSKV_CLIENT_REQUEST_H */
