package netsetup

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/rules"
)

// Images and proxy configurations name Docker's DNS server, 127.0.0.11. With Spec.DockerResolver, the
// container's namespace has:
//
//	local 127.0.0.11 dev lo table local src ADDR
//	table ip stellar { chain dns { type nat hook output; ip daddr 127.0.0.11 th dport 53 dnat to DNS } }
//
// The route gives a query the endpoint's address as its source. So no packet on the link has a loopback
// address, route_localnet stays off, and the kernel keeps others from the container's loopback. No socket
// is involved, so the container can bind port 53.

// resolverPriority is just before the container's own destination NAT.
const resolverPriority = -101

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
	chain := rules.Chain{Name: chainDNS, Type: rules.NAT, Hook: rules.Output, Priority: resolverPriority}
	for _, number := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		chain.Rules = append(chain.Rules, rules.NewRule("Docker's DNS address", rules.Destination.Within(address),
			rules.Protocol.Is(number), rules.DestPort.Is(port16(dnsPort)...), rules.SendToAddr(a.links.cfg.Gateway)))
	}
	tables := []rules.Table{{Family: rules.IPv4, Chains: []rules.Chain{chain}, IPv4Only: true}}
	keeper := rules.New(int(a.spec.NS.file.Fd()))
	defer keeper.Close()
	section := keeper.Section(tablesName, func() {}, rules.IPv4)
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
	return keeper.HasChain(rules.IPv4, tablesName, chainDNS)
}
