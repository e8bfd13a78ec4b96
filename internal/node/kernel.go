package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/logs"
	"stellar.io/stellar/internal/cluster"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/linux/kernelprobe"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/ipam"
)

// minKernelRetry and maxKernelRetry bound the delay before the host's setup is retried, after the kernel has refused a
// rule or an interface, or another program has changed nftables rules at the same time.
const minKernelRetry, maxKernelRetry = 250 * time.Millisecond, 5 * time.Second

// requireKernel returns an error if the kernel lacks a feature that is needed to attach containers. The check runs
// before the node creates or joins a cluster. subnetBits is the prefix length of the cluster's subnets, or 0 if
// unknown.
func (n *Node) requireKernel(subnetBits int) error {
	if n.HasCluster() || n.IsRouter() {
		return nil
	}
	mode := n.opts.Config.AttachMode()
	if mode == 0 && subnetBits > 0 {
		mode = ipam.ImpliedMode(subnetBits)
	}
	result, err := kernelprobe.Run(func(f feature.Feature) bool { return f.Essential(mode == ipam.ModeRouted) })
	if err != nil { // If a feature is missing, setting up the host reports it.
		n.log.Warn("cannot probe the kernel", "err", err)
	}
	if len(result.Missing) == 0 {
		return nil
	}
	var problems []string
	for _, m := range result.Missing {
		problems = append(problems, m.Error())
	}
	remedy := feature.Remedy(result.InContainer, result.Missing...)
	worksRouted := !slices.ContainsFunc(result.Missing, func(m feature.Missing) bool { return m.Need == feature.Always })
	if worksRouted {
		remedy += "; or run this node without a bridge: " + hint.SetConfig("mode", config.ModeRouted).Quoted()
	}
	return api.Errorf(api.CodeUnhealthy, "%s", strings.Join(problems, "; ")).WithHint(remedy)
}

// ensureHost writes the host's interfaces and rules. The agent cannot verify its tables while another program keeps
// changing nftables rules, as a starting dockerd does. ensureHost then retries until it succeeds or ctx ends.
func (n *Node) ensureHost(ctx context.Context, p *parts) error {
	defer n.setPhase(n.currentPhase())
	warned := false
	for attempt := 0; ; attempt++ {
		err := n.ensureHostOnce(ctx, p)
		if !errors.Is(err, rules.ErrBusy) {
			return err
		}
		if attempt == 0 {
			n.setPhase("waiting to set up the host's network: " + rules.ErrBusy.Error())
			n.log.Info("waiting to set up the host's network", "reason", rules.ErrBusy)
		}
		if !warned && !logs.IsTransient(err) {
			n.log.Warn("cannot set up the host's network, will retry", "err", err)
			warned = true
		}
		if !chans.Sleep(ctx, backoff.Delay(attempt, minKernelRetry, maxKernelRetry)) {
			return ctx.Err()
		}
	}
}

func (n *Node) ensureHostOnce(ctx context.Context, p *parts) error {
	if err := n.presetOwnDNS(ctx, p); err != nil {
		return err
	}
	if err := p.Net.SetPortForwards(ctx, p.Forwards.Resumed(p.Ways.AdmitsOutside(), p.Exits.State().Role())); err != nil {
		return err
	}
	return p.Net.Ensure(ctx)
}

// kernelRefusal describes a node whose kernel refuses Stellar's rules or interfaces. Such a node remains a cluster
// member and can leave the cluster, but it attaches no containers.
type kernelRefusal struct {
	member          *cluster.Member
	problem, remedy string
}

// newKernelRefusal describes an error of setUpHost. It returns nil unless the kernel lacks a feature or has refused a
// table.
func newKernelRefusal(member *cluster.Member, err error) *kernelRefusal {
	const consequence, retries = "this node attaches no containers: ", "; the agent retries by itself"
	if missing, ok := errors.AsType[feature.Missing](err); ok {
		return &kernelRefusal{member, consequence + missing.Error(), feature.Remedy(feature.InContainer(), missing) + retries}
	}
	if !errors.Is(err, rules.ErrRefused) {
		return nil
	}
	if errors.Is(err, syscall.EMSGSIZE) {
		const problem = "its nftables rules are too large for the send buffer of an unprivileged container"
		return &kernelRefusal{member, consequence + problem, rules.FixSendBuffer + retries}
	}
	firstError, _, _ := strings.Cut(err.Error(), "\n") // errors.Join puts each error on its own line.
	remedy := hint.AsRoot("nft list ruleset").Quoted() + " shows whether another program owns that table; if none does, go back to a kernel that has worked"
	return &kernelRefusal{member, consequence + firstError, remedy + retries}
}

// awaitKernel handles an error from setUpHost. If the kernel refused a rule or an interface, it retries setUpHost until
// that succeeds, and then returns membership.ErrRestart. It returns any other error unchanged.
func (n *Node) awaitKernel(ctx context.Context, p *parts, err error) error {
	if newKernelRefusal(p.Member, err) == nil {
		return err
	}
	defer p.Containerd.Close()
	if p.Holder != nil { // A change of the attach mode has already closed the holder.
		p.Holder = nil
	}
	for attempt := 0; ; attempt++ {
		refusal := newKernelRefusal(p.Member, err)
		if err != nil && refusal == nil {
			return err
		}
		if err := errors.Join(p.Net.Close(), p.Ways.Close()); err != nil {
			return err
		}
		p.Net, p.Ways = nil, nil
		if refusal == nil {
			n.log.Info("the kernel accepts the host's network now: restarting the node")
			return membership.ErrRestart
		}
		n.setPhase(refusal.problem)
		if last := n.refusal.Swap(refusal); last == nil || last.problem != refusal.problem {
			n.log.Error("the kernel refuses Stellar's rules or interfaces", "reason", refusal.problem, "fix", refusal.remedy)
		}
		if !chans.Sleep(ctx, backoff.Delay(attempt, minKernelRetry, maxKernelRetry)) {
			return ctx.Err()
		}
		err = n.setUpHost(ctx, p)
	}
}

// reportKernel adds a failed status check while the kernel refuses Stellar's rules or interfaces.
func (n *Node) reportKernel(add membership.AddCheck) {
	if refusal := n.refusal.Load(); refusal != nil {
		add(cause.Kernel, api.Err, refusal.problem, refusal.remedy)
	}
}

// ofMember returns a function that gets an API backend by calling pick. Use it for backends that need only the cluster
// membership.
//
// Most backends are unavailable until the node is ready. A node cannot become ready while its kernel refuses Stellar's
// rules or interfaces, but it is still a member. The returned function therefore works in that state too.
func ofMember[T any](n *Node, pick func(*cluster.Member) T) func() (T, error) {
	whenReady := of(n, func(p *parts) T { return pick(p.Member) })
	return func() (T, error) {
		if refusal := n.refusal.Load(); refusal != nil && !n.local.Recovery.Resetting() {
			return pick(refusal.member), nil
		}
		return whenReady()
	}
}
