// Package joining adds machines to a cluster. Joiner runs on the machine that creates or joins a cluster, Admitter runs
// on the server that admits the machine, and Admin manages the join tokens.
//
// The package runs in the agent. Start reading at joiner.go.
package joining

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// Host provides the facts about the local machine that decide whether it can join a cluster.
type Host interface {
	// Ranges returns the machine's own address ranges that overlap network.
	Ranges(network netip.Prefix) ([]Range, error)
	// DockerPools returns the ranges from which Docker takes its networks, or nil if the machine has no Docker.
	DockerPools() []netip.Prefix
	// InUse returns the remote addresses that the machine talks to. The result is limited to the given network, unless
	// that prefix is zero.
	InUse(network netip.Prefix) []inuse.Use
	// Leftovers returns the interfaces that Stellar has created on the machine.
	Leftovers(ctx context.Context) ([]membership.Leftover, error)
	// Closed checks whether the machine's firewall would stop the server from connecting to the given local address. If
	// so, it returns the blocking rule and a shell command to open the port. Otherwise the rule is "".
	Closed(ctx context.Context, server netip.Addr, at netip.AddrPort) (rule, fix string, err error)
}

// Range is a block of addresses behind an interface of the machine.
type Range struct {
	Prefix netip.Prefix
	Device string
}

// Joiner creates a cluster on this node, or makes this node a member of one. Calls of Init and
// Join must not overlap.
type Joiner struct {
	self *membership.Self
	host Host
	id   membership.Identity
	log  *slog.Logger
}

// NewJoiner returns a Joiner for self. Call self.Inspect first.
func NewJoiner(self *membership.Self, host Host) *Joiner {
	return &Joiner{self: self, host: host, id: self.Identity(), log: self.Logger()}
}

// Init creates a one-node cluster in the data directory, and fails if a cluster exists. A crash leaves either a
// complete cluster or none.
func (j *Joiner) Init(ctx context.Context, s api.ClusterSpec) error {
	if j.self.HasCluster() {
		return j.refuseSecondCluster()
	}
	if err := j.self.Lost(); err != nil {
		return err
	}
	if s.AutoNetwork && !s.Network.IsValid() {
		s.Network = j.freeRange(j.host.InUse(netip.Prefix{}))
		if !s.Network.IsValid() {
			return api.Errorf(api.CodeConflict, "this host uses a part of each private /12").WithHint("choose a smaller range: `stellar cluster init --network PREFIX`")
		}
	}
	chosen := s.Network.IsValid()
	if !chosen {
		s.Network = api.DefaultClusterNetwork
	}
	if s.SubnetPrefix == 0 {
		s.SubnetPrefix = api.DefaultSubnetPrefix
	}
	if err := ipam.ValidatePlan(s.Network, s.SubnetPrefix); err != nil {
		return err
	}
	if _, err := j.self.WantedMode(s.SubnetPrefix); err != nil {
		return err
	}
	id := membership.RandomID()
	env := ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{ClusterID: id, Network: ipam.DefaultNetwork, Prefix: s.Network, SubnetBits: s.SubnetPrefix, AllowFrom: cmp.Or(s.AllowFrom, ipam.AllowNone)},
		ipam.SetEncrypt{Value: ipam.EncryptAuto},
	}}
	if s.IPv6 || s.IPv6Prefix.IsValid() {
		env.Commands = append(env.Commands, ipam.SetIPv6{On: &s.IPv6, Prefix: cmp.Or(s.IPv6Prefix, ula.Random().Prefix())})
	}
	if err := j.refuseLeftovers(ctx, false); err != nil {
		return err
	}
	reservations, err := j.reserveHostRanges(s)
	if err != nil {
		return err
	}
	if err := j.refuseCut(s, chosen); err != nil {
		return err
	}
	env.Commands = append(env.Commands, reservations...)
	if err := j.self.CreateCA(id); err != nil {
		return fmt.Errorf("create certificates: %w", err)
	}
	if err := failpoint.Err(failpoint.InitKeys); err != nil {
		return err
	}
	if _, err := j.self.SettleAddress(membership.Home{}); err != nil {
		return err
	}
	j.self.ResolveAdvertised(ctx)
	cfg := j.self.StoreConfig()
	if j.self.Advertised().IsValid() {
		cfg.Address = j.self.RaftAddress()
	}
	err = raftstore.Init(ctx, cfg, env)
	if errors.Is(err, raftstore.ErrExists) {
		return ErrHasCluster
	}
	if err != nil {
		return fmt.Errorf("create cluster: %w", err)
	}
	j.log.Info("cluster made", "cluster", id, "network", s.Network, "subnet_prefix", s.SubnetPrefix)
	close(j.self.Initialized)
	return nil
}

// reserveHostRanges returns commands that reserve the ranges used by this host, so that they are not allocated to
// nodes. For example, Docker's 172.17.0.0/16 lies inside the default network.
func (j *Joiner) reserveHostRanges(s api.ClusterSpec) ([]ipam.Command, error) {
	used, err := j.host.Ranges(s.Network)
	if err != nil {
		return nil, fmt.Errorf("list the ranges in use: %w", err)
	}
	var out []ipam.Command
	seen := map[netip.Prefix]bool{}
	for _, u := range used {
		block := u.Prefix
		if block.Bits() > s.SubnetPrefix {
			block = netip.PrefixFrom(block.Addr(), s.SubnetPrefix).Masked()
		}
		if block.Bits() <= s.Network.Bits() {
			return nil, api.Errorf(api.CodeConflict, "the host uses %s (%s), which covers the whole network %s", u.Prefix, u.Device, s.Network).
				WithHint(j.freeRangeHint(s, j.host.InUse(s.Network)))
		}
		if seen[block] {
			continue
		}
		seen[block] = true
		j.log.Warn("range is used by this host: its subnets will not be allocated", "range", u.Prefix, "device", u.Device)
		reason := "used by host " + j.id.Name + " on " + u.Device // An interface's name need not be ASCII.
		out = append(out, ipam.ReserveAddress{Network: ipam.DefaultNetwork, Prefix: block}.WithReason(reason))
	}
	return out, nil
}

// ErrHasCluster is returned when a member is asked to create a cluster, or to join another one.
var ErrHasCluster = api.Errorf(api.CodeConflict, "%w", ipam.ErrorFromCode(ipam.ErrorCode(ipam.ErrAlreadyInitialized), "this node already belongs to a cluster")).
	WithHint("to join or create another, leave it first: `stellar cluster leave`")

func (j *Joiner) isRemoved() bool { return errors.Is(j.self.Fenced(), membership.ErrRemoved) }

// refuseSecondCluster returns the error for a join or an initialization on a node whose data directory has a cluster.
func (j *Joiner) refuseSecondCluster() error {
	if j.isRemoved() {
		return membership.RemovedRefusal()
	}
	return ErrHasCluster
}
