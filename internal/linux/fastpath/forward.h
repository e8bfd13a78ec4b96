// SPDX-License-Identifier: GPL-2.0-only OR BSD-2-Clause
//
// Hands a packet to a container or to an uplink.

#pragma once

#include "packet.h"

#define AF_INET 2

struct subnet_key {
	__u32 bits;
	__be32 addr;
};

// subnet belongs to another node, and has a plain route.
struct subnet {
	__u32 ifindex; // the uplink
	__be32 network;
	__u32 mtu;
	__be32 via; // only for the next agent
};

// The next agent adopts maps by name. Change the number with the meaning of a map's entries.
struct {
	__uint(type, BPF_MAP_TYPE_LPM_TRIE);
	__uint(max_entries, 65536);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct subnet_key);
	__type(value, struct subnet);
} subnets1 SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u64);
} packets1 SEC(".maps");

static __always_inline void count(void)
{
	__u32 first = 0;
	__u64 *packets = bpf_map_lookup_elem(&packets1, &first);
	if (packets)
		++*packets;
}

static __always_inline void decrement_ttl(struct iphdr *ip)
{
	__u32 sum = ip->check + bpf_htons(0x100);
	ip->check = sum + (sum >= 0xffff);
	ip->ttl--;
}

// deliver hands a frame to the container's end of the pair whose host end is ifindex.
static __always_inline int deliver(struct __sk_buff *skb, __u32 ifindex)
{
	if (skb->pkt_type != PACKET_HOST) // at a port of the bridge, it was not for that port's MAC address
		bpf_skb_change_type(skb, PACKET_HOST);
	count();
	return bpf_redirect_peer(ifindex, 0);
}

static __always_inline struct subnet *subnet_of(__be32 addr)
{
	struct subnet_key key = {32, addr};
	return bpf_map_lookup_elem(&subnets1, &key);
}

enum next_hop { NOT_PLAIN, UNRESOLVED, RESOLVED };

// find_next_hop leaves path and next hop to the routing table, and only checks that those are plain. The
// packet is from a container in the given network, and the host would route it from the interface iif.
static __always_inline enum next_hop find_next_hop(struct __sk_buff *skb, const struct packet *p, const struct iphdr *ip, __be32 network, __u32 iif,
						   struct bpf_fib_lookup *fib)
{
	struct subnet *peer = subnet_of(p->dst);
	if (!peer || peer->network != network || p->size > peer->mtu)
		return NOT_PLAIN;
	*fib = (struct bpf_fib_lookup){
		.family = AF_INET, .ifindex = iif, .tos = ip->tos, .ipv4_src = p->src, .ipv4_dst = p->dst,
		.l4_protocol = p->protocol, .sport = bpf_htons(p->sport), .dport = bpf_htons(p->dport),
	};
	long result = bpf_fib_lookup(skb, fib, sizeof *fib, 0);
	if ((result != BPF_FIB_LKUP_RET_SUCCESS && result != BPF_FIB_LKUP_RET_NO_NEIGH) || fib->ifindex != peer->ifindex)
		return NOT_PLAIN;
	const __u16 *mac = (const void *)fib->dmac;
	// Older kernels report success with an empty address while ARP is under way.
	return result == BPF_FIB_LKUP_RET_SUCCESS && (mac[0] | mac[1] | mac[2]) ? RESOLVED : UNRESOLVED;
}

static __always_inline void address_next_hop(struct ethhdr *eth, const struct bpf_fib_lookup *fib)
{
	__builtin_memcpy(eth->h_dest, fib->dmac, ETH_ALEN);
	__builtin_memcpy(eth->h_source, fib->smac, ETH_ALEN);
}
