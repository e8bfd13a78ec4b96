package check

import (
	"context"
	"fmt"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// guardLooks is how many times the ruleset is inspected before a rule counts as missing. The inspections are `settle`
// apart, because a running agent restores a rule within about a second.
const (
	guardLooks        = 7
	guardLooksNoAgent = 2
)

// guard looks at our own tables. Without a container they keep nobody from anything.
func (c *collector) guard(ctx context.Context) error {
	if !c.f.Subnet.IsValid() || len(c.f.Endpoints) == 0 {
		return nil
	}
	mode, looks := ipam.ModeBridge, guardLooks
	if c.f.Routed {
		mode = ipam.ModeRouted
	}
	if c.f.AgentDown != "" {
		looks = guardLooksNoAgent
	}
	lacks, err := netsetup.LookGuard(-1, mode)
	for try := 1; err == nil && try < looks && !lacks.Complete(); try++ {
		if !chans.Sleep(ctx, settle) {
			return ctx.Err()
		}
		var later netsetup.Guard
		later, err = netsetup.LookGuard(-1, mode)
		lacks = lacks.Still(later)
	}
	if err != nil {
		return err // what was seen before may have been a moment's
	}
	c.f.Guard = lacks
	return nil
}

// guard judges the rules that keep containers from speaking for others. What is missing lets packets pass that should
// not; an element that is missing stops all of one container's.
func (j *judgement) guard() {
	f := j.f
	if missing := f.Guard.Missing; len(missing) > 0 {
		j.error(cause.Guard, missing[0], "containers can spoof source addresses: the nftables source filter lacks "+strings.Join(missing, ", "), cause.FixRestart())
	}
	for _, e := range f.Guard.Dropped {
		who := e.Owner.Namespace + "/" + e.Owner.ID
		j.error(cause.Guard, who, fmt.Sprintf("everything that %s sends is dropped: the nftables set endpoints in table stellar lacks %s with %s", who, e.HostIfname, e.Addr), cause.FixRestart())
	}
}
