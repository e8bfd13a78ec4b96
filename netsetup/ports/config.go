package ports

import (
	"net"
	"net/netip"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// TableName is the name of the nftables tables for published ports.
const TableName = layout.PortsTable

var privateNets = publish.PrivateRanges(publish.Both)

// Config configures a Publisher. It is not changed after New.
type Config struct {
	Keeper *rules.Keeper
	// Gateway is a host address to which every container can send replies.
	Gateway netip.Addr
	// DNS is the address of Stellar's DNS server, if any. Port 53 of that address is never published.
	DNS netip.Addr
	// Group is the interface group of the containers' links, encoded for nftables.
	Group []byte
	// BridgeMAC is the MAC address of the containers' bridge, or nil without a bridge.
	BridgeMAC net.HardwareAddr
	// BridgeSubnet is the subnet of the containers' bridge, or zero if it is unknown.
	BridgeSubnet netip.Prefix
	// IsContainer reports whether an address is in one of this node's subnets. A nil function matches no address.
	IsContainer func(netip.Addr) bool
	// IPv6Rules returns a function that checks a container's port against other programs' IPv6 NAT rules. That function
	// returns a description of the conflicting rule, or "". The check is skipped if IPv6Rules is nil or returns nil.
	IPv6Rules func(to netip.Addr) (func(publish.Port) string, error)
	// InHost runs fn in the host's network namespace.
	InHost func(fn func() error) error
	// FD is a descriptor of the host's network namespace, or -1 for the process's own namespace.
	FD int
	// Repaired is called after another program's change to the tables has been undone. It must not block.
	Repaired func()
	// Moved is called when a published port may lead to a different container than before, or an IPv6 port has failed
	// to open. It must not block. It should schedule a call of Publisher.Forget, which deletes outdated conntrack
	// entries and retries the failed ports.
	Moved func()
}

func (c Config) tables() []rules.Table {
	return noderules.PublishedTables(noderules.Published{
		Gateway: c.Gateway, DNS: c.DNS, Group: c.Group, BridgeMAC: c.BridgeMAC, BridgeSubnet: c.BridgeSubnet, RewriteRefused: !c.Keeper.CanRewrite(),
	})
}
