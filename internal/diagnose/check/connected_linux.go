package check

import (
	"errors"
	"net"
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/rules"
)

// discardPort belongs to the discard protocol (RFC 863), so a receiver ignores the probe.
const discardPort = 9

// inspectConnected fills in the observed fields of in.Connected. It does nothing outside a connected network.
func (in *ContainerInterface) inspectConnected(ns netns.NsHandle) error {
	c := &in.Connected
	if !c.Address.IsValid() {
		return nil
	}
	keeper := rules.New(int(ns))
	defer keeper.Close()
	translates, err := keeper.HasChain(rules.IPv4, layout.LinkTable(in.Ifname), layout.LinkRequests)
	if err != nil {
		return err
	}
	c.LacksTranslation = !translates
	return nsx.Do(ns, func() error {
		// Report the firewall only if it blocks Stellar's subnet but allows Docker's. If it blocks both, the container
		// would be just as isolated without Stellar, so assume that the user wants this.
		c.FirewallBlocks = firewallDrops(neighbourOf(in.Address)) && !firewallDrops(neighbourOf(c.Address))
		return nil
	})
}

// firewallDrops sends an empty datagram, and reports whether a firewall in the caller's network namespace dropped it.
func firewallDrops(to netip.Addr) bool {
	conn, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, discardPort)))
	if err != nil {
		return false // A missing route is a separate finding.
	}
	defer conn.Close()
	_, err = conn.Write(nil)
	return errors.Is(err, unix.EPERM)
}
