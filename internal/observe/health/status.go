// Package health collects the status of a node's components, and reports it to `stellar status`, to the probes /livez
// and /readyz, and to systemd. It runs in the agent. Start reading in status.go.
package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/network/networks"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/netsetup"
)

// fullAt is the fraction of a subnet's addresses that must be in use to trigger a warning.
const fullAt = 0.9

// Backend implements the Status method of server.Agent.
type Backend struct {
	// Node is this node's name.
	Node  string
	Parts service.Ready
	// Phase describes what the node is waiting for while it starts.
	Phase func() string
	// Router returns the source of the status checks for an infrastructure router. It returns nil if this machine is
	// not a router, or has not joined a cluster.
	Router func() *Router
	// Early adds the checks that are available before the node has finished starting.
	Early func(add membership.AddCheck)
	// Mode, HostNames, Docker and DNS are checks that package node supplies. They are called only after the node has started.
	Mode      func() api.Check
	HostNames func() []api.Check
	Docker    func() []api.Check
	// Discovery returns the warnings about the discovery sockets.
	Discovery func() []api.Check
	DNS       func(context.Context) api.Check
	// RecentJoin is called last, with all checks so far. Some warnings are normal just after a node has joined. If that
	// may be the case now, it returns one extra check, "recent-join", which tells the user so.
	RecentJoin func([]api.Check) []api.Check
	// Config is the agent's configuration.
	Config config.Config
}

type addCheck = membership.AddCheck

// Status implements server.Agent.
func (b *Backend) Status(ctx context.Context) (api.StatusReport, error) {
	r := b.collect(ctx)
	for i, c := range r.Checks {
		if c.State != api.OK {
			r.Checks[i].Problem = cmp.Or(c.Problem, c.Reason)
		}
	}
	return r, nil
}

// collect asks each component for its checks.
func (b *Backend) collect(ctx context.Context) api.StatusReport {
	r := api.StatusReport{Node: b.Node, IgnoredNamespaces: b.Config.Containerd.IgnoreNamespaces}
	add := func(name string, state api.CheckState, reason string, fixes ...string) {
		if reason == "" && state != api.OK {
			reason = "no reason given; see the agent's log" // Always give the operator a next step.
		}
		r.Checks = append(r.Checks, api.Check{Name: name, State: state, Reason: reason}.WithFix(strings.Join(fixes, "; ")))
	}
	if router := b.Router(); router != nil {
		r.Cluster = router.ClusterID()
		router.status(add)
		return r
	}
	p, notReady := b.Parts()
	if notReady != nil {
		add(api.CheckReady, api.Warn, b.Phase())
		add(api.CheckLeader, api.Warn, "no leader yet: the node is not up")
		b.Early(add)
		return r
	}
	r.Cluster = p.ClusterID()
	if p.AddressArrived() { // At boot, Docker waits for the check "ready", and must not start containers during the restart.
		add(api.CheckReady, api.Warn, "the host has got its address: restarting to listen there")
		add(api.CheckLeader, api.Warn, "no leader yet: the node is not up")
		return r
	}
	b.checkContainerd(p, add)
	checkHold(p, b.Config.Hold.Deadline.Duration, add)
	p.Report(ctx, add)
	checkAddresses(p.Networks.Usage(), p.Agent.Reclaimable, add)
	r.Checks = append(r.Checks, b.Mode())
	checkEndpoints(p, add)
	checkNetwork(p, add)
	checkFastPath(p.Net.FastPath(), add)
	if r.IPv6Prefix = p.Networks.IPv6(); r.IPv6Prefix.IsValid() {
		checkIPv6(r.IPv6Prefix, p.Net.IPv6(), p.Routes.Status(), add)
	}
	r.Checks = slices.Concat(r.Checks, p.Ways.UpgradeChecks(), p.Networks.Checks(), b.HostNames(), b.Docker(), b.Discovery(), p.External.Checks())
	if b.Config.DNS.Enabled {
		r.DNSAddress = p.Gateway()
	}
	r.Checks = append(r.Checks, b.DNS(ctx))
	if err := p.Networks.DockerPending(ctx); err != nil {
		add(cause.CheckDockerPending, api.Warn, err.Error())
	}
	r.Checks = append(r.Checks, b.RecentJoin(r.Checks)...)
	return r
}

// checkContainerd reports whether containerd is connected, and whether the initial scan of its containers is complete.
func (b *Backend) checkContainerd(p *service.Parts, add addCheck) {
	up, changed, err := p.Agent.Containerd()
	since := time.Since(changed).Round(time.Second)
	var fix string
	if !up {
		fix = cmp.Or(hint.DockersContainerd(b.Config.Containerd.Address, b.Config.Docker.Address), "is it running? "+hint.Status("containerd").String())
	}
	switch {
	case chans.Closed(p.Agent.Settled()):
		add(api.CheckReady, api.OK, "")
	case up:
		add(api.CheckReady, api.Warn, "the initial container scan is still running")
	default:
		add(api.CheckReady, api.Warn, "waiting for containerd ("+fix+")")
	}
	switch {
	case up:
		add(cause.CheckContainerd, api.OK, fmt.Sprintf("connected for %s", since))
	case err != nil:
		add(cause.CheckContainerd, api.Warn, fmt.Sprintf("disconnected for %s: %v (running containers keep their networks)", since, err))
	default:
		add(cause.CheckContainerd, api.Warn, "not connected yet: new containers get no network ("+fix+")")
	}
}

// checkAddresses reports the address usage of the default network, and of any other network that is nearly full. Only a
// full default network is an error, because a full named network affects only its own containers. Reclaimable addresses
// count as free.
func checkAddresses(all []networks.Usage, reclaimable func(network string) int, add addCheck) {
	describe := func(u networks.Usage) string {
		return fmt.Sprintf("%s: %d used, %d cooling, %d free", u.Subnet, u.Bound+u.Attached, u.Cooling, u.Free)
	}
	nearlyFull := func(u networks.Usage) bool {
		taken := u.Bound + u.Attached + u.Cooling
		limit := fullAt * float64(taken+u.Free)
		return float64(taken) >= limit && float64(taken-reclaimable(u.Network)) >= limit
	}
	provisional := 0
	for _, u := range all {
		provisional += u.Provisional
	}
	state, text, fix := api.Warn, describe(all[0]), ""
	switch {
	case provisional > 0:
		text += fmt.Sprintf(", %d not replicated yet", provisional)
	case all[0].Free == 0 && reclaimable(all[0].Network) == 0:
		state, text, fix = api.Err, text+": new containers are rejected", "stellar ipam check finds leaked addresses"
	case nearlyFull(all[0]):
		text += ": nearly full (stellar ipam check finds leaked leases)"
	default:
		state = api.OK
	}
	for _, u := range all[1:] {
		if !nearlyFull(u) {
			continue
		}
		if text += fmt.Sprintf("; network %s is running out of addresses on this node, %s", u.Network, describe(u)); state == api.OK {
			state = api.Warn
		}
	}
	add(cause.CheckAddresses, state, text, fix)
}

func checkEndpoints(p *service.Parts, add addCheck) {
	count := map[agent.State]int{}
	for _, e := range p.Directory.Endpoints() {
		count[e.State]++
	}
	text := fmt.Sprintf("%d attached, %d without a task", count[agent.StateAttached]+count[agent.StateProvisional]+count[agent.StateShared], count[agent.StateBound])
	bad := count[agent.StateRejected] + count[agent.StateRetrying]
	if bad == 0 {
		add(cause.CheckEndpoints, api.OK, text)
		return
	}
	add(cause.CheckEndpoints, api.Warn, fmt.Sprintf("%s, %d rejected, %d retrying (stellar endpoint ls -o wide)", text, count[agent.StateRejected], count[agent.StateRetrying]))
}

func checkNetwork(p *service.Parts, add addCheck) {
	w := p.Routes.Wants()
	found, encrypt := p.Ways.Findings(w.Peers, p.Monitored()), w.Encrypt
	problem := ""
	if len(found) > 0 {
		problem = found[0].Message + " (`stellar check` says what to do)"
	}
	switch {
	case encrypt && problem != "":
		add(api.CheckEncryption, api.Err, "encrypt=always: "+problem)
	case encrypt:
		add(api.CheckEncryption, api.OK, "always")
	case problem != "":
		add(cause.CheckNetwork, api.Warn, problem)
		return
	}
	checkRoutes(p.Routes, add)
}

// checkFastPath reports the state of the fast path. It adds no check if the fast path is disabled and removed.
func checkFastPath(s netsetup.FastPathStatus, add addCheck) {
	switchOff := "if this lasts, switch the fast path off: " + hint.SetConfig("fast-path", "false").String()
	switch {
	case s.Reason != "" && !s.Enabled:
		add(cause.FastPath, api.Warn, "switched off, but not removed yet: "+s.Reason)
	case s.Reason != "" && !s.Loaded:
		add(cause.FastPath, api.Warn, "all traffic takes the ordinary path: "+s.Reason, switchOff)
	case s.Reason != "":
		add(cause.FastPath, api.Warn, "some traffic takes the ordinary path: "+s.Reason, switchOff)
	case s.Enabled:
		text := fmt.Sprintf("%s, %s of other nodes, %s", plural.Count(s.Endpoints, "endpoint"), plural.Count(s.Subnets, "subnet"), plural.Count(int(s.Packets), "packet"))
		if s.Excluded != "" {
			text += "; some traffic takes the ordinary path, because " + s.Excluded
		}
		add(cause.FastPath, api.OK, text)
	}
}
