package trace

import (
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nlx"
)

// uplink adds the hop for the interface to other machines. side is "ingress" or "egress".
func (p *path) uplink(l nlx.Link, side string) {
	f := p.f
	if l.Name == "" {
		return
	}
	v, pkt := uplinkState(l), p.incoming(l.Name, "")
	if side == "egress" {
		v, pkt = worst(v, f.uplinkMTU(l, f.ContainerLink().MTU)), p.outgoing("", l.Name)
	}
	netdev := p.firewall(f.Host.Filters, pkt, hooksOf("netdev", side), cause.IngressDrop)
	p.add(whatUplink, l.Name, worst(v, netdev, tc(f.Host, l.Name, side)))
}

// UplinkFindings evaluates the state of f.Uplinks. containerMTU is the largest MTU of the node's containers.
func UplinkFindings(f *Facts, containerMTU int) []api.CheckFinding {
	p := &path{f: f}
	for _, dev := range f.Uplinks {
		p.add(whatUplink, dev, worst(uplinkState(f.link(dev)), f.uplinkMTU(f.link(dev), containerMTU)))
	}
	return p.findings
}

func uplinkState(l nlx.Link) verdict {
	switch {
	case l.Index == 0:
		return broken(cause.UplinkDown, "", "the uplink %s does not exist", l.Name).traceOnly()
	case !l.Up():
		return brokenFix(cause.UplinkDown, cause.FixUplinkDown(l.Name), "the uplink %s is down", l.Name)
	case !l.Running():
		return broken(cause.UplinkDown, cause.FixCarrier(l.Name), "the uplink %s has no carrier", l.Name)
	}
	return fine("up, mtu %d", l.MTU)
}

// uplinkMTU compares the containers' MTU with an uplink's MTU. Only the default route's interface counts; see
// host.Snapshot.DefaultLink.
func (f *Facts) uplinkMTU(l nlx.Link, containerMTU int) verdict {
	if containerMTU <= l.MTU {
		return fine("")
	}
	if byDefault, _ := f.Host.DefaultLink(); byDefault.Name != l.Name {
		return fine("")
	}
	return brokenFix(cause.PathMTU, cause.FixUplinkMTU(l.Name, containerMTU),
		"the MTU of %s is %d, but containers have %d: large incoming packets are lost", l.Name, l.MTU, containerMTU)
}

// PathMTU returns the finding for a path that passes only smaller packets than the sender's MTU.
func PathMTU(destination string, passes, senderMTU int) cause.Finding {
	return cause.Finding{
		Code: cause.PathMTU, Mend: cause.FixPathMTU(passes),
		Message: fmt.Sprintf("packets larger than %d bytes do not reach %s, but the sender's MTU is %d",
			passes, destination, senderMTU),
	}
}
