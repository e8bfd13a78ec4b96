// SPDX-License-Identifier: GPL-2.0-only OR BSD-2-Clause
//
// Remembers which connections of Docker's containers take the fast path.
//
// A packet's own headers do not say whether conntrack must translate it. It may be the reply to a connection
// that came by a published port, or that was opened to Docker's address in place of the lease. So a SYN on the fast
// path creates an entry, and the later packets of the TCP connection need that entry. UDP needs a packet from each side.
//
// When a TCP connection returns to the ordinary path, conntrack picks it up at its next ACK, but not at a FIN or an RST.

#pragma once

#include "packet.h"

#define SECOND 1000000000ULL
// UDP_LIFETIME is the age at which a UDP flow starts anew, with a packet on the ordinary path. It is below
// conntrack's 30 s, so conntrack keeps its entry and translates the flow's ICMP errors.
#define UDP_LIFETIME (10 * SECOND)
// BACKOFF is for how long new connections between two containers take the ordinary path after a handshake has failed on
// the fast path. One direction may be using the tunnel or another interface, and conntrack needs to see both.
#define BACKOFF (60 * SECOND)
// MAX_SYN_DATA is the most that a SYN carries with TCP Fast Open.
#define MAX_SYN_DATA 0xffff

// flow_key has the addresses and ports as the local container sees them, the lower address first.
struct flow_key {
	__be32 addr[2];
	__u16 port[2];
};

// tcp_side is the state of one end of a connection.
struct tcp_side {
	__u32 fin_end; // the sequence number that acknowledges its FIN
	__u8 fin_sent, fin_acked;
};

struct tcp_flow {
	__u32 syn_seq;
	// on_host: the connection takes the ordinary path. A new connection with the same addresses and
	// ports then takes the ordinary path too, so that conntrack can change its source port.
	__u32 on_host;
	struct tcp_side side[2]; // in the order of flow_key
};

// An entry is deleted when its connection has closed, so that short connections do not evict idle ones.
struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 32768);
	__type(key, struct flow_key);
	__type(value, struct tcp_flow);
} tcp_flows1 SEC(".maps");

// timed_flow is a UDP flow, or a BACKOFF. The key of a BACKOFF has no ports.
struct timed_flow {
	__u64 since;
	__u8 sent[2]; // that side has sent a packet; in the order of flow_key
};

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 8192);
	__type(key, struct flow_key);
	__type(value, struct timed_flow);
} timed_flows1 SEC(".maps");

// sender_index returns the index of the packet's sender in its flow_key.
static __always_inline int sender_index(const struct packet *p)
{
	return p->src > p->dst;
}

static __always_inline struct flow_key key_of(const struct packet *p)
{
	if (sender_index(p))
		return (struct flow_key){{p->dst, p->src}, {p->dport, p->sport}};
	return (struct flow_key){{p->src, p->dst}, {p->sport, p->dport}};
}

static __always_inline int track_udp(const struct packet *p, struct flow_key *key)
{
	struct timed_flow *flow = bpf_map_lookup_elem(&timed_flows1, key);
	__u64 now = bpf_ktime_get_ns();
	if (!flow || now - flow->since >= UDP_LIFETIME) {
		struct timed_flow fresh = {};
		fresh.since = now;
		fresh.sent[0] = !sender_index(p);
		fresh.sent[1] = sender_index(p);
		bpf_map_update_elem(&timed_flows1, key, &fresh, BPF_ANY);
		return 0;
	}
	if (flow->sent[0] && flow->sent[1])
		return 1;
	if (sender_index(p))
		flow->sent[1] = 1;
	else
		flow->sent[0] = 1;
	return flow->sent[0] && flow->sent[1];
}

// forget_udp deletes the entry for the addresses and ports of a UDP packet, so that the reply takes the ordinary path.
static __always_inline void forget_udp(const struct packet *p)
{
	struct flow_key key = key_of(p);
	if (p->protocol == IPPROTO_UDP && bpf_map_lookup_elem(&timed_flows1, &key)) // a lookup takes no lock
		bpf_map_delete_elem(&timed_flows1, &key);
}

static __always_inline void start_backoff(const struct flow_key *key)
{
	struct flow_key pair = {.addr = {key->addr[0], key->addr[1]}};
	struct timed_flow backoff = {};
	backoff.since = bpf_ktime_get_ns();
	bpf_map_update_elem(&timed_flows1, &pair, &backoff, BPF_ANY);
}

static __always_inline int in_backoff(const struct flow_key *key)
{
	struct flow_key pair = {.addr = {key->addr[0], key->addr[1]}};
	struct timed_flow *backoff = bpf_map_lookup_elem(&timed_flows1, &pair);
	return backoff && bpf_ktime_get_ns() - backoff->since < BACKOFF;
}

static __always_inline int put_tcp_flow(const struct flow_key *key, __u32 syn_seq, int on_host)
{
	struct tcp_flow flow;
	__builtin_memset(&flow, 0, sizeof flow); // the verifier also checks the padding
	flow.syn_seq = syn_seq;
	flow.on_host = on_host;
	return bpf_map_update_elem(&tcp_flows1, key, &flow, BPF_ANY) == 0;
}

// answers_syn reports whether a SYN-ACK answers the SYN that has created the entry.
static __always_inline int answers_syn(const struct packet *p, const struct tcp_flow *flow)
{
	return flow && !flow->on_host && p->ack - flow->syn_seq - 1 <= MAX_SYN_DATA;
}

static __always_inline int track_handshake(const struct packet *p, const struct flow_key *key, const struct tcp_flow *flow)
{
	if (p->flags & TCP_ACK) {
		if (answers_syn(p, flow))
			return 1;
		put_tcp_flow(key, 0, 1);
		return 0;
	}
	if (flow && flow->on_host)
		return 0;
	if (flow && flow->syn_seq == p->seq) // the SYN is repeated
		start_backoff(key);
	return !in_backoff(key) && put_tcp_flow(key, p->seq, 0);
}

// closes notes a FIN, or the acknowledgement of the other side's, and reports whether both FINs are acknowledged now.
static __always_inline int closes(const struct packet *p, struct tcp_side *own, struct tcp_side *other)
{
	if (p->flags & TCP_FIN) {
		own->fin_end = p->seq + p->data + 1;
		own->fin_sent = 1;
	}
	if (other->fin_sent && p->flags & TCP_ACK && p->ack == other->fin_end)
		other->fin_acked = 1;
	return own->fin_acked && other->fin_acked;
}

static __always_inline int track_tcp(const struct packet *p, const struct flow_key *key)
{
	struct tcp_flow *flow = bpf_map_lookup_elem(&tcp_flows1, key);
	if (p->flags & TCP_SYN)
		return track_handshake(p, key, flow);
	if (!flow)
		return 0;
	int fast = !flow->on_host, ended;
	if (!fast) // the programs may see only one direction
		ended = p->flags & TCP_FIN;
	else if (sender_index(p))
		ended = closes(p, &flow->side[1], &flow->side[0]);
	else
		ended = closes(p, &flow->side[0], &flow->side[1]);
	if (ended || p->flags & TCP_RST)
		bpf_map_delete_elem(&tcp_flows1, key);
	return fast;
}

// track reports whether a packet between two containers may take the fast path. The caller then sends it there,
// and otherwise calls leave_to_host.
static __always_inline int track(const struct packet *p)
{
	struct flow_key key = key_of(p);
	return p->protocol == IPPROTO_UDP ? track_udp(p, &key) : track_tcp(p, &key);
}

// leave_to_host returns the verdict for the ordinary path. For a SYN or a SYN-ACK it deletes the entry that would send
// the connection's later packets to the fast path. If the SYN has taken the fast path and its SYN-ACK cannot, the backoff
// sends the repeated SYN to the ordinary path.
static __always_inline int leave_to_host(const struct packet *p)
{
	if (!(p->flags & TCP_SYN))
		return TC_ACT_UNSPEC;
	struct flow_key key = key_of(p);
	struct tcp_flow *flow = bpf_map_lookup_elem(&tcp_flows1, &key);
	if (!flow || flow->on_host)
		return TC_ACT_UNSPEC;
	if (p->flags & TCP_ACK && answers_syn(p, flow))
		start_backoff(&key);
	bpf_map_delete_elem(&tcp_flows1, &key);
	return TC_ACT_UNSPEC;
}
