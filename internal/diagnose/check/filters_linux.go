package check

import (
	"context"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// guardLooks is how many times the ruleset is inspected before a rule counts as missing. The inspections are `settle`
// apart, because a running agent restores a rule within about a second.
const (
	guardLooks        = 7
	guardLooksNoAgent = 2
)

// filters reads all packet filters. Those of which a part could not be read are not
// judged.
func (c *collector) filters(ctx context.Context) error {
	rules, err := host.Filters(ctx, -1)
	if err == nil {
		c.f.Filters, c.f.FiltersRead = rules, true
	}
	return err
}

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
