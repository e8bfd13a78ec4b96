package dockernet

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// Convert implements server.DockerConverter. If the conversion stalls, Convert blocks until a retry completes it. The
// Keeper serves other calls meanwhile.
func (k *Keeper) Convert(ctx context.Context, call api.DockerConversion, progress func(api.DockerProgress)) (api.DockerConversionResult, error) {
	var run conversionCall
	result, err := submit(ctx, k, progress, func(ctx context.Context, progress func(api.DockerProgress)) (result api.DockerConversionResult, err error) {
		run.saved = k.store.records()
		if run.requests, run.decisions, run.before, err = k.evaluate(ctx, call); err != nil {
			return result, err
		}
		if call.DryRun {
			run.conversion = conversionOf(run.decisions, run.before)
			result = run.result(predicted(run.decisions, run.before))
			return result, k.predictRanges(run.requests, run.decisions, run.before, result.Networks)
		}
		defer k.Changed() // Recheck the networks afterwards: the conversion may have fixed reported problems.
		earlier := k.stalled.Load()
		var after host
		if run.conversion, after, err = k.apply(ctx, run.decisions, run.before, progress); err != nil {
			return result, err
		}
		if earlier == nil {
			run.stall = k.stalled.Load()
		}
		k.removeUnusedPlaceholders(ctx, after)
		return run.result(after), nil
	})
	if err != nil || run.stall == nil {
		return result, err
	}
	after, err := run.stall.await(ctx, progress)
	if err != nil {
		return api.DockerConversionResult{}, err
	}
	return run.result(after), nil
}

// conversionCall is the state of one call of Convert.
type conversionCall struct {
	saved      records // the records before the call
	before     host
	requests   []request
	decisions  []decision // one for each request
	conversion *conversion
	stall      *stall // nil unless this conversion has stalled
}

func (c *conversionCall) result(after host) (result api.DockerConversionResult) {
	for i, d := range c.decisions {
		name := c.requests[i].spec.Name
		result.Networks = append(result.Networks, outcomeOf(name, d, c.saved[name], c.before, after))
	}
	result.Failures = c.conversion.failureMessages(c.before, after)
	for _, name := range slices.Sorted(maps.Keys(after.networks)) {
		if n := after.networks[name]; n.isPlaceholder() && after.needsPlaceholder(n) {
			result.Placeholders = append(result.Placeholders, name)
		}
	}
	return result
}

// CreateIfMissing creates the managed Docker network for the Stellar network of the same name. Unlike Convert, it never
// replaces an existing network. If Stellar cannot manage the Docker network, CreateIfMissing returns the reason.
func (k *Keeper) CreateIfMissing(ctx context.Context, name string) (obstacle string, err error) {
	spec := api.DockerNetworkSpec{Name: name, Network: name, External: true}
	return submit(ctx, k, func(api.DockerProgress) {}, func(ctx context.Context, progress func(api.DockerProgress)) (string, error) {
		defer k.Changed()
		_, decisions, h, err := k.evaluate(ctx, api.DockerConversion{Action: api.DockerManage, Networks: []api.DockerNetworkSpec{spec}})
		if api.CodeOf(err) == api.CodeInvalid {
			return err.Error(), nil
		}
		if err != nil {
			return "", err
		}
		d := decisions[0]
		if d.blocked.reason != "" {
			return "", api.Errorf(api.CodeConflict, "network %s cannot be replaced, because %s", name, d.blocked.reason).WithHint(d.blocked.hint)
		}
		wouldReplace := d.replacement != nil && d.replacement.From.exists()
		if wouldReplace || d.record.Obstacle != "" {
			d.replacement = nil
		} else if d.replacement != nil {
			d.replacement.Targets = d.replacement.Targets[:1]
		}
		_, _, err = k.apply(ctx, []decision{d}, h, progress)
		return cmp.Or(d.record.Obstacle, k.store.records()[name].Obstacle), err
	})
}

// evaluate splits a call into one request per network, and decides each request. It also returns the Docker state on
// which the decisions are based.
func (k *Keeper) evaluate(ctx context.Context, call api.DockerConversion) (requests []request, decisions []decision, h host, err error) {
	cluster, err := k.cluster()
	if call.Action == api.DockerManage {
		if err == nil {
			err = completeCluster(cluster, call)
		}
		if err != nil {
			return nil, nil, h, err
		}
	}
	if h, err = k.daemon.observe(ctx); err != nil {
		return nil, nil, h, k.errDaemon(err)
	}
	if err := k.refuseOtherDaemon(call, h); err != nil {
		return nil, nil, h, err
	}
	if requests, err = requestsOf(call, h); err != nil {
		return nil, nil, h, err
	}
	if call.Action == api.DockerManage {
		k.connections.all().hideReplaceable(cluster, h)
	}
	if decisions, err = k.decideAll(ctx, requests, cluster, &h); err != nil {
		return nil, nil, h, k.errDaemon(err)
	}
	if call.Action == api.DockerManage {
		err = refuseOtherContainerd(h.info.Containerd.Address, k.cfg.Containerd)
		if err == nil && len(requests) > 0 {
			err = refuseUnreadableDataRoot(h.info.DockerRootDir)
		}
	}
	if err == nil {
		err = k.stalled.Load().refuseCall(call, requests, decisions)
	}
	return requests, decisions, h, err
}

// unassigned is the dummy prefix that a dry run uses for a Stellar network that has no addresses yet. The prefix is in
// a reserved range, so it overlaps no real network.
var unassigned = netip.MustParsePrefix("240.0.0.0/24")

// completeCluster checks that all requested Stellar networks exist. In a dry run, `stellar compose up` has not created
// or joined the networks yet, so completeCluster adds them to c with dummy addresses instead.
func completeCluster(c Cluster, call api.DockerConversion) error {
	for _, s := range call.Networks {
		n, exists := c.Networks[s.Network]
		isUnjoinedProjectNetwork := n.Project != "" && !n.Subnet.IsValid()
		joinable := !exists || isUnjoinedProjectNetwork
		if !call.DryRun {
			if !exists {
				return api.Errorf(api.CodeNotFound, "network %s does not exist", s.Network).WithHint("`stellar network ls` lists the networks")
			}
			continue
		}
		if joinable {
			n.Name, n.Subnet, n.Prefix, n.Obstacle = s.Network, unassigned, unassigned, ""
		}
		if declared, err := declaredNetwork(call, s.Name); err == nil && declared.Labels[composeProjectLabel] == n.Project && n.Project != "" {
			// A real run would copy this setting from the owning project's compose file to the Stellar network.
			n.Internal = declared.Internal
		}
		c.Networks[s.Network] = n
	}
	return nil
}

func declaredNetwork(call api.DockerConversion, name string) (n network, err error) {
	if text, sent := call.Declared[name]; sent {
		err = json.Unmarshal([]byte(text), &n)
		n.Name = name
	}
	return n, err
}

// maxNameLength bounds the name of a Docker network in a request.
const maxNameLength = 255

func requestsOf(call api.DockerConversion, h host) (requests []request, err error) {
	if !slices.Contains([]api.DockerAction{api.DockerManage, api.DockerRelease, api.DockerRevert}, call.Action) {
		return nil, api.Errorf(api.CodeInvalid, "unknown action %.40q", call.Action)
	}
	specs := call.Networks
	if call.Action == api.DockerRevert && len(specs) == 0 {
		for _, name := range slices.Sorted(maps.Keys(h.networks)) {
			if h.networks[name].isManaged() {
				specs = append(specs, api.DockerNetworkSpec{Name: name})
			}
		}
	}
	for _, s := range specs {
		repeated := slices.ContainsFunc(requests, func(q request) bool { return q.spec.Name == s.Name })
		if repeated || strings.TrimSpace(s.Name) == "" {
			return nil, api.Errorf(api.CodeInvalid, "the name %.40q of a Docker network is empty or repeated", s.Name)
		}
		if len(s.Name) > maxNameLength || strings.ContainsAny(s.Name, "/,|") {
			s.Obstacle = fmt.Sprintf("its name has more than %d bytes, a slash, a comma or a vertical bar", maxNameLength)
		}
		declared, err := declaredNetwork(call, s.Name)
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "the declaration of network %s: %w", s.Name, err)
		}
		requests = append(requests, request{action: call.Action, spec: s, declared: declared, replaceableMACs: call.ReplaceableMACs})
	}
	return requests, nil
}

// decideAll decides each request. It inspects the containers only if a network may have to be replaced, and reads the
// firewall only if a new network may be managed.
func (k *Keeper) decideAll(ctx context.Context, requests []request, c Cluster, h *host) (decisions []decision, err error) {
	if err := k.daemon.readInfo(ctx, h); err != nil {
		return nil, err
	}
	each := func() (decisions []decision) {
		for _, q := range requests {
			decisions = append(decisions, decide(q, k.store.records(), c, *h))
		}
		return decisions
	}
	decisions = each()
	replaces := slices.ContainsFunc(decisions, func(d decision) bool { return d.replacement != nil && d.replacement.From.exists() })
	managesNew := slices.ContainsFunc(decisions, func(d decision) bool { return d.isNew && d.record.Obstacle == "" })
	if !replaces && !managesNew {
		return decisions, nil
	}
	if replaces {
		if err := k.daemon.inspect(ctx, h); err != nil {
			return nil, err
		}
	}
	if managesNew {
		h.firewall, h.firewallErr = k.cfg.Firewall(ctx)
	}
	if h.routes, err = k.cfg.Routes(); err != nil {
		return nil, err
	}
	return each(), nil
}
