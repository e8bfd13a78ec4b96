package agent

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// processNS is a namespace named by its process, as clients of containerd do.
var processNS = regexp.MustCompile(`^/proc/([1-9][0-9]*)/ns/net$`)

// Add is CNI's ADD. It returns when the interface is up and its lease durable.
// Where r.ContainerID is NAMESPACE-ID of a container of containerd, and the
// namespace that of its process, the endpoint is the container's: labels count,
// and its address stays until the container is deleted. Any other attachment is
// its client's own, and lasts until that deletes it. Each network of a container takes one Add.
//
// Errors: *labels.RejectError, netsetup's of the gate, ctx's.
func (a *Agent) Add(ctx context.Context, r Request) (Endpoint, error) {
	r.Source, r.Key, r.Created, r.Down = SourceCNI, events.Key{}, 0, false
	if _, err := r.wish(); err != nil {
		return Endpoint{}, err
	}
	if !chans.Wait(ctx, a.pendingDelsDone) { // They may free the address or the ports that r asks for.
		return Endpoint{}, context.Cause(ctx)
	}
	process := processNS.FindStringSubmatch(r.NetNS)
	if process == nil || r.IPAMOnly {
		return a.addAttachment(ctx, r)
	}
	c, ok, err := a.containerOf(ctx, r.ContainerID)
	if err != nil {
		return Endpoint{}, err
	}
	if !ok {
		return a.addAttachment(ctx, r)
	}
	r.Key, r.Created = c.Key, c.Created.UnixNano()
	a.awaitEarlierAdds(ctx, &r, chosen(&c).cniNetworks)
	now := a.now()
	pid, _ := strconv.Atoi(process[1]) // a number that is too large names no process
	ns, err := a.cfg.Network.OpenPID(pid, now)
	if err != nil {
		return Endpoint{}, err
	}
	defer ns.Close()
	defer a.await(r.subject(), pid, now)()
	created := func(h *hint) { h.pid, h.created, h.received, h.record = pid, now, now, true }
	return a.request(ctx, r, created, up(ns.ID().Ino, r.Ifname))
}

// earlierAddTimeout bounds the wait for the ADD of a network that may turn out to be foreign.
const earlierAddTimeout = 2 * time.Second

// awaitEarlierAdds waits until those of nerdctl's networks that precede r's, and are named like
// ours, have been asked for. nerdctl sends its ADDs concurrently, and the labels' and its own
// address and MAC address are for the first network.
func (a *Agent) awaitEarlierAdds(ctx context.Context, r *Request, networks []string) {
	ctx, cancel := context.WithTimeout(ctx, earlierAddTimeout)
	defer cancel()
	for _, name := range networks[:max(0, slices.Index(networks, r.Network))] {
		if name != defaultCNINetwork && !slices.Contains(a.cfg.Networks.Names(), name) {
			continue
		}
		added := func(o Request) bool { return o.Network == name && o.NetNS == r.NetNS && !o.Down }
		for poll := time.Tick(time.Millisecond); !slices.ContainsFunc(a.storedBeside(r), added); {
			if !chans.Wait(ctx, poll) {
				return
			}
		}
	}
}

// defaultCNINetwork is the name under which `stellar cni install` offers the default network.
const defaultCNINetwork = "stellar"

// containerOf finds the container that a client calls NAMESPACE-ID; both parts
// may have dashes.
func (a *Agent) containerOf(ctx context.Context, id string) (events.Container, bool, error) {
	for i, letter := range id {
		key := events.Key{Namespace: id[:i], ID: strings.TrimPrefix(id[i:], "-")}
		if letter != '-' || key.Namespace == "" || key.ID == "" || slices.Contains(a.cfg.IgnoreNamespaces, key.Namespace) {
			continue
		}
		c, err := a.cfg.Containers.LookRecord(ctx, key)
		if err == nil || !errors.Is(err, events.ErrNotFound) {
			return c, err == nil, err
		}
	}
	return events.Container{}, false, nil
}

// addAttachment attaches a namespace that belongs to no container of containerd, or hands
// out an address for one.
func (a *Agent) addAttachment(ctx context.Context, r Request) (Endpoint, error) {
	s, done := r.subject(), upOrBound("")
	if !r.IPAMOnly {
		ns, err := a.cfg.Network.OpenPath(r.NetNS)
		if err != nil {
			return Endpoint{}, err
		}
		defer ns.Close()
		done = up(ns.ID().Ino, r.Ifname)
	}
	had := a.shownOf(s, firstEndpoint)
	if err := a.barred(); err != nil && !had.isUp() {
		return Endpoint{}, err
	}
	if r.Address.IsValid() && had.Address.IsValid() && r.Address != had.Address {
		return Endpoint{}, bindError(ipam.ErrOwnerHasAddress, r.Address)
	}
	defer a.await(s, 0, a.now())()
	return a.request(ctx, r, recordChanged, done)
}

// same reports whether b is the attachment that r names.
func (r *Request) same(b *Request) bool {
	return b.Source == SourceCNI && b.Network == r.Network && b.ContainerID == r.ContainerID && b.Ifname == r.Ifname &&
		(b.IPAMOnly == r.IPAMOnly || b.subject().isAttachment())
}

// takeDown removes the endpoint of a CNI client's request.
func (a *Agent) takeDown(ctx context.Context, r Request) error {
	s := r.subject()
	release, err := a.locks.Lock(ctx, s)
	if err != nil {
		return err
	}
	defer release()
	if !slices.Contains(a.requests.of(s), r) {
		return nil // another call took it down, or asked for it anew, meanwhile
	}
	if len(a.requests.of(s)) > 1 {
		defer a.requeue(s) // for its other interfaces: no look asks about the task while a client waits
	}
	defer a.await(s, 0, a.now())()
	return a.end(ctx, r, endpointNamed(r.Ifname), func(e Endpoint) (bool, error) {
		return !s.isAttachment() && !e.isUp() && e.State != StateRetrying, nil
	})
}

// Verify is CNI's CHECK: it changes nothing. It returns events.ErrNotFound where
// there is no such attachment, and a *labels.RejectError that says what differs.
func (a *Agent) Verify(ctx context.Context, r Request) error {
	if err := a.waitAdopted(ctx); err != nil {
		return err
	}
	e := a.shownFor(r)
	switch {
	case e.State == "":
		return events.ErrNotFound
	case r.Address.IsValid() && r.Address != e.Address:
		return labels.Reject("address", "the endpoint has address %s, not %s", e.Address, r.Address)
	case r.IPAMOnly:
		return nil
	case !e.isUp():
		return labels.Reject("state", "the endpoint is %s: %s", e.State, e.Reason)
	}
	ns, err := a.cfg.Network.OpenPath(r.NetNS)
	if err != nil {
		return err
	}
	defer ns.Close()
	all, err := ns.Endpoints(ctx)
	if err != nil {
		return err
	}
	var there netsetup.Endpoint
	if i := slices.IndexFunc(all, func(o netsetup.Endpoint) bool { return o.Owner == e.Owner }); i >= 0 {
		there = all[i]
	}
	switch mac := there.MAC.String(); {
	case there.Owner != e.Owner:
		return labels.Reject("interface", "the endpoint's interface is missing from network namespace %s", r.NetNS)
	case r.MAC != "" && mac != "" && !strings.EqualFold(r.MAC, mac):
		return labels.Reject("mac", "the endpoint has MAC address %s, not %s", mac, r.MAC)
	}
	return nil
}

// shownFor returns the endpoint of the attachment that r names; the zero Endpoint if there is none.
func (a *Agent) shownFor(r Request) (e Endpoint) {
	for _, had := range a.requests.list(r.same) {
		if !had.Down {
			e = a.shownOf(had.subject(), endpointFor(had))
		}
	}
	return e
}

// CollectUnknown is CNI's GC: it deletes the attachments of a CNI network that valid does
// not know, those that a crash has left without a request among them, and returns their names.
func (a *Agent) CollectUnknown(ctx context.Context, network string, ipamOnly bool, valid func(containerID, ifname string) bool) ([]string, error) {
	if err := a.waitAdopted(ctx); err != nil {
		return nil, err
	}
	due := a.requests.list(func(r *Request) bool {
		return r.Source == SourceCNI && r.Network == network && (r.IPAMOnly == ipamOnly || r.NetNS == "" && !r.IPAMOnly) &&
			!r.Down && !valid(r.ContainerID, r.Ifname)
	})
	var done []string
	var errs []error
	for _, r := range due {
		if err := a.takeDown(ctx, r); err != nil {
			errs = append(errs, fmt.Errorf("%s %s: %w", r.ContainerID, r.Ifname, err))
			continue
		}
		done = append(done, r.ContainerID+" "+r.Ifname)
	}
	slices.Sort(done)
	return done, errors.Join(errs...)
}

// NetNSPath returns the path that the client gave for the namespace of an attachment without a
// container; "" when there is no such attachment, or the path is of an earlier boot.
func (a *Agent) NetNSPath(o ipam.Owner) string {
	if s := subjectOf(o); s.isAttachment() {
		r, _ := a.requests.get(s)
		return r.NetNS
	}
	return ""
}

// The reasons shown for an attachment that has an address and no interface of ours. Its lease
// stays until its client ends it.
const (
	reasonIPAMOnly    = "the interface belongs to another CNI plugin"
	reasonNoNamespace = "network namespace unknown after a reboot; waiting for the CNI client's DEL or GC"
	reasonNamespace   = "network namespace is gone; waiting for the CNI client's DEL or GC"
)

// idle returns why the request leads to no interface, "" where it does.
func (r *Request) idle() string {
	switch {
	case r.IPAMOnly:
		return reasonIPAMOnly
	case r.NetNS == "":
		return reasonNoNamespace
	}
	return ""
}

// rewriteInterval is between two attempts to write the requests that the disk has refused.
const rewriteInterval = time.Second

// rewriteRequests writes the containers' CNI requests again after the disk has refused one, until ctx ends.
func (a *Agent) rewriteRequests(ctx context.Context) {
	for chans.Wait(ctx, a.requests.outdated) && chans.Sleep(ctx, rewriteInterval) {
		for _, r := range a.requests.list(func(r *Request) bool { return r.restarts(*r) }) {
			if a.rewriteRequest(ctx, r) != nil {
				chans.Notify(a.requests.outdated)
				break
			}
		}
	}
}

func (a *Agent) rewriteRequest(ctx context.Context, r Request) error {
	release, err := a.locks.Lock(ctx, r.subject())
	if err != nil {
		return err
	}
	defer release()
	for _, now := range a.requests.of(r.subject()) {
		if now.Seq == r.Seq {
			return a.requests.write(now)
		}
	}
	return nil
}
