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
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// portPicker remembers the host ports that the agent has picked for dynamic mappings. A container keeps its ports as
// long as it requests the mappings, even while it is stopped. The zero value is ready to use.
type portPicker struct {
	// turn guards the other fields. It is used as a mutex whose wait can be canceled. Its type offers one lock per key,
	// so all callers pass the same key, subject{}.
	//
	// A worker acquires the lock before it picks a port, and releases it after the port is published and saved.
	// Containers without dynamic mappings do not need the lock.
	turn    chans.Locks[subject]
	picks   map[subject]portPick // nil until the file has been read
	unsaved bool
}

// portPick holds the host ports that were picked for one container.
type portPick struct {
	created int64 // the container's creation time, as in ipam.Owner
	ports   []publish.Port
}

// savedPick is the on-disk form of a portPick.
type savedPick struct {
	Key     events.Key `json:"key"`
	Ifname  string     `json:"ifname,omitempty"`
	Created int64      `json:"created"`
	Ports   string     `json:"ports"` // in the syntax of publish.Parse
}

// hostPort identifies a host port by protocol and number, regardless of the address.
type hostPort struct {
	protocol uint8
	number   uint16
}

// portSet is a set of host ports.
type portSet map[hostPort]bool

func (s portSet) has(p publish.Port) bool { return s[hostPort{p.Protocol, p.HostPort}] }

// add adds ports to the set, and skips dynamic mappings.
func (s portSet) add(ports ...publish.Port) {
	for _, p := range ports {
		if !p.Dynamic() {
			s[hostPort{p.Protocol, p.HostPort}] = true
		}
	}
}

// publishDynamic publishes the requested mappings, and picks a host port for each dynamic mapping. A container gets its
// previous ports again if they are still free. It returns a *publish.TakenError if a fixed port is in use, and a
// *labels.RejectError if a range has no free port.
func (pub *publisher) publishDynamic(ctx context.Context, rec *record, addr netip.Addr, asked []publish.Port) error {
	release, err := pub.agent.picker.turn.Lock(ctx, subject{})
	if err != nil {
		return err
	}
	defer release()
	if err := pub.agent.loadPicks(); err != nil {
		return fmt.Errorf("read saved host ports: %w", err)
	}
	taken, avoid := pub.othersPorts()
	taken.add(asked...)
	siblings, _ := publish.Parse(pub.c.shared.labels[nerdctlstate.AvoidPorts]) // A malformed label is ignored.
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
			rec.published.unknown = true // The next pass must publish and save the ports again.
			return fmt.Errorf("save host ports: %w", err)
		}
		return nil
	}
	return ctx.Err()
}

// ownsToo reports whether a taken port belongs to another interface of the same container. That interface is about to
// release the port, so there is no need to pick a different port.
func (pub *publisher) ownsToo(rec *record, e *publish.TakenError) bool {
	return subjectOf(e.Owner) == pub.c.subject && e.Owner.Created == rec.owner.Created
}

// pickPorts chooses a host port for each dynamic mapping in asked. Ports in taken are never chosen. The order of
// preference is:
//   - a port in kept, which lists the container's previous ports;
//   - the lowest free port that is not in avoid;
//   - the lowest free port.
//
// asked must be sorted by publish.Merge, so that the mapping whose range ends lowest is served first.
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

// othersPorts returns two sets of host ports. picked holds the dynamic ports of all other containers, and fixed holds
// the ports that any container requests by number. Both sets include stopped containers.
//
// As a side effect, othersPorts forgets picked ports that are no longer needed. The caller holds the picker's lock.
func (pub *publisher) othersPorts() (picked, fixed portSet) {
	// Until the first listing from containerd is complete, an unknown container may still exist.
	listed := chans.Closed(pub.agent.settled)
	picked, fixed = portSet{}, portSet{}
	pub.agent.mu.Lock()
	defer pub.agent.mu.Unlock()
	for s, pick := range pub.agent.picker.picks {
		c := pub.agent.containers[s]
		removed := c == nil && listed
		recreated := c != nil && !c.shared.created.IsZero() && c.ownerCreated() != pick.created
		switch {
		case s == pub.c.subject:
		case removed, recreated:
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

// stillAsked returns the picked ports that still match a dynamic mapping of the container. If c is nil or its mappings
// are unknown, it returns all the ports. The caller holds the agent's lock.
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

// picksPath returns the path of the file of picked ports. The file is in a subdirectory, because the agent reads every
// JSON file in Config.Dir as a Request.
func (a *Agent) picksPath() string { return filepath.Join(a.cfg.Dir, "ports", "picked.json") }

// loadPicks reads the saved ports on its first call. It ignores malformed content, because giving containers different
// ports is better than giving them no ports. The caller holds the picker's lock.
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

// savePicks stores the container's picked ports, and writes the file if anything has changed. The caller holds the
// picker's lock.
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
