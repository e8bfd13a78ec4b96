package netsetup

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// Some images and proxy configurations hard-code the address of Docker's DNS server, 127.0.0.11. Spec.DockerResolver
// redirects their queries to Stellar's DNS server, using a route and a NAT rule inside the container:
//
//	local 127.0.0.11 dev lo table local src ADDR
//	table ip stellar { chain dns { type nat hook output; ip daddr 127.0.0.11 th dport 53 dnat to DNS } }
//
// The route gives each query the endpoint's address as its source, so no packet leaves with a loopback address.
// route_localnet can therefore stay off, and the container's loopback services remain unreachable from outside. The
// redirection needs no listening socket, so the container can still bind port 53.

func (a *attachment) addDockerResolver() error {
	if !a.spec.DockerResolver || !a.links.cfg.DNS {
		return nil
	}
	address := single(dockerstate.EmbeddedResolver)
	if err := a.guest.RouteReplace(&netlink.Route{
		LinkIndex: loIndex, Dst: nlx.IPNet(address), Src: a.spec.Addr.AsSlice(),
		Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST, Protocol: protocol,
	}); err != nil {
		return fmt.Errorf("add route %s: %w", address, err)
	}
	tables := noderules.ResolverTable(dockerstate.EmbeddedResolver, a.links.cfg.Gateway)
	keeper := rules.New(int(a.spec.NS.file.Fd()))
	defer keeper.Close()
	section := keeper.Section(layout.Table, func() {}, rules.IPv4)
	if a.t.Adopted { // replacing a table is slow
		if missing, _, err := section.Missing(tables); err == nil && len(missing) == 0 {
			return nil
		}
	}
	return section.Sync(tables, nil)
}

// HasDockerResolver reports whether a container's namespace has the rules of Spec.DockerResolver.
func HasDockerResolver(ns netns.NsHandle) (bool, error) {
	keeper := rules.New(int(ns))
	defer keeper.Close()
	return keeper.HasChain(rules.IPv4, layout.Table, layout.Resolver)
}
