package check

import (
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
)

// Source is a temporary endpoint or a container on this node, whose address is used to evaluate routes and firewall
// rules.
type Source struct {
	Network    string
	Internal   bool
	Addr       netip.Addr
	HostIfname string
}

// sender is a sample source address that represents all local containers of one network.
type sender struct {
	addr     netip.Addr
	door     string // the host interface on which the sender's packets arrive
	internal bool
}

// Exit is the kernel's route lookup for a container's packet to the outside.
type Exit struct {
	from   sender
	answer nlx.Lookup
}

// senders returns the sender for the default network, followed by senders for named networks and for managed Docker
// networks. The node must have a subnet.
func (f Facts) senders() []sender {
	first := f.guests()[0]
	out := []sender{{addr: first.addr, door: f.door(first)}}
	for _, s := range f.Temporary {
		switch {
		case !f.Subnet.Contains(s.Addr):
			out = append(out, sender{s.Addr, s.HostIfname, s.Internal})
		case f.Routed:
			out[0] = sender{addr: s.Addr, door: s.HostIfname}
		}
	}
	if len(f.Temporary) == 0 && len(f.Beside) > 0 { // The container's network may be internal, so assume that it is.
		out = append(out, sender{f.Beside[0].Addr, f.Beside[0].HostIfname, true})
	}
	for _, s := range f.Docker.Senders {
		out = append(out, sender{s.Addr, s.HostIfname, s.Internal})
	}
	return out
}
