package trace

import (
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nlx"
)

// ContainerLink returns the container's interface. Its index is 0 if it does not exist or could not be read.
func (f *Facts) ContainerLink() (l nlx.Link) {
	if f.Container != nil {
		l, _ = f.Container.Link(f.Ifname)
	}
	return l
}

// containerLink adds the hop for the container's interface. It reports whether the container could be read.
func (p *path) containerLink() bool {
	f := p.f
	if f.Container == nil {
		v := unknown("cannot enter the container's network namespace: %s", f.ContainerErr)
		p.add(whatInterface, f.Local.String(), v)
		return false
	}
	v := worst(f.containerLinkState(), tc(f.Container, f.Ifname, "egress"), tc(f.Container, f.Ifname, "ingress"))
	p.add(whatInterface, f.Local.String(), v)
	return true
}

func (f *Facts) containerLinkState() verdict {
	l, hostLink := f.ContainerLink(), f.link(f.HostIfname)
	mac := l.HardwareAddr.String()
	switch {
	case l.Index == 0: // The container's program may have renamed it.
		return broken(cause.ContainerLinkDown, f.repair(), "%s has no interface %s", f.Local, l.Name).traceOnly()
	case !l.Up():
		return broken(cause.ContainerLinkDown, f.repair(), "%s is down in %s", l.Name, f.Local)
	case !f.Container.HasAddress(l.Name, f.Local.Address):
		return broken(cause.ContainerAddress, f.repair(), "%s of %s lacks its address %s", l.Name, f.Local, f.Local.Address)
	case mac != "" && f.MAC != "" && mac != f.MAC:
		return broken(cause.ContainerMAC, f.repair(),
			"%s of %s has the MAC address %s instead of %s, so the source filter drops its packets "+
				"(the label stellar.io/mac sets another)", l.Name, f.Local, mac, f.MAC)
	case !l.Running() && hostLink.Index != 0 && !hostLink.Up():
		return unknown("%s has no carrier: its host end is down", l.Name)
	case !l.Running():
		return broken(cause.ContainerLinkDown, f.repair(), "%s of %s has no carrier", l.Name, f.Local)
	}
	return fine("%s %s, mtu %d", l.Name, f.Local.Address, l.MTU)
}
