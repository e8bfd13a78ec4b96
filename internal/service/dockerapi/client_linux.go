package dockerapi

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"stellar.io/stellar/internal/linux/peercred"
	"stellar.io/stellar/internal/linux/procfs"
)

// clientPID returns the ID of the process that opened the connection, or 0 if the kernel does not report it.
func clientPID(c net.Conn) int {
	peer, _ := peercred.Of(c)
	return int(peer.Pid)
}

// seenBy returns the snapshot with the addresses that a client can reach, given the client's PID.
//
// If the client shares a managed or connected Docker network with a container, it gets that container's Docker address.
// Otherwise it gets the Stellar address, because Docker isolates its networks from each other.
//
// The client counts as part of a Docker network if it has an on-link route to that network's subnet. Looking the client
// up in the container list would not work, because a starting client sends requests before it is listed.
func (s *snapshot) seenBy(pid int) *snapshot {
	if len(s.dockerSubnets) == 0 || !isInContainer(pid) {
		return s
	}
	onLink, err := procfs.OnLinkPrefixes(pid)
	if err != nil {
		return s // The client has exited.
	}
	view := *s
	for _, subnet := range s.dockerSubnets {
		if !slices.Contains(onLink, subnet) {
			continue
		}
		view.network.clientSubnets = append(view.network.clientSubnets, subnet)
		if !slices.Contains(view.network.Prefixes, subnet) { // A managed network's subnet is one of Stellar's prefixes.
			view.network.Prefixes = slices.Concat(view.network.Prefixes, []netip.Prefix{subnet})
		}
	}
	return &view
}

// isInContainer reports whether a process runs in a different network namespace from the agent. It returns false if the
// namespaces cannot be read.
//
// seenBy needs this check because it infers a client's Docker networks from the client's routes. That goes wrong for a
// host process: the host has a route to the subnet of a macvlan network, but cannot reach that network's containers.
func isInContainer(pid int) bool {
	own, ownErr := os.Readlink("/proc/thread-self/ns/net")
	other, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	return ownErr == nil && err == nil && own != other
}
