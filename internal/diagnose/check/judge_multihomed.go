package check

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nlx"
)

// Target is an address that a container in several networks must have a route to.
type Target struct {
	What string // for people
	Addr netip.Addr
	By   []string // the interfaces that lead there

	Way nlx.Lookup // what was found
}

// misrouted reports whether a lookup fails, or leaves by one of Stellar's interfaces outside of
// allowed. Other interfaces, such as a VPN's, are the program's choice.
func (in Inside) misrouted(w nlx.Lookup, allowed ...string) bool {
	dev := in.LinkName(w.Index)
	return w.Err != nil || !slices.Contains(allowed, dev) && (dev == in.Ifname || slices.Contains(in.Siblings, dev))
}

// missedTarget describes the first target that the container does not reach; "" if there is none.
func (in Inside) missedTarget() string {
	for _, t := range in.Targets {
		switch {
		case t.Way.Err != nil:
			return fmt.Sprintf("%s has no route to %s (%s): %v", in.Who, t.What, t.Addr, t.Way.Err)
		case in.misrouted(t.Way, t.By...):
			return fmt.Sprintf("%s lacks the route to %s (%s) by %s: it sends by %s, which does not lead there", in.Who, t.What, t.Addr, strings.Join(t.By, " or "), in.LinkName(t.Way.Index))
		}
	}
	return ""
}

// strayReplies describes why replies may leave by another interface than the one with their source
// address; "" if they do not.
func (in Inside) strayReplies() string {
	if in.Reply == nil || in.Rules == nil {
		return ""
	}
	hasRule := slices.ContainsFunc(in.Rules, func(r nlx.PolicyRule) bool { return r.Lookup && r.Src == netip.PrefixFrom(in.Address, 32) })
	foreign := in.Reply.Err == nil && in.Reply.Index != in.Own.Index
	switch {
	case !hasRule && (len(in.Siblings) > 0 || foreign):
		return fmt.Sprintf("%s lacks the source rule for %s of network %s: its replies may leave by another interface than %s, and are dropped there", in.Who, in.Address, in.Network, in.Ifname)
	case hasRule && in.misrouted(*in.Reply, in.Ifname):
		return fmt.Sprintf("%s lacks the route of its source rule for %s of network %s: its replies may leave by another interface than %s, and are dropped there", in.Who, in.Address, in.Network, in.Ifname)
	}
	return ""
}

// multihomed judges the routes that a container needs beside another interface.
func (j *judgement) multihomed(in Inside, mend string) {
	for _, problem := range []string{in.missedTarget(), in.strayReplies()} {
		if problem != "" {
			j.error(cause.ContainerRoute, in.Who, problem, mend)
		}
	}
}
