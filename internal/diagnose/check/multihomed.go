package check

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nlx"
)

// Target is an address to which a container needs a route. Targets are checked only for containers in several networks.
type Target struct {
	What string // describes the target in messages
	Addr netip.Addr
	By   []string // the container's interfaces that may be used for the target

	Way nlx.Lookup // the result of the route lookup in the container
}

// misrouted reports whether a route lookup has failed, or has chosen a Stellar interface that is not in allowed. It
// accepts any other interface, such as a VPN's, because the container's program may have set it up on purpose.
func (in Inside) misrouted(w nlx.Lookup, allowed ...string) bool {
	dev := in.LinkName(w.Index)
	isStellars := dev == in.Ifname || slices.Contains(in.Siblings, dev)
	wrongInterface := isStellars && !slices.Contains(allowed, dev)
	return w.Err != nil || wrongInterface
}

// missedTarget describes the first target to which the container has no correct route. It returns "" if all routes are
// correct.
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

// strayReplies checks that replies leave by the interface that has their source address. It returns a description of
// the problem, or "" if there is none.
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

// multihomed checks the additional routes and source rules of a container with several interfaces.
func (j *judgement) multihomed(in Inside, fix string) {
	for _, problem := range []string{in.missedTarget(), in.strayReplies()} {
		if problem != "" {
			j.error(cause.ContainerRoute, in.Who, problem, fix)
		}
	}
}
