package netsetup

import (
	"bytes"
	"fmt"
	"net"
	"slices"

	"stellar.io/stellar/internal/linux/nlx"
)

// claimMAC checks the wanted MAC address before anything is created. A duplicate on the bridge
// misdirects packets for both, and the bridge's own cuts off the host. An endpoint keeps its current one.
func (ls *endpointLinks) claimMAC(host *nlx.Conn, spec Spec, network localNetwork) (done func(), err error) {
	if old, ok := ls.table.get(spec.Owner); ok && bytes.Equal(old.MAC, spec.MAC) {
		return func() {}, nil
	}
	done, by := ls.table.claim(spec.Owner, spec.MAC)
	if done == nil {
		return nil, fmt.Errorf("%w: %s belongs to container %s", ErrMACTaken, spec.MAC, by)
	}
	whose := reservedFor(spec.MAC, spec.Addr, network.Subnet)
	if whose == "" && !network.routed && !bytes.Equal(spec.MAC, MACFor(spec.Addr)) { // somebody chose it
		whose, err = ls.foreignPort(host, spec.MAC)
	}
	if whose != "" {
		err = fmt.Errorf("%w: %s belongs to %s", ErrMACTaken, spec.MAC, whose)
	}
	if err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// foreignPort names the port with the hardware address that somebody else has put on
// the bridge, "" if there is none.
func (ls *endpointLinks) foreignPort(host *nlx.Conn, mac net.HardwareAddr) (string, error) {
	links, err := host.LinkList()
	if err != nil {
		return "", err
	}
	bridge := slices.IndexFunc(links, func(l nlx.Link) bool { return l.Name == ls.cfg.Bridge })
	for _, l := range links {
		if bridge >= 0 && l.MasterIndex == links[bridge].Index && bytes.Equal(l.HardwareAddr, mac) {
			return "interface " + l.Name + " on " + ls.cfg.Bridge, nil
		}
	}
	return "", nil
}
