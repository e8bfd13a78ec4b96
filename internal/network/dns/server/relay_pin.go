package server

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/linux/bridgepin"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

// This file lets a reverse proxy reach a neighbour that has restarted while the agent is stopped. The firewall pins each
// address that the proxy has read from a discovery socket, and cannot tell the restarted neighbour from another container
// with that address. Docker's DNS server can, because it resolves container IDs.

const (
	// maxProbes limits the pins that one relay checks in a sweep. A probe that waits for ARP occupies the send buffer of
	// the socket that also answers the container's queries.
	maxProbes = 32
	// maxPinRetry is the longest pause between two checks of a pin. Docker forwards a query for a stopped container to the
	// upstream resolvers, so unconfirmed checks are repeated less often.
	maxPinRetry = 4 * time.Second
)

// pinCheck is the state of the checks of one pin.
type pinCheck struct {
	began    time.Time // when the latest check began
	failures int       // the number of queries since the last confirmation
}

func (c pinCheck) due() time.Time {
	return c.began.Add(backoff.Delay(c.failures, relaySweepInterval, maxPinRetry))
}

// checkPins checks the pins whose containers have stopped since the agent registered them. It does not block.
func (rs *relays) checkPins(list []*relay, hasAgent bool, now time.Time) {
	if !slices.ContainsFunc(list, func(r *relay) bool { return len(r.config.Load().Pins) > 0 }) {
		return
	}
	owners := map[string]string{}
	for _, r := range list {
		config := r.config.Load()
		owners[config.ShortID()] = config.Owner
	}
	isUnchanged := func(pin control.Pin) bool {
		if owner, hasRelay := owners[pin.Container]; hasRelay {
			return !rs.hasLostAddr(owner, pin.Addr)
		}
		return hasAgent // Without a relay, only the agent knows whether the container has stopped.
	}
	for _, r := range list {
		stopped := slices.DeleteFunc(slices.Clone(r.config.Load().Pins), isUnchanged)
		for _, pin := range r.duePins(stopped, now) {
			r.checkPin(pin, now)
		}
	}
}

// duePins returns the given pins that are to be checked now, and forgets the checks of all other pins. It modifies the
// slice.
func (r *relay) duePins(pins []control.Pin, now time.Time) []control.Pin {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.pinChecks, func(pin control.Pin, _ pinCheck) bool { return !slices.Contains(pins, pin) })
	pins = slices.DeleteFunc(pins, func(pin control.Pin) bool { return r.pinChecks[pin].due().After(now) })
	slices.SortFunc(pins, func(a, b control.Pin) int { return r.pinChecks[a].due().Compare(r.pinChecks[b].due()) })
	return pins[:min(len(pins), maxProbes)]
}

// checkPin asks Docker whether the pin's container has the pinned address, if any container has it. confirmPin takes the
// answer.
func (r *relay) checkPin(pin control.Pin, now time.Time) {
	source, isInUse := r.beginProbe(pin, now)
	links := r.config.Load().Links
	at := slices.IndexFunc(links, func(l control.DockerLink) bool { return l.Addr == source })
	if !isInUse || at < 0 {
		return
	}
	// Without the network's name, Docker would answer for the first network that the two containers share.
	raw, err := new(dns.Msg).SetQuestion(pin.Container+"."+links[at].DockerNetwork+".", dns.TypeA).Pack()
	if err != nil {
		return // The network's name is no DNS name, so the pin stays closed.
	}
	r.sendQuery(raw, pendingQuery{raw: raw, onAnswer: func(reply []byte) { r.confirmPin(pin, now, reply) }})
}

func (r *relay) probe(pin control.Pin) bridgepin.Probe {
	return bridgepin.Probe{Socket: r.raw, Addr: pin.Addr, Container: pin.Container}
}

// beginProbe starts a check, which supersedes the pin's earlier checks. It returns the client's address in the pin's
// network, and false if the probe has reached no container.
//
// beginProbe and confirmPin send under the lock, so that no probe of a later check overtakes a confirmation.
func (r *relay) beginProbe(pin control.Pin, now time.Time) (source netip.Addr, isInUse bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	check := pinCheck{began: now}
	source, err := r.probe(pin).Begin()
	if err == nil {
		check.failures = r.pinChecks[pin].failures + 1
	}
	r.pinChecks[pin] = check
	return source, err == nil
}

// confirmPin opens the pin for the container's new bridge port, if Docker's reply has the pinned address.
func (r *relay) confirmPin(pin control.Pin, began time.Time, reply []byte) {
	var m dns.Msg
	if m.Unpack(reply) != nil || len(m.Answer) != 1 || zone.RecordAddr(m.Answer[0]) != pin.Addr {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.pinChecks[pin].began.Equal(began) {
		return
	}
	if err := r.probe(pin).Confirm(); err == nil { // After an error, the next check tries again.
		r.pinChecks[pin] = pinCheck{began: began}
	}
}
