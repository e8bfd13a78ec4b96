package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// portPicker remembers the host ports that the agent has picked for dynamic mappings. A container
// keeps them while it asks for them, also while it is stopped. The zero value is ready.
type portPicker struct {
	// turn, for the zero subject, guards the fields. It is held from the choice of a port until that
	// is published and saved. Only containers with dynamic mappings wait for it.
	turn    subjectLocks
	picks   map[subject]portPick // nil: the file is not read yet
	unsaved bool
}

// portPick is the picked ports of one container.
type portPick struct {
	created int64 // as in ipam.Owner
	ports   []publish.Port
}

// savedPick is a portPick in the file.
type savedPick struct {
	Key     events.Key `json:"key"`
	Ifname  string     `json:"ifname,omitempty"`
	Created int64      `json:"created"`
	Ports   string     `json:"ports"` // as publish.Parse reads them
}

// hostPort is a port number of the host, at any of its addresses.
type hostPort struct {
	protocol uint8
	number   uint16
}

// portSet is a set of host ports.
type portSet map[hostPort]bool

func (s portSet) has(p publish.Port) bool { return s[hostPort{p.Protocol, p.HostPort}] }

// add adds the fixed ones of ports.
func (s portSet) add(ports ...publish.Port) {
	for _, p := range ports {
		if !p.Dynamic() {
			s[hostPort{p.Protocol, p.HostPort}] = true
		}
	}
}

// publishDynamic publishes the mappings that are asked for, and picks the host ports of the
// dynamic ones. A container gets the ports that it had, except those that somebody else has taken
// meanwhile. It returns a *publish.TakenError for a fixed port and a *labels.RejectError for a range
// without a free port.
func (pub *publisher) publishDynamic(ctx context.Context, rec *record, addr netip.Addr, asked []publish.Port) error {
	release, err := pub.agent.picker.turn.lock(ctx, subject{})
	if err != nil {
		return err
	}
	defer release()
	if err := pub.agent.loadPicks(); err != nil {
		return fmt.Errorf("read saved host ports: %w", err)
	}
	taken, avoid := pub.othersPorts()
	taken.add(asked...)
	siblings, _ := publish.Parse(pub.c.shared.labels[nerdctlstate.AvoidPorts]) // none if the label is malformed
	avoid.add(siblings...)
	var kept []publish.Port
	if pick := pub.agent.picker.picks[pub.c.subject]; pick.created == rec.owner.Created {
		kept = pick.ports
	}
	fixed := slices.DeleteFunc(slices.Clone(asked), publish.Port.Dynamic)
	for ctx.Err() == nil {
		picked, err := pickPorts(asked, kept, taken, avoid)
		if err != nil {
			return err
		}
		ports, err := publish.Merge(fixed, picked)
		if err != nil {
			return err
		}
		err = pub.setPorts(ctx, rec, addr, ports)
		if e, ok := errors.AsType[*publish.TakenError](err); ok && slices.Contains(picked, e.Port) && !pub.ownsToo(rec, e) {
			taken.add(e.Port)
			continue
		}
		if err != nil {
			return err
		}
		if err := pub.savePicks(portPick{rec.owner.Created, picked}); err != nil {
			rec.published.unknown = true // so that the next pass comes here again
			return fmt.Errorf("save host ports: %w", err)
		}
		return nil
	}
	return ctx.Err()
}

// ownsToo reports whether the port's owner is another interface of the same container. That is
// about to give the port up, and no reason to pick another.
func (pub *publisher) ownsToo(rec *record, e *publish.TakenError) bool {
	return subjectOf(e.Owner) == pub.c.subject && e.Owner.Created == rec.owner.Created
}

// pickPorts returns a fixed port for each dynamic one of asked: one of kept if possible, else the
// lowest that is not to be avoided, else the lowest. It returns none that is taken. In asked, as
// publish.Merge sorts it, the range that ends first comes first, and has the first choice.
func pickPorts(asked, kept []publish.Port, taken, avoid portSet) ([]publish.Port, error) {
	taken = maps.Clone(taken)
	var picked, open []publish.Port
	for _, p := range asked {
		if !p.Dynamic() {
			continue
		}
		i := slices.IndexFunc(kept, func(k publish.Port) bool { return p.Allows(k) && !taken.has(k) })
		if i < 0 {
			open = append(open, p)
			continue
		}
		picked = append(picked, p.At(kept[i].HostPort))
		taken.add(kept[i])
	}
	for _, p := range open {
		q, ok := lowestPort(p, taken, avoid)
		if !ok {
			q, ok = lowestPort(p, taken, nil)
		}
		if !ok {
			return nil, labels.Reject("port-taken", "no free host port in %d-%d/%s: all are in use or reserved for stopped containers", p.HostPort, p.Last, p.ProtocolName())
		}
		picked = append(picked, q)
		taken.add(q)
	}
	return picked, nil
}

// lowestPort returns the lowest port that satisfies p and is in neither set.
func lowestPort(p publish.Port, taken, avoid portSet) (publish.Port, bool) {
	for n := int(p.HostPort); n <= int(p.Last); n++ {
		if q := p.At(uint16(n)); !taken.has(q) && !avoid.has(q) && p.Allows(q) {
			return q, true
		}
	}
	return publish.Port{}, false
}

// othersPorts returns the ports that are picked for other containers, and the fixed ones that
// those ask for, running or not. It drops the picks of containers that are gone or ask for them no
// more. The caller holds the picker's lock.
func (pub *publisher) othersPorts() (picked, fixed portSet) {
	listed := chans.Closed(pub.agent.settled) // before containerd's first listing, a container may only be unknown
	picked, fixed = portSet{}, portSet{}
	pub.agent.mu.Lock()
	defer pub.agent.mu.Unlock()
	for s, pick := range pub.agent.picker.picks {
		switch c := pub.agent.containers[s]; {
		case s == pub.c.subject:
		case c == nil && listed, c != nil && !c.shared.created.IsZero() && c.shared.created.UnixNano() != pick.created:
			delete(pub.agent.picker.picks, s)
			pub.agent.picker.unsaved = true
		default:
			if ports := c.stillAsked(pick.ports); len(ports) < len(pick.ports) {
				pick.ports = ports
				pub.agent.picker.picks[s], pub.agent.picker.unsaved = pick, true
			}
			picked.add(pick.ports...)
		}
	}
	for _, c := range pub.agent.containers {
		if c.shared.evaluated != nil && c.shared.evaluated.config != nil {
			fixed.add(c.shared.evaluated.config.Publish...)
		}
	}
	return picked, fixed
}

// stillAsked returns the picked ports that a dynamic mapping of the container allows; all of them
// if its mappings are not known. c may be nil. The caller holds the agent's lock.
func (c *container) stillAsked(picked []publish.Port) []publish.Port {
	if c == nil || c.shared.evaluated == nil || c.shared.evaluated.invalid != nil {
		return picked
	}
	if c.shared.evaluated.config == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(picked), func(k publish.Port) bool {
		return !slices.ContainsFunc(c.shared.evaluated.config.Publish, func(p publish.Port) bool { return p.Dynamic() && p.Allows(k) })
	})
}

// picksPath is not directly in Config.Dir, where every JSON file is a Request.
func (a *Agent) picksPath() string { return filepath.Join(a.cfg.Dir, "ports", "picked.json") }

// loadPicks reads the file once. A malformed one counts as empty: containers then get other ports,
// which is better than none. The caller holds the picker's lock.
func (a *Agent) loadPicks() error {
	if a.picker.picks != nil {
		return nil
	}
	var saved []savedPick
	var malformed error
	if a.cfg.Dir != "" {
		err := atomicfile.ReadJSON(a.picksPath(), &saved)
		if _, unreadable := errors.AsType[*fs.PathError](err); !unreadable {
			malformed = err
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	a.picker.picks = map[subject]portPick{}
	for _, s := range saved {
		ports, err := publish.Parse(s.Ports)
		malformed = errors.Join(malformed, err)
		a.picker.picks[subject{Key: s.Key, Ifname: s.Ifname}] = portPick{s.Created, ports}
	}
	if malformed != nil {
		a.log.Warn("saved host ports are malformed; containers may get different host ports", "path", a.picksPath(), "err", malformed)
	}
	return nil
}

// savePicks stores the container's pick, and writes the file if anything has changed. The caller
// holds the picker's lock.
func (pub *publisher) savePicks(pick portPick) error {
	p := &pub.agent.picker
	if was := p.picks[pub.c.subject]; was.created != pick.created || !publish.Equal(was.ports, pick.ports) {
		p.picks[pub.c.subject], p.unsaved = pick, true
	}
	if !p.unsaved || pub.agent.cfg.Dir == "" {
		return nil
	}
	var saved []savedPick
	for _, s := range inOrder(maps.Keys(p.picks)) {
		if pick := p.picks[s]; len(pick.ports) > 0 {
			saved = append(saved, savedPick{s.Key, s.Ifname, pick.created, publish.Text(pick.ports)})
		}
	}
	switch err := os.Mkdir(filepath.Dir(pub.agent.picksPath()), 0o700); {
	case err == nil:
		if err := atomicfile.SyncDir(pub.agent.cfg.Dir); err != nil {
			return err
		}
	case !errors.Is(err, fs.ErrExist):
		return err
	}
	err := atomicfile.WriteJSON(pub.agent.picksPath(), saved)
	p.unsaved = err != nil
	return err
}
