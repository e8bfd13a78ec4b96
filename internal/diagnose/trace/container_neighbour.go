package trace

import "stellar.io/stellar/internal/base/cause"

// containerNeighbour adds the hop for the MAC address to which the container sends.
func (p *path) containerNeighbour() {
	p.add(whatNeighbour, p.f.Local.String(), p.f.nextHopInContainer())
}

func (f *Facts) nextHopInContainer() verdict {
	addr := f.routeInContainer().NextHop(f.Remote.Address)
	if !addr.IsValid() || f.ContainerLink().Index == 0 {
		return unknown("no next hop")
	}
	owner := f.gatewayDev()
	want := f.link(owner).HardwareAddr.String()
	if f.Switched && addr == f.Remote.Address {
		owner, want = f.Remote.String(), f.RemoteMAC
	}
	fix := f.inContainer("ip neigh del %s dev %s", addr, f.Ifname)
	if f.staticGateway() {
		fix = f.repair()
	}
	switch n := f.Container.Neighbour(f.Ifname, addr); {
	case n.MAC != "" && want != "" && n.MAC != want:
		v := broken(cause.ContainerNeighbour, fix, "the neighbour entry of %s for %s is %s, but %s has %s",
			f.Local, addr, n.MAC, owner, want)
		if !n.Permanent { // The kernel corrects a learned entry.
			return v.traceOnly()
		}
		return v
	case n.MAC == "" && f.staticGateway() && addr == f.Gateway: // The host answers no request for that address.
		return broken(cause.ContainerNeighbour, fix, "%s lacks the static neighbour entry for its gateway %s", f.Local, addr)
	case n.Failed:
		return warning(cause.ContainerNeighbour, "", "%s did not answer the container's last %s request", addr, resolution(addr))
	case !n.Exists:
		return fine("%s, no neighbour entry yet", addr)
	default:
		return fine("%s at %s", addr, n.MAC)
	}
}
