package host

import (
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
)

// ResolveIPSets asks the kernel which of the IPv4 sources are in the ipsets that the rules use. It acts on the calling
// thread's namespace, and does not need the program ipset.
func ResolveIPSets(rules *firewall.Ruleset, sources []netip.Addr) {
	rules.ResolveIPSets(sources, func(set string, addr netip.Addr) (bool, error) {
		conn, err := nlx.Dial(netns.None(), unix.NETLINK_NETFILTER)
		if err != nil {
			return false, err
		}
		defer conn.Close()
		return conn.IPSetContains(set, addr)
	})
}
