package routes

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netns"
)

// Look compares the kernel's table with what is wanted, once, and changes nothing: for
// those who have no Manager, or whose Manager does not run. It covers IPv4 only.
func Look(namespace int, w Wants) ([]Status, []Condition, error) {
	w.IPv6 = netip.Prefix{}
	return look(namespace, w)
}

// LookIPv6 is like Look for the IPv6 routes.
func LookIPv6(namespace int, w Wants) ([]Status, error) {
	all, _, err := look(namespace, w)
	return slices.DeleteFunc(all, func(s Status) bool { return s.Destination.Addr().Is4() }), err
}

func look(namespace int, w Wants) ([]Status, []Condition, error) {
	k, err := openKernel(netns.NsHandle(namespace))
	if err != nil {
		return nil, nil, err
	}
	defer k.Close()
	m := New(Config{Namespace: namespace, Wants: func() Wants { return w }})
	r := newRound(m, k)
	r.noIPv6Left = true
	if _, err := r.run(true); err != nil {
		return nil, nil, err
	}
	return m.Status(), m.Conditions(), nil
}
