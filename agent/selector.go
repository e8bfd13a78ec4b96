package agent

import "stellar.io/stellar/agent/labels"

// selector returns the one of a container's endpoints that a caller is interested in, the zero
// Endpoint if there is none. It is called with the agent's lock held.
type selector func(*container) Endpoint

// shownOf returns an endpoint of s as users see it, the zero Endpoint if they do not.
func (a *Agent) shownOf(s subject, pick selector) Endpoint {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.containers[s]; c != nil {
		return pick(c)
	}
	return Endpoint{}
}

// refusalOf returns why a container was rejected as a whole at the last look, nil if it was not.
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
			return req.Source == SourceCNI && r.owner.Interface == req.Ifname || req.Source == SourceManual && r.shared.network == req.Realm
		})
		if e.State == "" && c.shared.evaluated != nil && c.shared.evaluated.invalid != nil {
			return Endpoint{Key: c.Key, State: StateRejected, Reason: c.shared.evaluated.invalid.Reason}
		}
		return e
	}
}

// endpointLeftIn selects an endpoint that is still in a network; "": in any.
func endpointLeftIn(network string) selector {
	return func(c *container) Endpoint {
		return firstMatch(c.shared.records, func(r *record) bool {
			return r.shared.shown.State != "" && (network == "" || r.shared.shown.Network == network)
		})
	}
}

// leastReady selects an endpoint that is not yet up in the namespace ino, else a rejected one,
// else the first.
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
