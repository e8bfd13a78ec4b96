package ports

import (
	"net"
	"net/netip"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// TableName is that of the nftables tables.
const TableName = layout.PortsTable

var privateNets = publish.PrivateRanges(publish.Both)

// Config is what a Publisher needs. It is not changed after New.
type Config struct {
	Keeper *rules.Keeper
	// Gateway is an address of the host that all containers can answer to.
	Gateway netip.Addr
	// DNS is the address of Stellar's DNS server, whose port 53 is never published; zero: none.
	DNS netip.Addr
	// Group is that of the links that lead to containers, as nftables has it.
	Group []byte
	// BridgeMAC is that of the bridge that the containers are on; nil: there is none.
	BridgeMAC net.HardwareAddr
	// BridgeSubnet has the addresses that those containers reach without the gateway; zero: unknown.
	BridgeSubnet netip.Prefix
	// IsContainer reports whether an address is in one of this node's subnets. Nil: none is.
	IsContainer func(netip.Addr) bool
	// IPv6Rules returns a function that names another program's NAT rule which takes the IPv6 clients
	// of a port that an address is to publish, or "". Either function may be nil: there is none.
	IPv6Rules func(to netip.Addr) (func(publish.Port) string, error)
	// InHost runs fn in the host's network namespace.
	InHost func(fn func() error) error
	// FD is a descriptor of that namespace, -1 the process's own.
	FD int
	// Repaired is called when others had changed the tables; it must not block.
	Repaired func()
	// Moved is called when Forget has something to do; it must not block.
	Moved func()
}

func (c Config) tables() []rules.Table {
	return noderules.PublishedTables(noderules.Published{
		Gateway: c.Gateway, DNS: c.DNS, Group: c.Group, BridgeMAC: c.BridgeMAC, BridgeSubnet: c.BridgeSubnet, RewriteRefused: !c.Keeper.CanRewrite(),
	})
}
