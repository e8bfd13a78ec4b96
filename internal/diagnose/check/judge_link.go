package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/linux/nlx"
)

// repair returns the fix for something that the agent maintains. If the agent is down, starting it restores everything.
func (f Facts) repair(fix string) string {
	if f.AgentDown != "" {
		return cause.FixRestart()
	}
	return fix
}

// links judges the interfaces of the host.
func (j *judgement) links() {
	f := j.f
	for _, name := range f.Uplinks {
		switch l, ok := f.Link(name); {
		case !ok:
		case !l.Up():
			j.errorFix(cause.UplinkDown, name, fmt.Sprintf("%s, which leads to the other nodes, is down", name), cause.FixUplinkDown(name))
		case !l.Running():
			j.error(cause.UplinkDown, name, fmt.Sprintf("%s, which leads to the other nodes, has no carrier", name), cause.FixCarrier(name))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(f.Unmatched)) {
		j.error(cause.NodeAddress, key, fmt.Sprintf("no address of this host matches %s, the value of the setting %s", f.Unmatched[key], key),
			"give the host such an address, or change the setting: "+hint.SetConfig(key, "INTERFACE").String())
	}
	// The snapshot has IPv4 addresses only.
	if a := f.Address.Addr(); a.Is4() && f.Addrs != nil && !slices.ContainsFunc(f.Addrs, func(o nlx.Addr) bool { return o.Prefix.Addr() == a }) {
		j.error(cause.NodeAddress, a.String(), fmt.Sprintf("no interface has %s, the address that this node advertises", a), "advertise an address that this host has: "+hint.SetConfig("advertise", "ADDRESS").String())
	}
	if a, at := f.Advertised.Addr(), f.Listen.Addr(); at.IsValid() && !at.IsUnspecified() && at != a && slices.ContainsFunc(f.Addrs, func(o nlx.Addr) bool { return o.Prefix.Addr() == a }) {
		j.error(cause.NodeAddress, a.String(), fmt.Sprintf("this node advertises %s, an address of its own, but listens only at %s", f.Advertised, f.Listen),
			hint.SetConfig("listen", f.Advertised.String()).String())
	}
}

// uplinkMTU reports the containers whose MTU is above the MTU of the default route's interface.
func (j *judgement) uplinkMTU() {
	uplink, ok := j.f.DefaultLink()
	if !ok || uplink.MTU == 0 {
		return
	}
	var names []string
	largest := 0
	for _, e := range slices.Concat(j.f.Endpoints, j.f.Beside) {
		if l, ok := j.f.Link(e.HostIfname); ok && l.MTU > uplink.MTU {
			names, largest = appendOnce(names, j.f.nameOf(e.Owner.Namespace+"/"+e.Owner.ID)), max(largest, l.MTU)
		}
	}
	if len(names) > 0 {
		message := fmt.Sprintf("the MTU of %s is %d, but containers have %d: large incoming packets are lost", uplink.Name, uplink.MTU, largest)
		found := newFinding(cause.Error, cause.PathMTU, uplink.Name, message, cause.FixUplinkMTU(uplink.Name, largest))
		j.record(affecting(found, "container", names))
	}
}

func (j *judgement) forwarding() {
	doors := j.f.doors()
	var off, fixes []string
	for i, name := range slices.Concat(doors, j.f.forwarders()) {
		if !j.f.forwards(name) && j.f.Subnet.IsValid() {
			off, fixes = append(off, name), append(fixes, cause.FixForwarding(name, i >= len(doors)))
		}
	}
	if len(off) == 1 {
		j.error(cause.Forwarding, off[0], "IP forwarding is off on "+off[0], j.f.repair(fixes[0]))
	} else if len(off) > 1 {
		fix := cause.Fix{Text: j.f.repair(strings.Join(fixes, " && "))}
		j.record(affecting(newFinding(cause.Error, cause.Forwarding, off[0], "IP forwarding is off", fix), "interface", off))
	}
}
