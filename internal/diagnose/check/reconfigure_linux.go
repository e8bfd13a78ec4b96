package check

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/routes"
)

// ConfigChange returns an error with a hint if the new configuration would prevent the agent from starting on this
// host. It ignores unchanged keys, so that the user can correct several bad keys one at a time.
func ConfigChange(old, next config.Config) error {
	hosts := hostaddr.Chooser{Tunnel: next.Tunnel.Interface}
	here := next
	here.Listen, here.MetricsListen = hosts.Resolve(next.Listen, netip.Addr{}), hosts.Resolve(next.MetricsListen, netip.Addr{})
	// If "listen" is not configured, the agent may use any address of the host.
	peers := netip.AddrPortFrom(cmp.Or(here.Listen.Addr, netip.IPv6Unspecified()), next.ListenPort())
	metrics := here.MetricsAddress()
	switch {
	case next.Bridge != old.Bridge:
		return bridgeRenamable(old.Bridge, next.Bridge)
	case next.Listen != old.Listen && next.Listen != (hostport.Local{}):
		// If the host lacks a literal IP address, the agent just waits for the address to appear.
		return cmp.Or(patternMatched(here.Listen), portFree(peers, metrics, next.Web.Listen))
	case next.MetricsListen != old.MetricsListen:
		return cmp.Or(patternMatched(here.MetricsListen), portFree(metrics, peers, next.Web.Listen), addressOnHost(metrics))
	case next.Web.Listen != old.Web.Listen:
		return portFree(next.Web.Listen, peers, metrics)
	case next.Advertise != old.Advertise && next.AdvertiseCandidate() == "":
		return patternMatched(hosts.Resolve(next.AdvertisePattern(), netip.Addr{}))
	}
	return nil
}

// patternMatched returns an error if an interface's name or a range has resolved to no address.
func patternMatched(resolved hostport.Local) error {
	if !resolved.IsPattern() || resolved.Addr.IsValid() {
		return nil
	}
	return api.Errorf(api.CodeConflict, "no address of this host matches %s", resolved).WithHint("`ip -brief address` lists this host's addresses")
}

// portFree returns an error if the wanted address conflicts with one of agentListeners or with another program's
// socket. It ignores the sockets of the running agent, which are closed when the agent restarts.
func portFree(want netip.AddrPort, agentListeners ...netip.AddrPort) error {
	if !want.IsValid() {
		return nil
	}
	for _, other := range agentListeners {
		if overlap(want, other) {
			return api.Errorf(api.CodeConflict, "the agent uses port %d for another listener", want.Port()).WithHint("choose another port")
		}
	}
	_, owner := listener(want)
	// Accept the port unless another program is known to use it. The owner is empty for a free port. Without root
	// privileges, the owner may also be empty for a port in use.
	if owner == "" || strings.HasPrefix(owner, "stellar (") {
		return nil
	}
	return api.Errorf(api.CodeConflict, "%s listens on port %d, so the agent would not start", owner, want.Port()).
		WithHint("choose another port, or stop that program first")
}

// overlap reports whether listeners on the two addresses would conflict. A listener on [::] also occupies the IPv4
// port.
func overlap(a, b netip.AddrPort) bool {
	covers := func(wide, other netip.Addr) bool {
		takesFamily := wide.Is6() || other.Is4()
		coversAsWildcard := wide.IsUnspecified() && takesFamily
		return wide == other || coversAsWildcard
	}
	if a.Port() != b.Port() {
		return false
	}
	return covers(a.Addr(), b.Addr()) || covers(b.Addr(), a.Addr())
}

// addressOnHost returns an error if binding to the IP address fails because the host does not have that address.
func addressOnHost(at netip.AddrPort) error {
	if !at.IsValid() {
		return nil
	}
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at.Addr(), 0)))
	if err == nil {
		return socket.Close()
	}
	if !errors.Is(err, unix.EADDRNOTAVAIL) {
		return nil
	}
	return api.Errorf(api.CodeConflict, "no interface has the address %s, so the agent would not start", at.Addr()).
		WithHint("`ip -brief address` lists this host's addresses")
}

// bridgeRenamable checks that the agent can switch to a new bridge name. It returns an error in two cases:
//   - Another program's interface already has the new name.
//   - Stellar's old bridge still exists, and would keep the subnet's address and route.
func bridgeRenamable(from, to string) error {
	conn, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("look up the bridge: %w", err)
	}
	defer conn.Close()
	lookUp := func(name string) (exists, ours bool) {
		link, err := conn.LinkByName(name)
		// Stellar marks its own interfaces by setting their link group to the number routes.Protocol.
		return err == nil, err == nil && link.Kind == "bridge" && link.Group == routes.Protocol
	}
	if exists, ours := lookUp(to); exists && !ours {
		return api.Errorf(api.CodeConflict, "the interface %s exists and is not Stellar's bridge, so the agent would not start", to).
			WithHint("choose a name that `ip -brief link` does not list: the agent creates its bridge")
	}
	if _, ours := lookUp(from); ours {
		return api.Errorf(api.CodeConflict, "the bridge %s exists, and would keep this node's subnet", from).
			WithHint("remove it first: " + hint.Stop(hint.Agent).Then(hint.AsRoot("stellar agent cleanup")).Quoted() +
				", then repeat the command; containers have no network until the agent starts")
	}
	return nil
}
