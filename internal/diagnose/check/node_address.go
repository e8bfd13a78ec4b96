package check

import (
	"fmt"
	"maps"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/linux/nlx"
)

// nodeAddress reports the faults of the address at which other nodes reach this one.
func (j *judgement) nodeAddress() {
	f := j.f
	for _, key := range slices.Sorted(maps.Keys(f.Unmatched)) {
		message := fmt.Sprintf("no address of this host matches %s, the value of the setting %s", f.Unmatched[key], key)
		fix := "give the host such an address, or change the setting: " + hint.SetConfig(key, "INTERFACE").String()
		j.error(cause.NodeAddress, key, message, fix)
	}
	own, advertised, listen := f.Address.Addr(), f.Advertised.Addr(), f.Listen.Addr()
	if own.Is4() && f.Addrs != nil && f.LinkWith(own) == "" { // The snapshot has only IPv4 addresses.
		message := fmt.Sprintf("no interface has %s, the address that this node advertises", own)
		fix := "advertise an address that this host has: " + hint.SetConfig("advertise", "ADDRESS").String()
		j.error(cause.NodeAddress, own.String(), message, fix)
	}
	listensElsewhere := listen.IsValid() && !listen.IsUnspecified() && listen != advertised
	if listensElsewhere && f.LinkWith(advertised) != "" {
		message := fmt.Sprintf("this node advertises %s, an address of its own, but listens only at %s",
			f.Advertised, f.Listen)
		j.error(cause.NodeAddress, advertised.String(), message, hint.SetConfig("listen", f.Advertised.String()).String())
	}
	for _, mac := range f.Answers[own] {
		if !slices.ContainsFunc(f.Links, func(l nlx.Link) bool { return l.HardwareAddr.String() == mac }) {
			message := fmt.Sprintf("another machine, %s, answers ARP for this node's address %s", mac, own)
			j.error(cause.AddressDuplicate, own.String(), message, cause.FixDuplicate(own, f.LinkWith(own)))
		}
	}
}
