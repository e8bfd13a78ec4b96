// SPDX-License-Identifier: GPL-2.0-only OR BSD-2-Clause
//
// Remembers which connections of Docker's containers take the fast path.
//
// A packet's own headers do not say whether conntrack must translate it. It may be the reply to a connection
// that came by a published port, or that was opened to Docker's address in place of the lease. So a packet takes the fast
// path only if the programs have seen the other direction of its connection, with the matching addresses.
//
// A connection whose entry is evicted returns to the ordinary path, where conntrack picks it up.

#pragma once

#include "packet.h"

#define SECOND 1000000000ULL
// UDP_LIFETIME is the age at which a UDP flow starts anew, with a packet on the ordinary path. It is below
// conntrack's 30 s, so conntrack keeps its entry and translates the flow's ICMP errors.
#define UDP_LIFETIME (10 * SECOND)
// BACKOFF is for how long new connections between two containers take the ordinary path after a SYN had to be
// repeated. The replies may be arriving by the tunnel or another interface, where nothing translates them.
#define BACKOFF (60 * SECOND)
// MAX_SYN_DATA is the most that a SYN carries with TCP Fast Open.
#define MAX_SYN_DATA 0xffff

// flow_key has the addresses and ports as the local container sees them, the lower address first. Without
// ports and protocol, it is the key of a BACKOFF.
struct flow_key {
	__be32 addr[2];
	__u16 port[2];
	__u32 protocol;
};

struct flow {
	__u64 since;   // of UDP and of a BACKOFF
	__u32 syn_seq; // of TCP
	__u8 sent[2];  // by the index in flow_key. UDP: that side has sent a packet; TCP: a FIN
};

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 32768);
	__type(key, struct flow_key);
	__type(value, struct flow);
} flows1 SEC(".maps");

// sender_index returns the index of the packet's sender in its flow_key.
static __always_inline int sender_index(const struct packet *p)
{
	return p->src > p->dst;
}

static __always_inline struct flow_key key_of(const struct packet *p)
{
	if (sender_index(p))
		return (struct flow_key){{p->dst, p->src}, {p->dport, p->sport}, p->protocol};
	return (struct flow_key){{p->src, p->dst}, {p->sport, p->dport}, p->protocol};
}

// forget_flow keeps the packet's connection on the ordinary path, although an earlier one with the same ports had an entry.
static __always_inline void forget_flow(const struct packet *p)
{
	struct flow_key key = key_of(p);
	if (bpf_map_lookup_elem(&flows1, &key)) // a lookup takes no lock
		bpf_map_delete_elem(&flows1, &key);
}

// note_sent records that the packet's sender has sent, and reports whether the other side has too.
static __always_inline int note_sent(struct flow *flow, const struct packet *p)
{
	int second = sender_index(p);
	__u8 *own = second ? &flow->sent[1] : &flow->sent[0];
	if (!*own) // a write would take the cache line from the other direction's core
		*own = 1;
	return flow->sent[0] && flow->sent[1];
}

static __always_inline int track_udp(const struct packet *p, struct flow_key *key, struct flow *flow)
{
	__u64 now = bpf_ktime_get_ns();
	if (flow && now - flow->since < UDP_LIFETIME)
		return note_sent(flow, p);
	struct flow fresh = {.since = now, .sent = {!sender_index(p), sender_index(p)}};
	bpf_map_update_elem(&flows1, key, &fresh, BPF_ANY);
	return 0;
}

// track_syn makes the entry of a new connection.
static __always_inline int track_syn(const struct packet *p, struct flow_key *key, const struct flow *earlier)
{
	struct flow_key pair = {.addr = {key->addr[0], key->addr[1]}};
	struct flow fresh = {.since = bpf_ktime_get_ns(), .syn_seq = p->seq};
	if (earlier && earlier->syn_seq == p->seq) {
		bpf_map_update_elem(&flows1, &pair, &fresh, BPF_ANY);
		return 0;
	}
	struct flow *backoff = bpf_map_lookup_elem(&flows1, &pair);
	if (backoff && fresh.since - backoff->since < BACKOFF)
		return 0;
	return bpf_map_update_elem(&flows1, key, &fresh, BPF_ANY) == 0;
}

// track reports whether a packet between two containers may take the fast path. The caller then sends it there,
// and otherwise calls leave_to_host.
static __always_inline int track(const struct packet *p)
{
	struct flow_key key = key_of(p);
	struct flow *flow = bpf_map_lookup_elem(&flows1, &key);
	if (p->protocol == IPPROTO_UDP)
		return track_udp(p, &key, flow);
	if ((p->flags & (TCP_SYN | TCP_ACK)) == TCP_SYN)
		return track_syn(p, &key, flow);
	if (!flow)
		return 0;
	if (p->flags & TCP_SYN) // it must answer the entry's SYN, and not one that took the ordinary path
		return p->ack - flow->syn_seq - 1 <= MAX_SYN_DATA;
	if (p->flags & TCP_FIN)
		note_sent(flow, p);
	else if (p->flags & TCP_RST || (flow->sent[0] && flow->sent[1])) // the connection's last packet
		bpf_map_delete_elem(&flows1, &key);
	return 1;
}

// leave_to_host returns the verdict for the ordinary path. A connection stays there if a packet of its handshake has gone there.
static __always_inline int leave_to_host(const struct packet *p)
{
	if (p->flags & TCP_SYN)
		forget_flow(p);
	return TC_ACT_UNSPEC;
}
