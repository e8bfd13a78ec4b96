// Package tcfilter defines the tc filters that Stellar installs, and distinguishes them from other programs' filters.
//
// The package runs in the agent and in `stellar check`. All code is in tcfilter.go.
package tcfilter

import (
	"fmt"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
)

const (
	// Priority is the tc priority of DropLoopback. Other programs may use it, too.
	Priority = 147
	// FastPathPriority and FastPathName identify the filters of package fastpath.
	FastPathPriority = 146
	FastPathName     = "stellar-fast-path"
)

// IsFastPath reports whether a BPF filter belongs to the fast path. Such a filter never drops packets.
func IsFastPath(priority uint16, name string) bool {
	return priority == FastPathPriority && name == FastPathName
}

const (
	ethernetHeader  = 14
	ipv4Source      = ethernetHeader + 12 // offsets in the frame
	ipv4Destination = ethernetHeader + 16
	loopbackNet     = 127

	actUnspec = math.MaxUint32 // TC_ACT_UNSPEC: the next filter decides
	actShot   = 2              // TC_ACT_SHOT
)

// DropLoopback returns the filter's classic BPF program, which drops IPv4 packets from or to 127.0.0.0/8.
func DropLoopback() []unix.SockFilter {
	return []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: ipv4Source},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jt: 3, K: loopbackNet},
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: ipv4Destination},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jt: 1, K: loopbackNet},
		{Code: unix.BPF_RET | unix.BPF_K, K: actUnspec},
		{Code: unix.BPF_RET | unix.BPF_K, K: actShot},
	}
}

// ReplyMark is the packet mark bit that exempts a packet from DropUnmarkedLoopback.
//
// When a connection from 127.0.0.1 is forwarded to a container, NAT changes the replies' destination back to 127.0.0.1.
// If br_netfilter is active, that happens before the replies reach the bridge's tc filter. Without the mark, the filter
// would drop these valid replies.
const ReplyMark = layout.LoopbackReplyMark

// DropUnmarkedLoopback is like DropLoopback, but passes packets that have ReplyMark. It also works on links without an
// Ethernet header, and in a filter for all protocols.
func DropUnmarkedLoopback() []unix.SockFilter {
	const ( // These special offsets are SKF_AD_PROTOCOL, SKF_AD_MARK and SKF_NET_OFF of linux/filter.h.
		protocol      = 1<<32 - 0x1000
		mark          = protocol + 20
		networkHeader = 1<<32 - 0x100000
	)
	return []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: protocol},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 6, K: unix.ETH_P_IP},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: mark},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, Jt: 4, K: ReplyMark},
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: networkHeader + ipv4Source - ethernetHeader},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jt: 3, K: loopbackNet},
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: networkHeader + ipv4Destination - ethernetHeader},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jt: 1, K: loopbackNet},
		{Code: unix.BPF_RET | unix.BPF_K, K: actUnspec},
		{Code: unix.BPF_RET | unix.BPF_K, K: actShot},
	}
}

// IsOwn reports whether a filter is DropLoopback or DropUnmarkedLoopback. program holds the filter's instructions, as
// in nlx.Filter.Program.
func IsOwn(priority uint16, program []unix.SockFilter) bool {
	return priority == Priority && (slices.Equal(program, DropLoopback()) || slices.Equal(program, DropUnmarkedLoopback()))
}

// DeleteCommand returns a tc command that deletes another program's filter without deleting Stellar's filters. side is
// "ingress" or "egress".
func DeleteCommand(dev, side string, priority uint16, kind string, handle uint32) string {
	command := fmt.Sprintf("tc filter del dev %s %s pref %d", dev, side, priority)
	// Only a BPF filter can share a priority with Stellar's filters.
	if (priority == Priority || priority == FastPathPriority) && kind == "bpf" {
		command += fmt.Sprintf(" handle %#x bpf", handle)
	}
	return command
}
