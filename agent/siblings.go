package agent

import (
	"cmp"
	"context"
	"slices"

	"stellar.io/stellar/ipam"
)

// A CNI client can attach a namespace that has no containerd container. To join several networks, the client creates
// several attachments with the same container ID. These attachments are called siblings, and the agent queues each of
// them separately.

// siblings returns the attachments in r's namespace, sorted by interface name, with at most one attachment per network.
// The list includes r if r is stored and up.
func (a *Agent) siblings(r Request) (list []Request) {
	if !r.subject().isAttachment() || r.idle() != "" {
		return nil
	}
	all := a.requests.list(func(o *Request) bool {
		sameNamespace := o.ContainerID == r.ContainerID && o.NetNS == r.NetNS
		hasInterface := !o.Down && !o.IPAMOnly
		return sameNamespace && o.subject().isAttachment() && hasInterface
	})
	for _, o := range requestList(all).sorted() {
		if !slices.ContainsFunc(list, func(have Request) bool { return have.network() == o.network() }) {
			list = append(list, o)
		}
	}
	return list
}

// otherSiblings returns the queue subjects of r's siblings, excluding r itself.
func (a *Agent) otherSiblings(r Request) (others []subject) {
	for _, o := range a.siblings(r) {
		if o.subject() != r.subject() {
			others = append(others, o.subject())
		}
	}
	return others
}

// attachmentRole returns the role of an attachment and the ports that it publishes. CNI clients pass the same ports for
// every network, but only the primary attachment publishes them.
func (a *Agent) attachmentRole(r Request) (_ role, ports string) {
	list := a.siblings(r)
	position := slices.IndexFunc(list, func(o Request) bool { return o.subject() == r.subject() })
	if position < 0 || len(list) == 1 {
		return role{primary: true}, r.Publish
	}
	var networks []string
	ports = r.Publish
	for _, o := range list {
		networks, ports = append(networks, o.network()), cmp.Or(ports, o.Publish)
	}
	existing := a.cfg.Networks.Names()
	primary := a.primaryOf(networks, func(i int) bool { return slices.Contains(existing, networks[i]) })
	if position != primary {
		ports = ""
	}
	return role{position: position, multihomed: true, primary: position == primary}, ports
}

// updateSiblings reconciles the other CNI attachments in r's network namespace, and waits until each has been handled
// once. Call it after adding or removing r, because that can change which attachment has the default route. The queue
// retries any attachment that fails.
func (a *Agent) updateSiblings(ctx context.Context, r Request) {
	for _, s := range a.otherSiblings(r) {
		_, _ = a.workUntil(ctx, s, recordChanged, firstEndpoint, once) // the sibling may be gone by now
	}
}

// handOver checks whether a CNI attachment has just lost the default route. If so, it queues the other attachments in
// the same namespace, so that one of them takes over the route.
func (p *pass) handOver(rec *record, before Endpoint) {
	lostDefaultRoute := before.DefaultRoute && !rec.shared.shown.DefaultRoute
	if p.c.isAttachment() && rec.shared.request != nil && lostDefaultRoute {
		for _, s := range p.agent.otherSiblings(*rec.shared.request) {
			p.agent.queue.add(s)
		}
	}
}

// isSibling reports whether c and o both stand for CNI attachments and have the same container ID.
func (c *container) isSibling(o ipam.Owner) bool {
	return c.isAttachment() && o.Kind == ipam.OwnerCNI && o.ID == c.ID
}
