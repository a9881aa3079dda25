// Clients and servers of libzmq. Each socket is used by one thread at a time.
// All functions return an errno,
// or 0.
#ifndef KITH_BENCH_LIBZMQ_ECHO_H
#define KITH_BENCH_LIBZMQ_ECHO_H

#include <stddef.h>
#include <stdint.h>

// Width in nanoseconds, and number, of the buckets in which latencies are counted.
#define ECHO_BUCKET 250
#define ECHO_BUCKETS (1 << 18)

// Keys in Z85, or NULL for a connection without encryption.
struct echo_secrets {
	const char *server, *public_key, *secret_key;
};

// The forms of messages: only a body, and those that a node of kith understands.
enum echo_form { ECHO_BARE, ECHO_PLAIN, ECHO_BINARY, ECHO_BARE_BINARY };

// A load. Another thread sets phase to 0 while warming up, 1 while measuring, 2 when finished.
struct echo_run {
	int32_t phase;
	int callers, form;
	size_t size;
	uint64_t counts[ECHO_BUCKETS]; // the last one includes all longer latencies
};

// Binds a socket and writes its address to endpoint.
int echo_bind(void **socket, int type, const struct echo_secrets *secrets, char *endpoint, size_t room);
// Sends messages back until an error occurs.
int echo_serve(void *router);
// Connects a socket.
int echo_connect(void **socket, int type, const struct echo_secrets *secrets, const char *endpoint);
// Keeps as many requests in progress as there are callers, until the run is finished.
int echo_request(void *dealer, struct echo_run *run);
// Publishes a body under the benchmark's topic.
int echo_publish(void *pub, const void *body, size_t size);
// Subscribes a SUB socket, or a DEALER with ECHO_BINARY, to that topic.
int echo_subscribe(void *socket, int form);
// Receives count publications with bodies of this size, and skips all other messages.
int echo_receive(void *socket, int count, size_t size);

#endif
