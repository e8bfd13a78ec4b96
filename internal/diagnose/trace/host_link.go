package trace

import "stellar.io/stellar/internal/base/cause"

// hostLink adds the hop for the host's end of the container's veth pair.
func (p *path) hostLink() {
	f, dev := p.f, p.f.HostIfname
	v := worst(f.hostLinkState(), tc(f.Host, dev, "ingress"), tc(f.Host, dev, "egress")).about(f.Local.String())
	if v.code == cause.TCDrop && !v.isBroken() { // Only Stellar should configure this interface.
		v = v.asWarning()
	}
	netdev := p.firewall(f.Host.Filters, p.outgoing(dev, dev), hooksOf("netdev", "ingress", "egress"), cause.IngressDrop)
	p.add(whatHostEnd, dev, worst(v, netdev))
}

func (f *Facts) hostLinkState() verdict {
	l := f.link(f.HostIfname)
	name, master := l.Name+", the host interface of "+f.Local.String()+",", f.Host.LinkName(l.MasterIndex)
	switch {
	case l.Name == "":
		return unknown("not known")
	case l.Index == 0:
		return broken(cause.HostLinkDown, f.repair(), "%s does not exist", name)
	case !l.Up():
		return broken(cause.HostLinkDown, f.repair(), "%s is down", name)
	case f.Routed && master != "":
		return broken(cause.HostLinkBridge, f.unlessAgentDown(cause.FixEnslaved(l.Name)),
			"%s is a port of %s, so its packets do not reach the host", name, master)
	case !f.Routed && f.link(f.BridgeName).Index == 0:
		return unknown("%s has no bridge", l.Name)
	case !f.Routed && master != f.BridgeName:
		return broken(cause.HostLinkBridge, f.repair(), "%s is not a port of %s", name, f.BridgeName)
	case !l.Running() && f.ContainerLink().Index == 0:
		return broken(cause.ContainerLinkDown, f.repair(), "%s has no carrier: the container's end is down", name)
	case !l.Running(): // The hop of the container's interface names the cause.
		return unknown("%s has no carrier: the container's end is down", l.Name)
	case f.Routed:
		return fine("up")
	case !l.Forwarding && f.link(master).Up():
		return broken(cause.HostLinkBridge, "bridge link set dev "+l.Name+" state 3",
			"%s is not in the forwarding state on %s", name, master)
	case f.Switched && l.Isolated && f.link(f.RemoteIfname).Isolated:
		return broken(cause.BridgeDrop, "bridge link set dev "+l.Name+" isolated off",
			"%s and %s are isolated from each other", l.Name, f.RemoteIfname)
	}
	return fine("up, port of %s", master)
}
