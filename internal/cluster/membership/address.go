package membership

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/linux/hostaddr"
)

// place holds the addresses of the node-to-node port. If listen is zero, the host has no usable address.
type place struct {
	listen netip.AddrPort // may be a wildcard
	own    netip.Addr     // the host's address that listen stands for; zero if a wildcard has none yet
	public netip.Addr     // see Home.KeepsPublic; zero if there is no such second address
	// advertise is the setting of that name as HOST:PORT, with a pattern resolved.
	advertise string
	uplinks   string // the interfaces that receive packets for own; empty if the host lacks that address
}

// local returns own, or the advertised address if the host has no address yet. The port cannot open without either.
func (p place) local() netip.Addr {
	if !p.listen.IsValid() {
		return netip.Addr{}
	}
	advertised, _ := netip.ParseAddrPort(p.advertise)
	return cmp.Or(p.own, advertised.Addr())
}

// place returns where the port is open. Before that, it returns where the port would open.
func (n *Self) place() place {
	if open := n.opened.Load(); open != nil {
		return *open
	}
	return n.wantedPlace()
}

// wantedPlace returns where the node should listen now.
func (n *Self) wantedPlace() place {
	h, _ := n.home()
	if listed := n.listedHome(); listed.Listed {
		h = listed
	}
	return n.placeFor(h)
}

// placeFor applies the settings and the host's present addresses to a home address.
func (n *Self) placeFor(h Home) (p place) {
	c := n.Config()
	p.advertise = c.AdvertiseCandidate()
	if pattern := advertisePattern(c); pattern.IsPattern() {
		found := n.chooser().Resolve(pattern, h.Addr).Addr
		if !found.IsValid() {
			return place{}
		}
		p.advertise = netip.AddrPortFrom(found, pattern.Port).String()
	}
	listen := n.chooser().Resolve(c.Listen, h.Addr).Addr
	p.own = listen
	if !c.Listen.IsPattern() && (!listen.IsValid() || listen.IsUnspecified()) {
		p.own = n.chooseAddress(h, p.advertise)
		if h.KeepsPublic {
			p.public = publicBeside(p.own)
		}
	}
	listen = cmp.Or(listen, p.own)
	if !listen.IsValid() {
		return place{advertise: p.advertise}
	}
	p.listen, p.uplinks = netip.AddrPortFrom(listen, c.ListenPort()), strings.Join(hostaddr.Uplinks(p.own), " ")
	return p
}

// chooseAddress returns the node's address if the setting listen names none, or zero. It takes the first of these that the
// host has:
//   - The advertised address.
//   - The home address.
//   - The address by which the host reaches the cluster. This does not apply if the node advertises the address of a NAT,
//     whose packets arrive by the default route.
//   - The source address of the default route.
func (n *Self) chooseAddress(h Home, advertise string) netip.Addr {
	advertised, _ := netip.ParseAddrPort(advertise)
	if s := n.NATStatus(); candidates.IsName(advertise) && s.Name == advertise {
		advertised = s.At
	}
	for _, addr := range []netip.Addr{advertised.Addr(), h.Addr} {
		if hostaddr.Has(addr) {
			return addr
		}
	}
	var addr netip.Addr
	if advertise == "" {
		addr = n.chooser().Toward(cmp.Or(h.Toward, h.Addr))
	}
	addr = cmp.Or(addr, hostaddr.Outward())
	// A node that used IPv4 waits for an IPv4 address, because IPv6 may come up first at boot.
	usesIPv4 := h.Addr.Is4() || n.Config().Listen.Addr.Is4()
	if !addr.IsValid() && !usesIPv4 {
		return hostaddr.OutwardIPv6()
	}
	return addr
}

// publicBeside returns the source address of the default route, if that address is public and is not own.
func publicBeside(own netip.Addr) netip.Addr {
	if addr := hostaddr.Outward(); addr != own && candidates.Public(addr) {
		return addr
	}
	return netip.Addr{}
}

func (n *Self) chooser() hostaddr.Chooser { return chooserOf(n.Config()) }

func chooserOf(c *config.Config) hostaddr.Chooser {
	return hostaddr.Chooser{Tunnel: c.Tunnel.Interface}
}

// advertisePattern returns the setting advertise if it is a pattern. A word is a DNS name unless an interface has that name.
func advertisePattern(c *config.Config) hostport.Local {
	pattern := c.AdvertisePattern()
	if c.AdvertiseCandidate() != "" && !hostaddr.HasInterface(pattern.Interface) {
		return hostport.Local{}
	}
	return pattern
}

// ListenAddress returns the address of the node-to-node port, or the zero value if the host has no usable address. It does
// not change once the port is open: followAddress restarts the node instead.
func (n *Self) ListenAddress() netip.AddrPort { return n.place().listen }

// LocalAddress is like ListenAddress, but replaces a wildcard address with an actual address of this host. If the host has
// none, it returns the advertised address, or else the wildcard.
func (n *Self) LocalAddress() netip.AddrPort {
	p := n.place()
	return netip.AddrPortFrom(cmp.Or(p.local(), p.listen.Addr()), p.listen.Port())
}

// OfferedAddress returns the listen address that is meant for machines elsewhere. It differs from ListenAddress only on a
// first node that has kept its public address.
func (n *Self) OfferedAddress() netip.AddrPort {
	p := n.place()
	return netip.AddrPortFrom(cmp.Or(p.public, p.listen.Addr()), p.listen.Port())
}

// AdvertiseCandidate returns the setting advertise as HOST:PORT, or "". A pattern is replaced with the host's address.
func (n *Self) AdvertiseCandidate() string { return n.place().advertise }

// ResolveMetrics returns the setting metrics-listen, with the address that its pattern stands for now.
func (n *Self) ResolveMetrics() hostport.Local {
	if !n.Config().MetricsListen.IsPattern() {
		return n.Config().MetricsListen
	}
	h, _ := n.home()
	return n.chooser().Resolve(n.Config().MetricsListen, h.Addr)
}

// UnmatchedSettings returns the settings whose interface or range matches no address of this host, by key.
func UnmatchedSettings(c *config.Config) map[string]hostport.Local {
	settings := map[string]hostport.Local{"listen": c.Listen, "advertise": advertisePattern(c), "metrics-listen": c.MetricsListen}
	maps.DeleteFunc(settings, func(_ string, setting hostport.Local) bool {
		return !setting.IsPattern() || chooserOf(c).Resolve(setting, netip.Addr{}).Addr.IsValid()
	})
	return settings
}

// NoAddressError returns the error for a host whose ListenAddress is zero.
func (n *Self) NoAddressError() error {
	const problem = "this host has no address that other nodes can dial"
	unmatched := UnmatchedSettings(n.Config())
	for _, key := range []string{"listen", "advertise"} {
		if setting, ok := unmatched[key]; ok {
			return api.Errorf(api.CodeConflict, "%s: none matches %s, the value of the setting %s", problem, setting, key).
				WithHint("give the host such an address, or change the setting: " + hint.SetConfig(key, "INTERFACE").Quoted())
		}
	}
	return api.Errorf(api.CodeConflict, problem).WithHint("add a default route, or name the address: " + hint.SetConfig("listen", "IP:9640").Quoted())
}

// LinkAddress returns the IPv4 address that nodes on the same link use as the next hop to this node's containers, even
// if the nodes otherwise talk over IPv6. It returns the zero value if the host has no such address.
func (n *Self) LinkAddress() netip.Addr {
	if a := n.LocalAddress().Addr(); a.Is4() {
		return a
	}
	return hostaddr.Outward()
}

// Advertised returns the address that this node publishes in the replicated state. It is never a DNS name, because
// earlier releases parse it as IP:PORT.
func (n *Self) Advertised() netip.AddrPort {
	at := n.NATStatus().Published(n.OfferedAddress(), n.AdvertiseCandidate())
	if at.Addr().IsUnspecified() {
		return n.LocalAddress()
	}
	return at
}

// RaftAddress is the advertised address in the form that the store uses.
func (n *Self) RaftAddress() string { return peer.RaftAddress(n.id.ID, n.Advertised().String()) }

// statusFile is the file in the data directory that stores the NAT status.
const statusFile = "reached.json"

// NATStatus returns the saved result of the last NAT probe. The result says whether other nodes can dial this node, and
// at which address.
func (n *Self) NATStatus() candidates.Status { return candidates.LoadStatus(n.Path(statusFile)) }

// SaveNATStatus writes the NAT status to disk.
func (n *Self) SaveNATStatus(s candidates.Status) error { return s.Save(n.Path(statusFile)) }

// Hidden reports whether the others cannot dial this node.
func (n *Self) Hidden() bool { return n.NATStatus().Hidden }

// ResolveAdvertised resolves the "advertise" setting if it is a DNS name. It saves the resulting IP address for
// Advertised to return.
func (n *Self) ResolveAdvertised(ctx context.Context) {
	name := n.AdvertiseCandidate()
	if !candidates.IsName(name) {
		return
	}
	old := n.NATStatus()
	now := old.Resolved(ctx, n.OfferedAddress(), name, candidates.Resolve)
	if now.Name != name {
		n.log.Warn("the advertised name does not resolve yet: publishing the host's address", "name", name)
	}
	if now == old {
		return
	}
	if err := n.SaveNATStatus(now); err != nil {
		n.log.Warn("cannot save the NAT status", "err", err)
	}
}
