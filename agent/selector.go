package agent

import "stellar.io/stellar/agent/labels"

// selector picks one endpoint of a container, or returns the zero Endpoint if none matches. It is called with the
// agent's lock held.
type selector func(*container) Endpoint

// shownOf calls pick to select an endpoint of container s, and returns that endpoint's user-visible state. It returns
// the zero Endpoint if there is no such endpoint.
func (a *Agent) shownOf(s subject, pick selector) Endpoint {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.containers[s]; c != nil {
		return pick(c)
	}
	return Endpoint{}
}

// refusalOf returns the reason why the last inspection rejected the whole container, or nil.
func (a *Agent) refusalOf(s subject) *labels.RejectError {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.containers[s]; c != nil && c.shared.evaluated != nil {
		return c.shared.evaluated.invalid
	}
	return nil
}

func firstEndpoint(c *container) Endpoint { return c.shared.records[0].shared.shown }

func firstMatch(records []*record, match func(*record) bool) Endpoint {
	for _, r := range records {
		if match(r) {
			return r.shared.shown
		}
	}
	return Endpoint{}
}

func endpointNamed(ifname string) selector {
	return func(c *container) Endpoint {
		return firstMatch(c.current(), func(r *record) bool { return r.owner.Interface == ifname })
	}
}

// endpointFor selects the endpoint that a request is for.
func endpointFor(req Request) selector {
	return func(c *container) Endpoint {
		if c.isAttachment() || req.Source == SourceManual && req.Realm == "" {
			return firstEndpoint(c)
		}
		e := firstMatch(c.current(), func(r *record) bool {
			if req.Source == SourceCNI {
				return r.owner.Interface == req.Ifname
			}
			return req.Source == SourceManual && r.shared.network == req.Realm
		})
		if e.State == "" && c.shared.evaluated != nil && c.shared.evaluated.invalid != nil {
			return Endpoint{Key: c.Key, State: StateRejected, Reason: c.shared.evaluated.invalid.Reason}
		}
		return e
	}
}

// endpointLeftIn selects an endpoint that is still in the given network. An empty name matches any network.
func endpointLeftIn(network string) selector {
	return func(c *container) Endpoint {
		return firstMatch(c.shared.records, func(r *record) bool {
			return r.shared.shown.State != "" && (network == "" || r.shared.shown.Network == network)
		})
	}
}

// leastReady selects an endpoint that is not yet up in the namespace with inode number ino. It falls back to a rejected
// endpoint, and then to the first endpoint.
func leastReady(ino uint64) selector {
	ready := up(ino, "")
	return func(c *container) Endpoint {
		e := firstMatch(c.current(), func(r *record) bool {
			ok, err := ready(r.shared.shown)
			return !ok && err == nil && !r.down()
		})
		if e.State == "" {
			e = firstMatch(c.current(), func(r *record) bool { return r.shared.shown.State == StateRejected })
		}
		if e.State == "" {
			e = firstEndpoint(c)
		}
		return e
	}
}
