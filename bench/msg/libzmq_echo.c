//go:build cgo

#include "libzmq_echo.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <zmq.h>

static int64_t now(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000000000LL + t.tv_nsec;
}

static int set(void *s, int option, const char *text)
{
	return zmq_setsockopt(s, option, text, strlen(text));
}

static void *make(int kind)
{
	void *context = zmq_ctx_new();
	if (context == NULL)
		return NULL;
	int unlimited = 0;
	void *s = zmq_socket(context, kind);
	if (s == NULL)
		return NULL;
	zmq_setsockopt(s, ZMQ_SNDHWM, &unlimited, sizeof unlimited);
	zmq_setsockopt(s, ZMQ_RCVHWM, &unlimited, sizeof unlimited);
	return s;
}

int echo_bind(void **socket, int type, const struct echo_secrets *secrets, char *endpoint, size_t room)
{
	void *s = *socket = make(type);
	if (s == NULL)
		return zmq_errno();
	int yes = 1;
	if (secrets->secret_key != NULL &&
	    (zmq_setsockopt(s, ZMQ_CURVE_SERVER, &yes, sizeof yes) < 0 || set(s, ZMQ_CURVE_SECRETKEY, secrets->secret_key) < 0))
		return zmq_errno();
	if (zmq_bind(s, "tcp://127.0.0.1:*") < 0 || zmq_getsockopt(s, ZMQ_LAST_ENDPOINT, endpoint, &room) < 0)
		return zmq_errno();
	return 0;
}

int echo_connect(void **socket, int type, const struct echo_secrets *secrets, const char *endpoint)
{
	void *s = *socket = make(type);
	if (s == NULL)
		return zmq_errno();
	if (secrets->secret_key != NULL &&
	    (set(s, ZMQ_CURVE_SERVERKEY, secrets->server) < 0 || set(s, ZMQ_CURVE_PUBLICKEY, secrets->public_key) < 0 ||
	     set(s, ZMQ_CURVE_SECRETKEY, secrets->secret_key) < 0))
		return zmq_errno();
	int timeout = 10000; // ms
	if (zmq_setsockopt(s, ZMQ_RCVTIMEO, &timeout, sizeof timeout) < 0 || zmq_connect(s, endpoint) < 0)
		return zmq_errno();
	return 0;
}

int echo_serve(void *router)
{
	for (;;) {
		zmq_msg_t route, body;
		zmq_msg_init(&route);
		zmq_msg_init(&body);
		if (zmq_msg_recv(&route, router, 0) < 0 || zmq_msg_recv(&body, router, 0) < 0 ||
		    zmq_msg_send(&route, router, ZMQ_SNDMORE) < 0 || zmq_msg_send(&body, router, 0) < 0) {
			int err = zmq_errno();
			if (err != EINTR) // a signal of the Go runtime
				return err;
			zmq_msg_close(&route);
			zmq_msg_close(&body);
		}
	}
}

// As echoSubject and topic in kith.go.
#define SUBJECT "echo"
#define TOPIC "bench"

static int send_frame(void *socket, const void *frame, size_t size, int flags)
{
	while (zmq_send(socket, frame, size, flags) < 0)
		if (zmq_errno() != EINTR)
			return -1;
	return 0;
}

// Sends a binary head, with a time limit of 10 s as plain requests have.
static int send_head(void *dealer, uint8_t kind, uint32_t id, const char *subject)
{
	size_t length = strlen(subject);
	uint8_t head[32] = {[0] = kind, [6] = id >> 24, id >> 16, id >> 8, id, [12] = 10000 >> 8, 10000 & 0xff, [15] = length};
	memcpy(head + 16, subject, length);
	return send_frame(dealer, head, 16 + length, ZMQ_SNDMORE);
}

// Sends a request whose body begins with the caller's number.
static int send_request(void *dealer, int form, const char *content, size_t size, uint32_t caller)
{
	if ((form == ECHO_PLAIN || form == ECHO_BINARY) &&
	    (send_frame(dealer, &caller, sizeof caller, ZMQ_SNDMORE) < 0 || send_frame(dealer, "", 0, ZMQ_SNDMORE) < 0))
		return -1;
	if (form == ECHO_PLAIN && send_frame(dealer, SUBJECT, strlen(SUBJECT), ZMQ_SNDMORE) < 0)
		return -1;
	if ((form == ECHO_BINARY || form == ECHO_BARE_BINARY) && send_head(dealer, 1, caller + 1, SUBJECT) < 0)
		return -1;

	zmq_msg_t m;
	if (zmq_msg_init_size(&m, size) < 0)
		return -1;
	memcpy(zmq_msg_data(&m), content, size);
	memcpy(zmq_msg_data(&m), &caller, sizeof caller);
	while (zmq_msg_send(&m, dealer, 0) < 0)
		if (zmq_errno() != EINTR) {
			zmq_msg_close(&m);
			return -1;
		}
	return 0;
}

// Receives the last frame of the next message. It skips the heartbeats of a node, which have one byte.
static int receive(void *socket, zmq_msg_t *m)
{
	for (;;) {
		if (zmq_msg_recv(m, socket, 0) < 0) {
			if (zmq_errno() != EINTR)
				return -1;
		} else if (!zmq_msg_more(m) && zmq_msg_size(m) != 1) {
			return 0;
		}
	}
}

static int request(void *dealer, struct echo_run *run, const char *content, int64_t *begun)
{
	for (int i = 0; i < run->callers; i++) {
		begun[i] = now();
		if (send_request(dealer, run->form, content, run->size, i) < 0)
			return zmq_errno();
	}
	for (int left = run->callers; left > 0;) {
		zmq_msg_t m;
		zmq_msg_init(&m);
		if (receive(dealer, &m) < 0)
			return zmq_errno();
		uint32_t caller;
		if (zmq_msg_size(&m) != run->size)
			return EPROTO;
		memcpy(&caller, zmq_msg_data(&m), sizeof caller);
		zmq_msg_close(&m);
		if (caller >= (uint32_t)run->callers)
			return EPROTO;
		int64_t at = now();
		int phase = __atomic_load_n(&run->phase, __ATOMIC_SEQ_CST);
		if (phase == 1) {
			int64_t bucket = (at - begun[caller]) / ECHO_BUCKET;
			run->counts[bucket < ECHO_BUCKETS ? bucket : ECHO_BUCKETS - 1]++;
		}
		if (phase == 2) {
			left--;
			continue;
		}
		begun[caller] = at;
		if (send_request(dealer, run->form, content, run->size, caller) < 0)
			return zmq_errno();
	}
	return 0;
}

int echo_request(void *dealer, struct echo_run *run)
{
	char *content = calloc(1, run->size);
	int64_t *begun = calloc(run->callers, sizeof *begun);
	int err = ENOMEM;
	if (content != NULL && begun != NULL)
		err = run->size < sizeof(uint32_t) ? EINVAL : request(dealer, run, content, begun);
	free(content);
	free(begun);
	return err;
}

int echo_publish(void *pub, const void *body, size_t size)
{
	if (send_frame(pub, TOPIC, strlen(TOPIC), ZMQ_SNDMORE) < 0 || send_frame(pub, body, size, 0) < 0)
		return zmq_errno();
	return 0;
}

int echo_subscribe(void *socket, int form)
{
	if (form != ECHO_BINARY)
		return set(socket, ZMQ_SUBSCRIBE, TOPIC) < 0 ? zmq_errno() : 0;
	if (send_head(socket, 7, 1, TOPIC) < 0 || send_frame(socket, "", 0, 0) < 0)
		return zmq_errno();
	return 0;
}

int echo_receive(void *socket, int count, size_t size)
{
	zmq_msg_t m;
	zmq_msg_init(&m);
	int err = 0;
	while (count > 0 && err == 0) {
		if (receive(socket, &m) == 0)
			count -= zmq_msg_size(&m) == size;
		else if (zmq_errno() != EAGAIN) // the process was paused
			err = zmq_errno();
	}
	zmq_msg_close(&m);
	return err;
}
