// SPDX-License-Identifier: GPL-2.0-only OR BSD-2-Clause
//
// Forwards the packets of Stellar's own links. Their addresses are not translated, so this needs no state.

#pragma once

#include "forward.h"

#define PORT_RANGES 8

struct port_range {
	__u16 first, last;
};

// endpoint is a container's interface on this node.
struct endpoint {
	__u32 ifindex;       // the host's end
	__u32 route_ifindex; // the interface by which the host routes its packets: the bridge, or ifindex
	__be32 network;
	__u32 mtu;
	__u8 mac[ETH_ALEN], gateway_mac[ETH_ALEN]; // in the order of a frame's header
	__be32 ipv6_prefix[3];                     // its IPv6 address is this and its IPv4 address; zero: none
	__u32 published_count;
	struct port_range published[PORT_RANGES];
};

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 16384);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, struct endpoint);
} endpoints1 SEC(".maps");

// publishes reports whether a connection of the port may be translated. Conntrack must see both
// directions of such a connection.
static __always_inline int publishes(const struct endpoint *e, __u16 port)
{
#pragma unroll
	for (__u32 i = 0; i < PORT_RANGES; i++) {
		if (i >= e->published_count)
			break;
		if (e->published[i].first <= port && port <= e->published[i].last)
			return 1;
	}
	return 0;
}

// sender is the source filter: it returns the endpoint whose link, MAC address and IP address a packet has.
static __always_inline struct endpoint *sender(struct __sk_buff *skb, struct packet *p)
{
	__be32 src = p->src;
	struct endpoint *from = bpf_map_lookup_elem(&endpoints1, &src);
	if (!from || from->ifindex != skb->ifindex || !same_mac(p->eth->h_source, from->mac) || publishes(from, p->sport))
		return 0;
	return from;
}

static __always_inline int accepts(const struct endpoint *to, __be32 network, const struct packet *p)
{
	return to->network == network && p->size <= to->mtu && !publishes(to, p->dport);
}

static __always_inline int route_to(struct __sk_buff *skb, struct packet *p, const struct endpoint *to)
{
	__builtin_memcpy(p->eth, to->mac, 2 * ETH_ALEN);
	return deliver(skb, to->ifindex);
}

static __always_inline int send_out(struct __sk_buff *skb, struct packet *p, struct iphdr *ip, const struct endpoint *from)
{
	struct bpf_fib_lookup fib;
	if (find_next_hop(skb, p, ip, from->network, from->route_ifindex, &fib) != RESOLVED)
		return TC_ACT_UNSPEC;
	decrement_ttl(ip);
	address_next_hop(p->eth, &fib);
	count();
	return bpf_redirect(fib.ifindex, 0);
}

static __always_inline int from_container_ipv4(struct __sk_buff *skb)
{
	struct packet p = {};
	struct iphdr *ip = parse_ipv4(skb, &p);
	if (!ip)
		return TC_ACT_UNSPEC;
	struct endpoint *from = sender(skb, &p);
	if (!from)
		return TC_ACT_UNSPEC;
	__be32 dst = p.dst;
	struct endpoint *to = bpf_map_lookup_elem(&endpoints1, &dst);
	int routed = same_mac(p.eth->h_dest, from->gateway_mac);
	if (!to)
		return routed ? send_out(skb, &p, ip, from) : TC_ACT_UNSPEC;
	if (to->ifindex == from->ifindex || !accepts(to, from->network, &p))
		return TC_ACT_UNSPEC;
	if (routed) {
		decrement_ttl(ip);
		return route_to(skb, &p, to);
	}
	// Two ports of the bridge: the frame stays as it is.
	return to->route_ifindex == from->route_ifindex && same_mac(p.eth->h_dest, to->mac) ? deliver(skb, to->ifindex) : TC_ACT_UNSPEC;
}

static __always_inline int has_prefix(const struct endpoint *e, const struct in6_addr *a)
{
	const __be32 *words = a->in6_u.u6_addr32;
	return e->ipv6_prefix[0] && words[0] == e->ipv6_prefix[0] && words[1] == e->ipv6_prefix[1] && words[2] == e->ipv6_prefix[2];
}

// from_container_ipv6 forwards only on this node: between nodes, IPv6 always takes the tunnel.
static __always_inline int from_container_ipv6(struct __sk_buff *skb)
{
	struct packet p = {.eth = pull(skb, sizeof(struct ipv6hdr) + TCP_FLAGS + 1)};
	struct ipv6hdr *ip = (void *)(p.eth + 1);
	if ((void *)(ip + 1) > (void *)(long)skb->data_end || ip->version != 6 || ip->hop_limit <= 1 ||
	    !parse_transport(skb, &p, ip->nexthdr, (void *)(ip + 1), sizeof *ip, sizeof *ip + bpf_ntohs(ip->payload_len)))
		return TC_ACT_UNSPEC;
	__be32 dst = ip->daddr.in6_u.u6_addr32[3];
	p.src = ip->saddr.in6_u.u6_addr32[3];
	struct endpoint *to = bpf_map_lookup_elem(&endpoints1, &dst);
	if (!to || !has_prefix(to, &ip->daddr))
		return TC_ACT_UNSPEC;
	struct endpoint *from = sender(skb, &p);
	if (!from || !has_prefix(from, &ip->saddr) || !same_mac(p.eth->h_dest, from->gateway_mac) ||
	    to->ifindex == from->ifindex || !accepts(to, from->network, &p))
		return TC_ACT_UNSPEC;
	ip->hop_limit--;
	return route_to(skb, &p, to);
}

// uplink_to_endpoint forwards a packet of another node.
static __always_inline int uplink_to_endpoint(struct __sk_buff *skb, struct packet *p, struct iphdr *ip, const struct endpoint *to)
{
	struct subnet *peer = subnet_of(p->src);
	if (!peer || peer->ifindex != skb->ifindex || !accepts(to, peer->network, p))
		return TC_ACT_UNSPEC;
	decrement_ttl(ip);
	return route_to(skb, p, to);
}
