package trace

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
)

// BridgeFindings evaluates only the bridge, which a node has even without containers.
func BridgeFindings(f *Facts) []api.CheckFinding {
	p := &path{f: f}
	p.bridge()
	return p.findings
}

// bridge adds the hop for the bridge, and reports whether it exists.
func (p *path) bridge() bool {
	p.add(whatBridge, p.f.BridgeName, p.f.bridgeState())
	return p.f.link(p.f.BridgeName).Index != 0
}

func (f *Facts) bridgeState() verdict {
	switch l := f.link(f.BridgeName); {
	case l.Index == 0:
		return broken(cause.BridgeMissing, cause.FixRestart(), "the bridge %s does not exist", l.Name)
	case l.Kind != "bridge":
		fix := "choose another name for the bridge: " + hint.SetConfig("bridge", "NAME").String()
		return broken(cause.BridgeMissing, fix, "%s exists, but is not a bridge", l.Name)
	case !l.Up():
		return broken(cause.BridgeDown, f.unlessAgentDown(cause.FixLinkDown(l.Name)), "the bridge %s is down", l.Name)
	case f.IPv6: // No interface has the gateway's address.
		return fine("up")
	case !f.Switched && f.Gateway.IsValid() && !f.Host.HasAddress(l.Name, f.Gateway):
		return broken(cause.BridgeDown, cause.FixRestart(), "the bridge %s lacks the gateway's address %s", l.Name, f.Gateway)
	}
	return fine("up, %s", f.Gateway)
}

// fdb adds the hop for the bridge's entry of a container, whose frames should go to the port want.
func (p *path) fdb(container api.TraceEnd, mac, want string) {
	port := p.f.Host.BridgePort(p.f.BridgeName, mac)
	v := fine("%s on port %s", mac, port)
	switch {
	case mac == "" || want == "":
		v = unknown("the MAC address of %s is unknown", container)
	case port == "":
		v = fine("%s not learned yet: frames are flooded", mac)
	case port != want:
		v = broken(cause.FDB, cause.FixFDB(mac, want), "%s sends the frames for %s (%s) to %s instead of %s",
			p.f.BridgeName, container, mac, port, want)
	}
	p.add(whatFDB, container.String(), v)
}
