package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// simLeases is the holder as the agent sees it, with everything that it is told and
// that is asked of it held against the promises.
type simLeases struct {
	*holder.Holder
	w *world
	l *life
}

func (s simLeases) Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error) {
	if err := s.w.effect(s.l, "bind"); err != nil {
		return holder.Lease{}, err
	}
	free := s.Counts().Free
	if _, had := s.Holder.Lookup(r.Owner); !had {
		s.w.networks[r.Owner] = r.Network
	}
	r.Network = ipam.DefaultNetwork
	got, err := s.Holder.Bind(ctx, r)
	s.w.trace.line("bind").owner(r.Owner).addr(got.Addr).ok(err).end(s.w)
	if s.l.dead {
		return holder.Lease{}, errDead // nobody hears it
	}
	if err != nil {
		if free == 0 {
			s.w.tried[r.Owner] = true
		}
		if errors.Is(err, ipam.ErrNoAvailableIP) || errors.Is(err, ipam.ErrAddressTaken) {
			s.w.neededUntil[r.Want] = s.w.now + reclaimTimeout
		}
		return got, err
	}
	s.w.judgeBind(r.Owner, got, free)
	return got, s.w.after(s.l, "bind")
}

func (s simLeases) Release(ctx context.Context, o ipam.Owner) error {
	if err := s.w.effect(s.l, "release"); err != nil {
		return err
	}
	s.w.judgeRelease(o)
	held, had := s.Holder.Lookup(o)
	delete(s.w.acked, o)
	at := s.w.now
	err := s.Holder.Release(ctx, o)
	s.w.trace.line("release").owner(o).addr(held.Addr).ok(err).end(s.w)
	if had && err == nil && !s.l.dead {
		s.w.released[held.Addr] = rest{o, at}
	}
	return err
}

// judgeBind: what is given is given to one, and rested before if another was free; a bind that
// has failed may have picked it when none was.
func (w *world) judgeBind(o ipam.Owner, got holder.Lease, free int) {
	if a, ok := w.acked[o]; ok && a != got.Addr {
		w.breaks("I3: %s was given %s and now %s", o, a, got.Addr)
	}
	for other, a := range w.acked {
		if other != o && a == got.Addr {
			w.breaks("I1: %s was given to %s and to %s", a, other, o)
		}
	}
	for _, l := range w.k.links {
		if l.Owner != o && l.Addr == got.Addr {
			w.breaks("I1: %s was given to %s, the link of %s carries it", got.Addr, o, l.Owner)
		}
	}
	// A container with the id of its predecessor gets that one's address without a cool-down.
	if r, ok := w.released[got.Addr]; ok && !got.Static && r.by != o && (o.Kind != ipam.OwnerContainer || subjectOf(r.by) != subjectOf(o)) && w.now-r.since < time.Minute && w.acked[o] != got.Addr && free > 0 && !w.tried[o] {
		w.breaks("%s was picked for %s %s after its release by %s", got.Addr, o, w.now-r.since, r.by)
	}
	w.acked[o] = got.Addr
	delete(w.tried, o)
}

// recently is how old the truth that a release or a detach follows may be: a look
// takes time, and so does a commit after it.
const recently = 3 * time.Second

// judgeRelease: an address is let go only when no link carries it, and only on
// evidence: its container is gone for certain, does not want it, or does not use it while another needs it.
func (w *world) judgeRelease(o ipam.Owner) {
	if w.k.link(o) != nil {
		w.breaks("%s is released while its link is there", o)
	}
	x := w.c.slots[slices.Index(simKeys, keyOf(o))]
	f, gone := w.c.gone[o.Created]
	full := w.now < w.neededUntil[netip.Addr{}]
	switch {
	case gone && !f.lost:
	case gone && w.c.newest[keyOf(o)] > f.at: // another container has, or had, its name since
	case gone && w.now-f.at >= doubtPause:
	case gone && (full || w.now < w.neededUntil[w.addressOf(o)]): // a request for its address ends the wait for proof
	case gone:
		w.breaks("%s is released %s after containerd forgot all it knew", o, w.now-f.at)
	case x == nil:
		w.breaks("%s is released, a container that never was", o)
	case w.now-x.changed < recently, w.unwanted(o, x), w.superseded(o):
	case full && (x.proc == nil || x.proc.dead) && x.Labels[labels.IP] == "": // a finished container gives way in a full subnet
	default:
		w.breaks("%s is released, its container has a record and wants it", o)
	}
}

// unwanted reports whether a container does not ask for what the owner has.
func (w *world) unwanted(o ipam.Owner, x *simContainer) bool {
	if x.Created.UnixNano() != o.Created || x.Labels == nil || x.join != nil {
		return true // a guest has no use for an address
	}
	want := x.Labels[labels.IP]
	return want != "" && want != w.addressOf(o).String() || !w.asksFor(x, o)
}

// superseded reports whether o's container was given a lease under another interface name in
// place of o's. Either o's was released before, and a reboot has brought it back because neither
// the journal nor the replica had the release. Or its release had failed: then the other lease
// is in the same network, and has the name that the container needed beside a foreign network.
func (w *world) superseded(o ipam.Owner) bool {
	_, held := w.acked[o]
	for other := range w.acked {
		if other == o || keyOf(other) != keyOf(o) || other.Created != o.Created {
			continue
		}
		if !held || w.networks[other] == w.networks[o] && numbered(other.Interface, secondaryPrefix) && numbered(o.Interface, defaultPrefix) {
			return true
		}
	}
	return false
}

func (w *world) addressOf(o ipam.Owner) netip.Addr {
	h, _ := w.life.holder.Lookup(o)
	return h.Addr
}

// newcomers reports whether all that live in a namespace came recently.
func (w *world) newcomers(ns *simNS) bool {
	for _, p := range w.k.procs {
		if p.ns == ns && w.time().Sub(p.start) >= recently {
			return false
		}
	}
	return true
}

// judgeDetach: a link is taken from a living namespace only where its container
// does not want it there.
func (w *world) judgeDetach(o ipam.Owner, l *simLink) {
	x := w.c.slots[slices.Index(simKeys, keyOf(o))]
	switch {
	case x == nil && (w.now-w.c.removed[keyOf(o)] < recently || w.newcomers(l.ns)):
	case x == nil:
		w.breaks("%s is detached from a living namespace, its container's record is gone", o)
	case w.now-x.changed < recently, w.unwanted(o, x):
	case x.proc != nil && x.proc.dead && w.newcomers(l.ns): // nobody lived there when it was looked at
	case x.proc != nil && (x.proc.ns == l.ns) == (x.Created.UnixNano() == o.Created):
		w.breaks("%s is detached from its task", o)
	}
}

// check is what holds after each step.
func (w *world) check() {
	if w.life == nil || w.life.dead {
		return
	}
	if err := w.life.holder.Check(); err != nil {
		w.breaks("I6: %v", err)
	}
	w.checkAcked()
}

// checkAcked: what Bind has reported is so until it is released.
func (w *world) checkAcked() {
	for o, a := range w.acked {
		if h, ok := w.life.holder.Lookup(o); !ok || h.Addr != a {
			w.breaks("I3: %s was given %s and holds %s", o, a, h.Addr)
		}
	}
}

// checkEnd is what holds once nothing has failed for long: all have what they want,
// nobody has more, and journal, replica and kernel agree.
func (w *world) checkEnd() {
	shown := map[events.Key][]Endpoint{}
	for _, e := range w.life.agent.Endpoints() {
		shown[e.Key] = append(shown[e.Key], e)
	}
	taken := map[string]bool{}
	for _, h := range w.life.holder.All() {
		taken[h.Addr.String()] = true
		w.checkLease(h)
	}
	for _, l := range w.k.links {
		if h, ok := w.life.holder.Lookup(l.Owner); !ok || h.Addr != l.Addr {
			w.breaks("at the end the link of %s has %s, its lease %s", l.Owner, l.Addr, h.Addr)
		}
		if l.ns.procs == 0 {
			w.breaks("at the end the link of %s is in a namespace without processes", l.Owner)
		}
	}
	w.checkPorts()
	w.checkHandles()
	for _, x := range w.c.slots {
		if x != nil {
			w.checkContainer(x, shown[x.Key], taken)
		}
	}
	c := w.life.holder.Counts()
	if c.Cooling != 0 || c.Provisional != 0 || c.Bound+c.Attached != len(taken) {
		w.breaks("I6: at the end %d leases, counts %+v", len(taken), c)
	}
	for l := range w.s.state.Leases(w.s.subnet.SubnetKey) {
		if h, ok := w.life.holder.Lookup(l.Owner); !ok || h.Addr != l.Addr || l.State == ipam.Cooling || (l.State == ipam.Attached) != h.Attached {
			w.breaks("at the end the replica has %s %s of %s, the holder %+v", l.Addr, l.State, l.Owner, h)
		}
	}
	if err := w.s.state.Check(); err != nil {
		w.breaks("%v", err)
	}
}

// checkPorts: ports lead to links alone.
func (w *world) checkPorts() {
	for o, p := range w.k.ports.published {
		if l := w.k.link(o); l == nil || l.Addr != p.addr {
			w.breaks("at the end ports lead to %s, which %s does not have", p.addr, o)
		}
	}
}

// checkHandles: between passes the agent keeps only the processes of its records open.
func (w *world) checkHandles() {
	kept := 0
	for _, c := range w.life.agent.containers {
		for _, r := range c.shared.records {
			for _, p := range []Process{r.proc, r.guest} {
				if p != nil {
					kept++
				}
			}
		}
	}
	if w.life.open != kept {
		w.breaks("at the end %d processes are open, the records have %d", w.life.open, kept)
	}
}

// portTakenFrom reports whether another owner than o publishes the simulation's only port.
func (w *world) portTakenFrom(o ipam.Owner) bool {
	_, own := w.k.ports.published[o]
	return !own && len(w.k.ports.published) > 0
}

// checkLease: a lease is some container's that asks for it, or a link's.
func (w *world) checkLease(h holder.Lease) {
	l, ok := w.s.state.LeaseByOwner(h.Owner)
	if !ok || l.Addr != h.Addr {
		w.breaks("at the end the replica does not know that %s holds %s", h.Owner, h.Addr)
	}
	x := w.c.slots[slices.Index(simKeys, keyOf(h.Owner))]
	if (x == nil || x.Created.UnixNano() != h.Owner.Created || x.Labels == nil) && w.k.link(h.Owner) == nil {
		w.breaks("at the end %s, which is no networked container, holds %s", h.Owner, h.Addr)
	}
}

func (w *world) checkContainer(x *simContainer, shown []Endpoint, taken map[string]bool) {
	var links []*simLink
	if x.proc != nil && !x.proc.dead {
		links = w.k.linksIn(x.proc.ns)
	}
	for i, l := range links {
		for _, other := range links[:i] {
			if l.Owner.Created != other.Owner.Created || w.networks[l.Owner] == w.networks[other.Owner] {
				w.breaks("at the end %s has the links of %s and %s", x.Key, l.Owner, other.Owner)
			}
		}
	}
	w.checkNetworks(x, shown, links)
	if len(shown) == 0 {
		shown = []Endpoint{{}}
	}
	for _, e := range shown {
		w.checkEndpoint(x, e, links, taken)
	}
}

// checkEndpoint compares what is shown of a container in one network with the links of its task.
func (w *world) checkEndpoint(x *simContainer, e Endpoint, links []*simLink, taken map[string]bool) {
	live := x.proc != nil && !x.proc.dead
	i := slices.IndexFunc(links, func(l *simLink) bool { return l.Addr == e.Address })
	switch {
	case x.Labels == nil:
		if e.State != "" || len(links) > 0 && links[0].Owner.Created == x.Created.UnixNano() {
			w.breaks("at the end %s, which asks for nothing, is %q with %d links", x.Key, e.State, len(links))
		}
	case x.Labels[labels.MTU] != "" && e.State == StateRejected:
	case x.Labels[labels.MTU] != "" && e.State != StateAttached:
		w.breaks("at the end %s, whose labels are invalid, is %q (%s)", x.Key, e.State, e.Reason)
	case e.State == StateRejected && x.Labels[labels.Publish] != "" && w.portTakenFrom(e.Owner):
	case e.State == StateRejected && !e.Address.IsValid() && (taken[x.Labels[labels.IP]] || len(taken) == 13):
	case !live:
		if e.State != StateBound && e.State != StatePending && (e.State != StateAttached || w.k.link(e.Owner) == nil) {
			w.breaks("at the end %s without a task is %q (%s)", x.Key, e.State, e.Reason)
		}
	case e.State != StateAttached && e.State != StateShared || len(links) == 0:
		w.breaks("at the end %s is %q (%s) with %d links", x.Key, e.State, e.Reason, len(links))
	case i < 0 || e.State == StateAttached && links[i].Owner != e.Owner:
		w.breaks("at the end %s is shown with %s as %s, it has %s as %s", x.Key, e.Address, e.Owner, links[0].Addr, links[0].Owner)
	}
}
