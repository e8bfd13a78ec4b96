// SPDX-License-Identifier: GPL-2.0-only OR BSD-2-Clause
//
// Reads the headers of a packet.

#pragma once

#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/ipv6.h>
#include <linux/pkt_cls.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#define IP_FRAGMENTED 0x3fff // the flag MF and the offset
#define DHCP_SERVER 67
#define DHCP_CLIENT 68
#define UDP_HEADER 8
#define TCP_OFFSET 12 // of the header's length
#define TCP_FLAGS 13  // offset of the flags, the last TCP byte that the programs read

#define TCP_FIN 0x01
#define TCP_SYN 0x02
#define TCP_RST 0x04
#define TCP_ACK 0x10

// packet is what the programs read of one.
struct packet {
	struct ethhdr *eth;
	__be32 src, dst; // of IPv6: the last 32 bits
	__u16 sport, dport;
	__u32 size; // at the IP layer; with segmentation offload, that of one segment
	__u8 protocol;
	__u8 flags;     // of TCP; otherwise 0
	__u8 is_error;  // see parse_icmp_error
	__u32 seq, ack; // of TCP
	__u32 data;     // the length after the transport header
};

// pull makes the first bytes after the Ethernet header directly readable: some drivers leave them in a page.
static __always_inline struct ethhdr *pull(struct __sk_buff *skb, __u32 bytes)
{
	__u32 need = ETH_HLEN + bytes;
	if ((void *)(long)skb->data + need > (void *)(long)skb->data_end)
		bpf_skb_pull_data(skb, skb->len < need ? skb->len : need);
	return (void *)(long)skb->data;
}

static __always_inline int parse_transport(struct __sk_buff *skb, struct packet *p, __u8 protocol, __u8 *header, __u32 ip_header, __u32 total)
{
	void *end = (void *)(long)skb->data_end;
	__u32 length = UDP_HEADER;
	if ((void *)header + UDP_HEADER > end)
		return 0;
	p->sport = bpf_ntohs(((__be16 *)header)[0]);
	p->dport = bpf_ntohs(((__be16 *)header)[1]);
	p->protocol = protocol;
	if (protocol == IPPROTO_TCP) {
		if ((void *)header + TCP_FLAGS + 1 > end)
			return 0;
		p->seq = bpf_ntohl(((__be32 *)header)[1]);
		p->ack = bpf_ntohl(((__be32 *)header)[2]);
		p->flags = header[TCP_FLAGS];
		length = (header[TCP_OFFSET] >> 4) * 4;
	} else if (protocol != IPPROTO_UDP || (p->sport == DHCP_SERVER && p->dport == DHCP_CLIENT)) {
		return 0;
	}
	p->data = total - ip_header - length;
	p->size = skb->gso_size ? ip_header + length + skb->gso_size : skb->len - ETH_HLEN;
	return 1;
}

// forwardable reports whether an IPv4 header has no options, is no fragment's, and allows another hop.
static __always_inline int forwardable(const struct iphdr *ip)
{
	return ip->version == 4 && ip->ihl == 5 && ip->ttl > 1 && !(ip->frag_off & bpf_htons(IP_FRAGMENTED));
}

// parse_ipv4 returns the header of an unfragmented TCP or UDP packet without options that may be forwarded.
static __always_inline struct iphdr *parse_ipv4(struct __sk_buff *skb, struct packet *p)
{
	p->eth = pull(skb, sizeof(struct iphdr) + TCP_FLAGS + 1);
	struct iphdr *ip = (void *)(p->eth + 1);
	if ((void *)(ip + 1) > (void *)(long)skb->data_end || !forwardable(ip))
		return 0;
	p->src = ip->saddr;
	p->dst = ip->daddr;
	return parse_transport(skb, p, ip->protocol, (void *)(ip + 1), sizeof *ip, bpf_ntohs(ip->tot_len)) ? ip : 0;
}

#define ICMP_UNREACHABLE 3
#define ICMP_TIME_EXCEEDED 11

// icmp_error is the start of an ICMP error, with the packet that it quotes.
struct icmp_error {
	struct iphdr ip;
	__u8 type, rest[7];
	struct iphdr quoted;
	__be16 sport, dport;
};

// parse_icmp_error returns the outer header of an ICMP error about a TCP packet. It fills p as for the
// reply to that packet, so p->src is the quoted packet's destination, whoever has sent the error.
static __always_inline struct iphdr *parse_icmp_error(struct __sk_buff *skb, struct packet *p)
{
	struct iphdr *ip = (void *)(long)skb->data + ETH_HLEN;
	if ((void *)(ip + 1) > (void *)(long)skb->data_end || ip->protocol != IPPROTO_ICMP)
		return 0;
	p->eth = pull(skb, sizeof(struct icmp_error));
	struct icmp_error *e = (void *)(p->eth + 1);
	if ((void *)(e + 1) > (void *)(long)skb->data_end || !forwardable(&e->ip))
		return 0;
	if (e->type != ICMP_UNREACHABLE && e->type != ICMP_TIME_EXCEEDED)
		return 0;
	if (e->quoted.ihl != 5 || e->quoted.protocol != IPPROTO_TCP || e->quoted.saddr != e->ip.daddr)
		return 0;
	p->src = e->quoted.daddr;
	p->dst = e->quoted.saddr;
	p->sport = bpf_ntohs(e->dport);
	p->dport = bpf_ntohs(e->sport);
	p->size = skb->len - ETH_HLEN;
	p->protocol = IPPROTO_TCP;
	p->is_error = 1;
	return &e->ip;
}

static __always_inline int same_mac(const __u8 *a, const __u8 *b)
{
	const __u16 *x = (const void *)a, *y = (const void *)b;
	return x[0] == y[0] && x[1] == y[1] && x[2] == y[2];
}
