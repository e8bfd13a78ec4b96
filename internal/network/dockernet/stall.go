package dockernet

import (
	"cmp"
	"context"
	"slices"

	"stellar.io/stellar/api"
)

// stall is the unfinished part of a conversion. A conversion stalls when Docker has removed a network and then refuses
// to recreate it. The stall holds the affected networks and their containers.
//
// Keeper.Run retries the stall between other jobs. At most one stall exists at a time; see stall.refuse.
type stall struct {
	rest   *conversion
	reason string    // Docker's error
	ended  chan host // gets Docker's state when the conversion is complete
}

// splitStalled splits c into the finished replacements and a new conversion, rest, that retries the stalled
// replacements. reason is Docker's error, or "" if nothing is stalled. The results share memory with c.
func (c *conversion) splitStalled() (finished []*replacement, rest *conversion, reason string) {
	rest = &conversion{Members: c.membersWhere(c.isStalled)}
	for _, r := range c.Networks {
		if r.stalled == "" {
			finished = append(finished, r)
			continue
		}
		rest.Networks = append(rest.Networks, r)
		reason, r.stalled = cmp.Or(reason, r.stalled), ""
	}
	for _, m := range rest.Members {
		m.Networks = slices.DeleteFunc(m.Networks, func(name string) bool { return !rest.replaces(name) })
	}
	return finished, rest, reason
}

func (c *conversion) replaces(name string) bool {
	return slices.ContainsFunc(c.Networks, func(r *replacement) bool { return r.From.Name == name })
}

// includes reports whether the named Docker network is one of the networks that s is waiting to recreate. s may be nil.
func (s *stall) includes(name string) bool { return s != nil && s.rest.replaces(name) }

func (s *stall) problem() string {
	return "the agent keeps retrying an earlier change of Docker's networks, because " + s.reason
}

// refuse returns an error if the named network must not be changed while an earlier conversion is stuck. The argument r
// is the planned change. Both s and r may be nil.
//
// All requests for the stuck networks are refused. For any other network, only a replacement is refused. Docker would
// probably remove that network and then fail to recreate it as well, which would leave more containers stopped. Merely
// using, creating or removing a network does not carry that risk.
func (s *stall) refuse(name string, r *replacement) error {
	if s == nil {
		return nil
	}
	recreates := r != nil && r.From.exists() && len(r.Targets) > 0
	if !s.includes(name) && !recreates {
		return nil
	}
	return api.Errorf(api.CodeConflict, "network %s cannot be changed now: %s", name, s.problem()).WithHint(restartHint())
}

// refuseCall returns an error if an API call cannot run while an earlier conversion is stuck. That is the case if the
// call involves a stuck network, or would replace any other network. s may be nil.
func (s *stall) refuseCall(call api.DockerConversion, requests []request, decisions []decision) error {
	revertsAll := call.Action == api.DockerRevert && len(call.Networks) == 0
	if s != nil && revertsAll { // The requests lack the stalled networks, because Docker does not list them.
		return s.refuse(s.rest.Networks[0].From.Name, nil)
	}
	for i, d := range decisions {
		if err := s.refuse(requests[i].spec.Name, d.replacement); err != nil {
			return err
		}
	}
	return nil
}

// await blocks until a retry completes the stalled conversion, or until ctx ends. It returns Docker's final state.
// Before blocking, it reports the reason for the delay through the progress callback.
func (s *stall) await(ctx context.Context, progress func(api.DockerProgress)) (host, error) {
	progress(retryNotice(s.reason))
	select {
	case h := <-s.ended:
		return h, nil
	case <-ctx.Done():
		return host{}, ctx.Err()
	}
}

// updateStall records which networks are still stalled after the conversion c has run. It returns the finished replacements.
func (k *Keeper) updateStall(c *conversion) (finished []*replacement) {
	finished, rest, reason := c.splitStalled()
	previous := k.stalled.Load()
	isRetry := previous != nil && previous.rest == c
	switch {
	case reason != "" && isRetry:
		k.stalled.Store(&stall{rest, reason, previous.ended})
	case reason != "":
		k.cfg.Logger.Warn("the conversion of Docker's networks is waiting for dockerd", "reason", reason)
		k.stalled.Store(&stall{rest, reason, make(chan host, 1)})
	case isRetry:
		k.stalled.Store(nil)
	}
	return finished
}

// retryStalled makes one attempt to complete the stalled conversion.
func (k *Keeper) retryStalled(ctx context.Context) {
	if k.daemon.DaemonPID() == "" {
		return
	}
	s := k.stalled.Load()
	if h, err := k.complete(ctx, s.rest, func(api.DockerProgress) {}); err == nil && k.stalled.Load() == nil {
		s.ended <- h
		k.Changed()
	}
}

// saveConversion writes c to disk, so that the agent can resume it after a restart. An earlier conversion may still be
// waiting for a retry. There is only one state file, so the two conversions are then saved as one. If no work remains,
// the file is removed.
func (k *Keeper) saveConversion(c *conversion) error {
	if s := k.stalled.Load(); s != nil && s.rest != c {
		c = &conversion{Networks: slices.Concat(s.rest.Networks, c.Networks), Members: slices.Concat(s.rest.Members, c.Members)}
	}
	if len(c.Networks) == 0 {
		return k.store.removeConversion()
	}
	return k.store.saveConversion(c)
}
