package check

import (
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
)

// Source is a temporary endpoint of this node.
type Source struct {
	Network    string
	Internal   bool
	Addr       netip.Addr
	HostIfname string
}

// sender stands for the containers of one network.
type sender struct {
	addr     netip.Addr
	door     string // see Facts.door
	internal bool
}

// Exit is the kernel's decision about a container's packets to the outside.
type Exit struct {
	from   sender
	answer nlx.Lookup
}

// senders returns one for the default network, and then those of named networks: the temporary
// endpoints, or else containers. The node has a subnet.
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
	if len(f.Temporary) == 0 && len(f.Beside) > 0 { // whether its network is internal is not known
		out = append(out, sender{f.Beside[0].Addr, f.Beside[0].HostIfname, true})
	}
	for _, s := range f.Docker.Senders {
		out = append(out, sender{s.Addr, s.HostIfname, s.Internal})
	}
	return out
}
