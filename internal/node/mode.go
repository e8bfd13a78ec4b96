package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// A node's mode is replicated. It is chosen when the node becomes a member and changed
// when the node has no addresses in use: at a start, before the agent attaches anything.
// Until then what runs goes on as it is, and so does what is attached beside it.

const (
	// modePoll is how often a node that cannot change its mode looks whether it could.
	modePoll = time.Second
	// modePause is how long it lets pass after an attempt that failed for another reason
	// than addresses in use.
	modePause = time.Minute
)

// modeNote says why a node is not in the mode that it is to have.
type modeNote struct {
	state  api.CheckState
	reason string
	fix    string
	// ready reports whether it is worth another attempt. Nil: it never is.
	ready func(*parts) bool
}

// setUpHost makes what containers are attached to. Where the kernel has endpoints in the
// other mode than the cluster says, for it was recovered from before the change or the
// node has taken its own place, they decide: what runs goes on.
func (n *Node) setUpHost(ctx context.Context, p *parts) (err error) {
	p.stated = 0
	for {
		if err := n.openWays(p); err != nil { // its address follows from the mode
			return err
		}
		if p.Net, err = netsetup.New(n.netConfig(p)); err != nil {
			return err
		}
		if err = n.ensureHost(ctx, p); !errors.Is(err, netsetup.ErrOtherMode) || p.stated != 0 {
			return err
		}
		p.stated = p.Subnet.Mode
		p.Subnet.Mode = map[ipam.Mode]ipam.Mode{ipam.ModeBridge: ipam.ModeRouted, ipam.ModeRouted: ipam.ModeBridge}[p.stated]
		n.log.Error("running endpoints use the other mode: keeping their mode", "runs", p.Subnet.Mode, "stated", p.stated)
		if err := p.Net.Close(); err != nil {
			return err
		}
	}
}

// settleMode changes the node's mode to the one that it is to have, if nothing stands
// against it, and sets the kernel up anew. Nothing else uses the parts yet. later: the
// cluster has not confirmed the subnet.
func (n *Node) settleMode(ctx context.Context, p *parts, later bool) error {
	n.mode.Store(nil)
	want, err := n.WantedMode(p.Network.SubnetBits)
	if err != nil {
		n.notInMode(&modeNote{state: api.Err, reason: fmt.Sprintf("%s, but the configured mode cannot be used: %v", p.Subnet.Mode, err), fix: membership.FixOf(err)})
		return nil
	}
	drain := fmt.Sprintf("stellar node drain %s, remove its containers, then stellar node drain %[1]s --off", n.id.Name)
	if p.stated != 0 {
		reason := fmt.Sprintf("%s, because running containers use that mode, but the cluster lists this node as %s. "+
			"The mode changes automatically when no container is left", p.Subnet.Mode, p.stated)
		n.notInMode(&modeNote{state: api.Err, reason: reason, fix: drain, ready: (*parts).modeFree})
		return nil
	}
	if want == p.Subnet.Mode {
		return nil
	}
	used, cooling, err := n.inMode(ctx, p)
	switch {
	case err != nil:
		return err
	case later:
		n.notInMode(&modeNote{state: api.Warn, reason: fmt.Sprintf("%s; changes to %s when a leader answers", p.Subnet.Mode, want), ready: (*parts).modeFree})
		return nil
	case used+cooling > 0:
		state := api.Err
		if n.opts.Config.AttachMode() == 0 { // nobody waits for it
			state = api.Warn
		}
		reason := fmt.Sprintf("%s, but configured as %s: %s in use, %d cooling. The mode changes automatically when none is left",
			p.Subnet.Mode, want, plural.Count(used, "address"), cooling)
		n.notInMode(&modeNote{state: state, reason: reason, fix: drain, ready: (*parts).modeFree})
		return nil
	}
	why, err := n.changeMode(ctx, p, want)
	if err != nil {
		return err
	}
	if why != nil {
		again := time.Now().Add(modePause)
		n.notInMode(&modeNote{state: api.Warn, reason: fmt.Sprintf("%s; cannot change to %s yet: %v", p.Subnet.Mode, want, why),
			ready: func(p *parts) bool { return time.Now().After(again) && p.modeFree() }})
	}
	return nil
}

func (n *Node) notInMode(note *modeNote) {
	n.mode.Store(note)
	n.log.Warn("the node is not in its configured mode", "reason", note.reason)
}

// inMode counts what keeps the node in its mode: addresses in use, by what the journal,
// the replica or the kernel says, and those that cool.
func (n *Node) inMode(ctx context.Context, p *parts) (used, cooling int, err error) {
	endpoints, err := p.Net.List(ctx)
	if err != nil {
		return 0, 0, err
	}
	used, cooling = p.Networks.InUse()
	return max(used, len(endpoints)), cooling, nil
}

// modeFree reports whether the node could change its mode now.
func (p *parts) modeFree() bool {
	used, cooling := p.Networks.InUse()
	return used+cooling == 0 && p.Store.QuickStats().Leader != ""
}

// changeMode takes what the old mode has put into the kernel, has the cluster know the
// new one, and sets the kernel up for it. It may die anywhere: the next start takes the
// mode that was confirmed, and comes here again if that is still the old one. It returns
// why the mode is still the old one, and what keeps the node from working at all.
func (n *Node) changeMode(ctx context.Context, p *parts, to ipam.Mode) (why, err error) {
	from := p.Subnet.Mode
	why = p.Net.Cleanup(ctx)
	if why == nil {
		var h membership.Assignment
		if h, why = p.ConfirmMode(ctx, to); h.Subnet.Mode == to {
			p.Network, p.Subnet = h.Network, h.Subnet
		}
	}
	if err := errors.Join(p.Networks.Close(), p.Net.Close()); err != nil {
		return why, err
	}
	if err := n.prepareKernel(ctx, p); err != nil {
		return why, err
	}
	if why == nil {
		n.log.Info("the node's mode has changed", "from", from, "to", to)
	}
	return why, nil
}

// awaitMode has the node started anew when what kept it from its mode has gone.
func (n *Node) awaitMode(ctx context.Context, p *parts) error {
	note := n.mode.Load()
	if note == nil || note.ready == nil {
		return nil
	}
	tick := time.Tick(modePoll)
	for chans.Wait(ctx, tick) {
		if !note.ready(p) {
			continue
		}
		n.log.Info("restarting the node to change its mode")
		n.StartAnew()
		return nil
	}
	return nil
}

// checkMode says how containers are attached, and whether that is as configured.
func (n *Node) checkMode() api.Check {
	if note := n.mode.Load(); note != nil {
		return api.Check{Name: cause.CheckMode, State: note.state, Reason: note.reason}.WithFix(note.fix)
	}
	return api.Check{Name: cause.CheckMode, State: api.OK, Reason: n.current().Subnet.Mode.String()}
}
