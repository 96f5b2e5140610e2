/*
 * internal.h - what the files of the transport share: its state and who may call whom.
 *
 * From the top down; connections, peers and streams call each other:
 *
 *	 transport.c   life, poll and status
 *	 incoming.c	   frames in, and whom they are for
 *	 relay.c       members that are reached by way of another one
 *	 secure.c	   a fresh socket's TLS, or clear text
 *	 admission.c   the handshake of a connection, step by step (X1, F1)
 *	 messages.c	   messages out and in
 *	 listener.c    bound addresses and accepting
 *	 peers.c       the table of peers: dialing, membership, what the host is told
 *	 guests.c      nodes that are no members: who is let in, and the seeds that a joining node dials
 *	 stream.c      the connections that carry a table (T5), beside the peers' own
 *	 connection.c  one socket: its life, frames out
 *	 credentials.c secrets and certificates, and their change
 *	 route.c       which address of a node is tried next, by peers and streams alike
 *	 support.c	   lines for the log, chance
 *
 * A connection that is closed stays in memory as CONNECTION_DEAD until the end of the poll, so that
 * nothing on the stack points into freed memory.
 */
#ifndef PAXOSKV_TRANSPORT_INTERNAL_H
#define PAXOSKV_TRANSPORT_INTERNAL_H

#include "libs/transport/address.h"
#include "libs/transport/frame.h"
#include "libs/transport/handshake.h"
#include "base/log_limit.h"
#include "libs/transport/resolver.h"
#include "libs/transport/route.h"
#include "libs/transport/tls.h"
#include "libs/transport/transport.h"
#include "libs/transport/wire.h"
#include "libs/transport/wire_relay.h"

#define TRANSPORT_NEVER UINT64_MAX
/* Nodes that are let in beyond the peers. */
#define GUESTS_BEYOND (TRANSPORT_MAX_GUESTS - TRANSPORT_MAX_PEERS)
/* Slots of the table: some may be of peers gone of which the host is still to be told. */
#define PEER_SLOTS (2 * TRANSPORT_MAX_PEERS + GUESTS_BEYOND + TRANSPORT_MAX_SEEDS)
/* Control messages queued for one peer, at most. */
#define CONTROL_QUEUE_BYTES (1u << 20)
#define BACKOFF_FIRST_MS 10
#define BACKOFF_LAST_MS 1000
/* After a refusal, whose reason will not be gone in a moment. */
#define REFUSED_MS 1000
/* How long the lower id waits for the higher one to dial. */
#define LOWER_DIALS_AFTER_MS 2000
/* How long a refused connection stays half-open so that the refusal arrives. */
#define LINGER_MS 1000
#define LISTEN_RETRY_MS 1000
/* After which a resolver that says nothing is worth a word. */
#define RESOLVER_SILENT_MS 3000

enum lane
{
	LANE_CONTROL,
	LANE_BULK,
	N_LANES
};

/* A message's frames on their way out. */
struct out_message
{
	struct out_message *next;
	uint64_t release_ms; /* not before (faults.delay_ms) */
	uint64_t total;
	uint64_t sent;
	uint8_t bytes[];
};

struct out_queue
{
	struct out_message *head;
	struct out_message *tail;
	uint64_t bytes; /* not yet sent */
};

/* What an epoll event points to; first in each of the structs below. */
enum source
{
	SOURCE_RESOLVER,
	SOURCE_LISTENER,
	SOURCE_CONNECTION
};

enum connection_state
{
	CONNECTION_CONNECTING, /* dialed: TCP not yet up */
	CONNECTION_SECURING,   /* TLS's own handshake; accepted: or the first byte tells that it is clear text */
	CONNECTION_HELLO,      /* waits for the other side's hello */
	CONNECTION_PROOF,      /* waits for its proof */
	CONNECTION_OPEN,
	CONNECTION_CLOSING, /* refused; lingers until the refusal is out */
	CONNECTION_DEAD     /* closed; freed at the end of the poll */
};

/* What the buffer of an open connection begins with. */
#define CONNECTION_FIRST_BYTES (128u << 10)
/* Bytes that an unauthenticated connection may have waiting to be read. */
#define CONNECTION_SMALL_BYTES (FRAME_HEADER_BYTES + HANDSHAKE_PAYLOAD_MAX)

struct connection
{
	enum source source;
	enum connection_state state;
	struct connection *next;
	struct transport *t;
	struct peer *peer;     /* dialed, or open; else NULL */
	struct stream *stream; /* likewise, of a stream: it has no peer; NULL: it carries messages */
	int fd;
	bool dialed;
	uint64_t corked_until_ms; /* nothing that is queued has to leave before this time */
	bool wants_write;         /* EPOLLOUT is asked for */
	bool paused;              /* a stream whose host has no room: nothing is read */
	bool limited;             /* accepted, counts as unauthenticated */
	bool clear;               /* dialed: without TLS, because the node speaks none */
	bool greeted;             /* the other side's first byte was looked at */
	struct tls *tls;          /* NULL: clear text */
	uint32_t credentials;     /* t->credentials when it began */
	uint64_t serial;          /* X1: when its challenge left */
	uint64_t began_ms;
	uint64_t deadline_ms; /* of all states but OPEN */
	uint64_t received_ms;
	uint64_t sent_ms;
	char where[64]; /* the other end's address */
	struct handshake handshake;
	uint8_t *in; /* "small" until it is open */
	size_t in_length;
	size_t in_capacity;
	struct frame_assembly assembly;
	struct out_queue lanes[N_LANES];
	uint8_t small[CONNECTION_SMALL_BYTES];
};

/* What a peer is. */
enum peer_kind
{
	PEER_LISTED, /* one of transport_set_peers() or transport_set_members() */
	PEER_GUEST,  /* none of these; it dials.  Kept after its end for as long as its slot isn't needed */
	PEER_SEED    /* an address where a node may be; who answers becomes a guest, or is listed */
};

struct peer
{
	bool used;
	enum peer_kind kind;
	uint32_t node_id; /* 0: a seed */
	struct connection *open;
	struct connection *dialing; /* also while the open one is stalled */

	/* dialing */
	struct route route;
	uint64_t dial_at_ms;
	uint64_t round_began_ms; /* of attempts, the last */
	uint32_t backoff_ms;

	/* F1 */
	struct paxos_id member_store; /* the configuration's; valid with t->have_members */
	bool leaving;                 /* C10: likewise; nobody misses it */
	bool announced;               /* on_connected was called last */
	bool lost;                    /* since then its connection was lost */
	bool reset;                   /* how the last connection ended */

	/* relay.c: by way of whom it is reached, 0: directly, if at all; whom it is connected with, as it says */
	uint32_t via;
	uint32_t via_said;   /* in the log */
	uint64_t settled_ms; /* when it was last connected directly, or with nobody that could pass on */
	struct wire_links links;
	struct paxos_id links_cluster;
	uint64_t links_told; /* the version of t->links that it knows */

	/* X1: of run_store, in this process's memory */
	struct paxos_id run_store;
	uint64_t highest_run;
	uint64_t highest_nonce;
	uint64_t met_serial;
	bool two_runs_pending; /* the highest run must be told that another one is alive */

	struct handshake_hello hello;        /* the last one's that was let in; node_id 0: none was */
	struct transport_peer_status status; /* counters and last error */
	char refusal[TRANSPORT_ERROR_MAX];   /* the last one since it was let in; empty: none */

	/* Lines of the log: that it was lost or is back, attempts to reach it that fail, refusals. */
	struct log_limit changes;
	struct log_limit errors;
	struct log_limit refusals;
	struct log_limit ways;     /* that it is spoken with by way of another node */
	struct log_limit timeouts; /* that its election timeout is another one */
	uint32_t refusals_said;    /* bits of the codes said since it was last connected for long */
	uint64_t away_since_ms;    /* not connected */
};

struct listener
{
	enum source source;
	bool bound;
	bool resolving;
	uint64_t resolve_token;
	uint64_t resolve_began_ms;
	uint64_t retry_at_ms;
	uint32_t n_fds;
	int fds[ADDRESS_LIST_MAX];
	char address[PAXOS_ADDRESS_MAX + 1];
	char error[TRANSPORT_ERROR_MAX];
	struct log_limit limit;
};

/* A stream's side at this node.  What has ended is told the host, unless it ended it. */
struct stream
{
	struct connection *connection; /* NULL: there is none */
	uint32_t node_id;
	bool opened; /* to be told the host */
	bool ended;  /* likewise; why: */
	bool resume; /* the host has room again */
	char reason[TRANSPORT_ERROR_MAX];
	/* of the one that is dialed, until it is open or all addresses were tried */
	bool dialing;
	struct route route;
	uint64_t give_up_ms; /* where no address is known: until then the resolver is waited for */
	uint32_t refusal;    /* what the other side gave as its reason */
	bool greeted;        /* of a probe: a node has answered with its hello */
};

struct transport
{
	enum source resolver_source;
	struct transport_options options; /* defaults filled in; not its secret and TLS, which are here: */
	struct handshake_self self;       /* secret: own copy */
	enum tls_mode tls_mode;
	struct tls_context *tls; /* NULL: off */
	uint32_t credentials;    /* counts their changes */
	uint64_t renew_until_ms; /* until then connections of earlier ones are replaced */
	uint32_t shakes;         /* of TLS, in this poll */
	bool started;            /* polled at least once */
	bool have_members;
	uint32_t n_hints;
	struct transport_peer hints[TRANSPORT_MAX_PEERS];
	int epoll_fd;
	struct resolver *resolver;
	uint64_t now_ms;
	uint64_t serial; /* orders challenges and meetings (X1) */
	uint64_t next_token;
	uint64_t random;
	bool announce;                               /* someone is to be announced with the next poll */
	const struct transport_callbacks *callbacks; /* inside transport_poll() only */
	bool in_callback;                            /* nothing more is announced until it returns */
	uint32_t n_listeners;
	struct listener listeners[TRANSPORT_MAX_LISTEN];
	struct peer peers[PEER_SLOTS];
	int n_slots; /* slots at or above this index have never been used */
	struct connection *connections;
	struct stream streams[TRANSPORT_STREAMS];
	uint32_t unauthenticated;
	uint64_t refused;
	struct wire_links links; /* members that are connected directly */
	uint64_t links_version;  /* 0: there was none yet */
	struct log_limit strangers;
	struct wire_encoded encoded;
	struct wire_decoded decoded;
};

/* ---------------------------------------------------------------- support.c */

void transport_log(struct transport *t, enum transport_level level, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* The same, as often as the limit lets it through. */
void transport_log_limited(struct transport *t, struct log_limit *limit, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* xorshift: 0 .. bound - 1. */
uint64_t transport_random(struct transport *t, uint64_t bound);

/* Whether something that happens at that rate happens now. */
bool transport_chance(struct transport *t, double rate);

/* ---------------------------------------------------------------- messages.c */

/* X1: tells the node behind c that two of its runs are alive. */
void transport_send_two_runs(struct connection *c, uint32_t node_id);

/* Queues a message made of parts in the lane that the flags name.  False: no room, too large, or no memory. */
bool messages_queue(struct connection *c, uint8_t flags, const struct frame_part *parts, uint32_t n_parts);

/* A whole message that came on an open connection, of its other end or, passed on, of another member. */
void messages_take(struct connection *c, struct peer *from, const uint8_t *bytes, uint64_t length);

/* ---------------------------------------------------------------- relay.c */

/* Tells others who is connected, and looks by which way each member is reached. */
void relay_tick(struct transport *t);

/* A whole message of the transport itself: links, or one that is to be passed on, or was. */
void relay_take(struct connection *c, const uint8_t *bytes, uint64_t length, bool bulk);

/* ---------------------------------------------------------------- peers.c */

struct peer *peer_find(const struct transport *t, uint32_t node_id);
bool peer_is_member(const struct peer *p, const struct transport *t);

/* The connection that messages to a member take: its own, or another member's.  NULL: it can't be reached. */
struct connection *peer_way(const struct peer *p, const struct transport *t);

/* Notes what is wrong with a peer, for status and (limited) the log: with its connection, or its handshake. */
void peer_error(struct transport *t, struct peer *p, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void peer_refusal(struct transport *t, struct peer *p, uint32_t code, const char *format, ...)
	__attribute__((format(printf, 4, 5)));

/* The same for its open connection, which ends now. */
void peer_says_lost(struct transport *t, struct peer *p, const char *reason);

/* The connection was admitted; an older one makes way. */
void peer_opened(struct peer *p, struct connection *c);

/* A connection of this peer (open, or being dialed) is gone. */
void peer_lost(struct peer *p, struct connection *c, bool reset);

/* Tells the host who became reachable, or no longer is. */
void peers_announce(struct transport *t);
void peers_tick(struct transport *t);
void peers_answer(struct transport *t, const struct resolver_answer *answer);
uint64_t peer_deadline(const struct peer *p, const struct transport *t);

/* Makes a free slot that node's.  NULL: there is none. */
struct peer *peer_new(struct transport *t, uint32_t node_id, enum peer_kind kind);

/* ---------------------------------------------------------------- guests.c */

/* Whether a node that says so may speak with this one though it is no peer, if it proves itself. */
bool guest_is_welcome(const struct transport *t, const struct handshake_hello *hello);

/* The slot of a guest of that id.  NULL: too many are connected. */
struct peer *guest_slot(struct transport *t, uint32_t node_id);

/* Dials these addresses from now on. */
void seeds_begin(struct transport *t);

/* Whether a seed's next round can wait: a node that belongs to a cluster is connected. */
bool seeds_rest(const struct transport *t);

/* Whether a connection that this node dialed leads there already. */
bool seed_is_reached(const struct transport *t, const struct socket_address *address);

/* ---------------------------------------------------------------- stream.c */

/* The connection proved itself as that peer's and wants to be a stream: it is made one, or refused. */
enum handshake_refusal stream_admit(struct connection *c, struct peer *p);
void stream_opened(struct connection *c);
bool stream_is_probe(const struct connection *c);
/* Its connection is gone.  reason may be NULL. */
void stream_lost(struct connection *c, const char *reason);
/* A frame's payload.  False: there is no room for it now, it must be given again. */
bool stream_take(struct connection *c, const uint8_t *bytes, uint32_t length);
void streams_answer(struct transport *t, const struct resolver_answer *answer);
void streams_tick(struct transport *t);
/* Tells the host what opened and what ended. */
void streams_announce(struct transport *t);
uint64_t streams_deadline(const struct transport *t);

/* ---------------------------------------------------------------- listener.c */

void listener_init(struct listener *l, const char *address);
void listener_tick(struct transport *t, struct listener *l);
void listener_answer(struct transport *t, struct listener *l, const struct resolver_answer *answer);
void listener_accept(struct transport *t, struct listener *l);
void listener_close(struct listener *l);

/* ---------------------------------------------------------------- admission.c */

/* A dialed connection is up: says hello. */
void admission_begin(struct connection *c);

/* A frame of the handshake. */
void admission_frame(struct connection *c, const struct frame *frame);

/* ---------------------------------------------------------------- secure.c */

/* A dialed socket is connected: hello follows, behind TLS where it is on. */
void secure_begin(struct connection *c);

/* Bytes have come in CONNECTION_SECURING, or the end. */
void secure_continue(struct connection *c);

/* ---------------------------------------------------------------- credentials.c */

/* Whether they are enough to listen beyond loopback: who has none of them gets in nowhere. */
bool credentials_prove(const struct transport *t);
void credentials_free(struct transport *t);

/* ---------------------------------------------------------------- incoming.c */

void incoming_event(struct connection *c, uint32_t events);

/* Goes on with what paused streams left, whose hosts have room again. */
void incoming_resume_streams(struct transport *t);

/* ---------------------------------------------------------------- connection.c */

/* Takes the descriptor (closed on failure).  NULL: no memory or no room in epoll. */
struct connection *connection_new(struct transport *t, int fd, bool dialed, const char *where);

/* Begins to connect.  NULL: reason says why it can't. */
struct connection *connection_dial(struct transport *t, const struct socket_address *address,
								   char reason[TRANSPORT_ERROR_MAX]);

/*
 * Whether the kernel has sent the same bytes again and again without an answer.  It waits twice as long each time, so
 * once the way is free a new connection is up long before this one speaks.
 */
bool connection_is_stalled(const struct connection *c);

/* Whether an open connection is to be replaced, because it began with other credentials. */
bool connection_is_outdated(const struct connection *c);

/* Closes at once.  reset: the other end closed it.  The reason goes to the peer's last error; NULL: none. */
void connection_close(struct connection *c, bool reset, const char *reason);

/* Sends what is queued, then closes; until then it belongs to no peer. */
void connection_linger(struct connection *c);

/* Frees the dead ones. */
void connections_reap(struct transport *t);

/* Makes room for ordinary frames, once it is authenticated.  False: no memory. */
bool connection_grow(struct connection *c);

/* Queues a message made of parts.  False: no memory. */
bool connection_queue(struct connection *c, uint8_t flags, const struct frame_part *parts, uint32_t n_parts,
					  uint64_t release_ms);

/* Reads as recv() does, decrypted where TLS is spoken; without more, only what TLS holds already. */
ssize_t connection_receive(struct connection *c, uint8_t *to, size_t room, bool more);

/* Reads into the TLS session.  False: nothing has come, or the connection is gone. */
bool connection_fill(struct connection *c);

/* Whether all that was queued has left. */
bool connection_is_flushed(const struct connection *c);

/* Asks epoll for what is wanted now: room to write, or not; nothing to be read where it is paused. */
void connection_watch(struct connection *c, bool write);

/* Closes it, with what that errno says as the reason. */
void connection_failed(struct connection *c, int error);

void connection_flush(struct connection *c);
void connection_tick(struct connection *c);
uint64_t connection_deadline(const struct connection *c);

#endif /* PAXOSKV_TRANSPORT_INTERNAL_H */
