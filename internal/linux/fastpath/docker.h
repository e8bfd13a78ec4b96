// SPDX-License-Identifier: GPL-2.0-only OR BSD-2-Clause
//
// Forwards the packets of containers on Docker's bridges. Between nodes it translates between Docker's address
// and the lease, as Stellar's nftables rules do.

#pragma once

#include "flow.h"
#include "forward.h"

#define ENODEV 19
#define TCP_CHECKSUM 16 // its offset
#define UDP_CHECKSUM 6

// docker_port is a container's link to a bridge of Docker.
struct docker_port {
	__u32 ifindex; // the host's end
	__u32 bridge;
	__be32 addr, lease; // addr is Docker's
	__be32 network;
	__u32 mtu;
	__u8 mac[ETH_ALEN], gateway_mac[ETH_ALEN]; // in the order of a frame's header
};

// Each port has two entries, by addr and by lease.
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 16384);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __be32);
	__type(value, struct docker_port);
} docker_ports1 SEC(".maps");

static __always_inline struct docker_port *docker_port_of(__be32 addr)
{
	return bpf_map_lookup_elem(&docker_ports1, &addr);
}

// receives reports whether a port can take the packet. Docker deletes links and reuses their addresses also while no
// agent updates the map. Before Linux 5.12, only a route lookup tells a program whether a link exists.
static __always_inline int receives(struct __sk_buff *skb, const struct docker_port *to, const struct packet *p)
{
	struct bpf_fib_lookup fib = {.family = AF_INET, .ifindex = to->ifindex, .ipv4_dst = bpf_htonl(INADDR_LOOPBACK)};
	return p->size <= to->mtu && bpf_fib_lookup(skb, &fib, sizeof fib, BPF_FIB_LOOKUP_DIRECT) != -ENODEV;
}

// translate replaces the source of an outgoing packet, or the destination of an incoming one.
// The caller's pointers into the packet are invalid afterwards.
static __always_inline void translate(struct __sk_buff *skb, const struct packet *p, int outgoing, __be32 from, __be32 to)
{
	const __u32 src = __builtin_offsetof(struct iphdr, saddr), dst = __builtin_offsetof(struct iphdr, daddr);
	const __u32 check = __builtin_offsetof(struct iphdr, check), transport = ETH_HLEN + sizeof(struct iphdr);
	bpf_skb_store_bytes(skb, ETH_HLEN + (outgoing ? src : dst), &to, sizeof to, 0);
	bpf_l3_csum_replace(skb, ETH_HLEN + check, from, to, sizeof to);
	if (p->is_error) { // the quoted header sums to zero before and after, so the checksum of ICMP stays
		const __u32 quoted = ETH_HLEN + __builtin_offsetof(struct icmp_error, quoted);
		bpf_skb_store_bytes(skb, quoted + (outgoing ? dst : src), &to, sizeof to, 0);
		bpf_l3_csum_replace(skb, quoted + check, from, to, sizeof to);
	} else if (p->protocol == IPPROTO_TCP) {
		bpf_l4_csum_replace(skb, transport + TCP_CHECKSUM, from, to, BPF_F_PSEUDO_HDR | sizeof to);
	} else {
		bpf_l4_csum_replace(skb, transport + UDP_CHECKSUM, from, to, BPF_F_PSEUDO_HDR | BPF_F_MARK_MANGLED_0 | sizeof to);
	}
}

// docker_to_uplink sends a packet to another node under its sender's lease. If the next hop is unresolved,
// it uses bpf_redirect_neigh, because conntrack cannot translate a SYN-ACK whose SYN it has not seen.
static __always_inline int docker_to_uplink(struct __sk_buff *skb, struct packet *p, struct iphdr *ip, const struct docker_port *from)
{
	struct bpf_fib_lookup fib;
	enum next_hop hop = find_next_hop(skb, p, ip, from->network, from->bridge, &fib);
	if (hop == NOT_PLAIN || !track(p))
		return leave_to_host(p);
	decrement_ttl(ip);
	if (hop == RESOLVED)
		address_next_hop(p->eth, &fib);
	translate(skb, p, 1, from->addr, from->lease);
	count();
	return hop == RESOLVED ? bpf_redirect(fib.ifindex, 0) : bpf_redirect_neigh(fib.ifindex, 0, 0, 0);
}

// docker_to_docker passes a frame between two ports of one bridge, unchanged.
static __always_inline int docker_to_docker(struct __sk_buff *skb, const struct packet *p, const struct docker_port *from)
{
	struct docker_port *to = docker_port_of(p->dst);
	if (!to || to->addr != p->dst || to->bridge != from->bridge || to->ifindex == from->ifindex || !same_mac(p->eth->h_dest, to->mac))
		return leave_to_host(p);
	return receives(skb, to, p) && track(p) ? deliver(skb, to->ifindex) : leave_to_host(p);
}

static __always_inline int from_docker_ipv4(struct __sk_buff *skb)
{
	struct packet p = {};
	struct iphdr *ip = parse_ipv4(skb, &p);
	if (!ip)
		ip = parse_icmp_error(skb, &p);
	if (!ip || ip->saddr != p.src)
		return TC_ACT_UNSPEC;
	struct docker_port *from = docker_port_of(p.src);
	if (!from || from->addr != p.src || from->ifindex != skb->ifindex)
		return leave_to_host(&p);
	return same_mac(p.eth->h_dest, from->gateway_mac) ? docker_to_uplink(skb, &p, ip, from) : docker_to_docker(skb, &p, from);
}

// uplink_to_docker forwards a packet of another node to a lease. A connection to Docker's own address must be
// answered from that address, so it stays on the ordinary path.
static __always_inline int uplink_to_docker(struct __sk_buff *skb, struct packet *p, struct iphdr *ip)
{
	struct docker_port *to = docker_port_of(p->dst);
	if (!to)
		return TC_ACT_UNSPEC;
	struct subnet *peer = subnet_of(p->src);
	if (!peer || peer->ifindex != skb->ifindex || peer->network != to->network)
		return TC_ACT_UNSPEC;
	if (p->dst != to->lease) {
		forget_udp(p);
		return TC_ACT_UNSPEC;
	}
	p->dst = to->addr;
	if (!receives(skb, to, p) || !track(p))
		return leave_to_host(p);
	decrement_ttl(ip);
	__builtin_memcpy(p->eth, to->mac, 2 * ETH_ALEN);
	translate(skb, p, 0, to->lease, to->addr);
	return deliver(skb, to->ifindex);
}
