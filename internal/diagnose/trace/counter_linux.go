package trace

import (
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/nlx"
)

// Counters reads what has passed the interfaces of this node's part, from the local
// end to the wire. An interface that is not there is left out.
func Counters(f *Facts) []api.TraceCounter {
	var out []api.TraceCounter
	read := func(ns int, dev, name string, towards bool) {
		if dev == "" {
			return
		}
		c, err := nlx.Dial(netns.NsHandle(ns), unix.NETLINK_ROUTE)
		if err != nil {
			return
		}
		defer c.Close()
		l, err := c.LinkByName(dev)
		if err != nil {
			return
		}
		n := api.TraceCounter{Name: name, Leave: l.Statistics.RxPackets, Enter: l.Statistics.TxPackets}
		if !towards { // This interface transmits the packets that Local sends.
			n.Leave, n.Enter = n.Enter, n.Leave
		}
		out = append(out, n)
	}
	if f.NS >= 0 {
		read(f.NS, f.Ifname, f.Ifname+" in "+f.Local.String(), false)
	}
	read(-1, f.HostIfname, f.HostIfname+" on "+f.Node, true)
	if !f.SameNode {
		if f.HostIfname != "" && !f.Routed {
			read(-1, f.BridgeName, f.BridgeName+" on "+f.Node, true)
		}
		read(-1, f.Uplink().Name, f.Uplink().Name+" on "+f.Node, false)
	}
	return out
}
