//go:build ignore

// SPDX-License-Identifier: GPL-2.0-only OR BSD-2-Clause
//
// Forwards TCP and UDP between two containers of one network, past the host's IP stack. Every other
// packet is returned unchanged with TC_ACT_UNSPEC, so the programs drop nothing.
//
// The kernel offers bpf_fib_lookup only to programs under a GPL-compatible licence.

#include "docker.h"
#include "endpoint.h"

// from_container runs at the ingress of an endpoint's host end.
SEC("tc") int from_container(struct __sk_buff *skb)
{
	if (skb->vlan_present)
		return TC_ACT_UNSPEC;
	if (skb->protocol == bpf_htons(ETH_P_IP))
		return from_container_ipv4(skb);
	return skb->protocol == bpf_htons(ETH_P_IPV6) ? from_container_ipv6(skb) : TC_ACT_UNSPEC;
}

// from_docker runs at the ingress of a port of Docker's bridge.
SEC("tc") int from_docker(struct __sk_buff *skb)
{
	return skb->protocol == bpf_htons(ETH_P_IP) && !skb->vlan_present ? from_docker_ipv4(skb) : TC_ACT_UNSPEC;
}

// from_uplink runs at the ingress of the interfaces that lead to other nodes.
SEC("tc") int from_uplink(struct __sk_buff *skb)
{
	if (skb->protocol != bpf_htons(ETH_P_IP) || skb->vlan_present || skb->pkt_type != PACKET_HOST)
		return TC_ACT_UNSPEC;
	struct packet p = {};
	struct iphdr *ip = parse_ipv4(skb, &p);
	if (ip) {
		__be32 dst = p.dst;
		struct endpoint *to = bpf_map_lookup_elem(&endpoints1, &dst);
		if (to)
			return uplink_to_endpoint(skb, &p, ip, to);
	} else {
		ip = parse_icmp_error(skb, &p);
	}
	return ip ? uplink_to_docker(skb, &p, ip) : TC_ACT_UNSPEC;
}

char __license[] SEC("license") = "Dual BSD/GPL";
