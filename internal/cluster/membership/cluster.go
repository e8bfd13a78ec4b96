package membership

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// The plan of a new cluster unless one is chosen: 1,024 nodes with 1,022
// addresses each.
var (
	defaultNetwork    = netip.MustParsePrefix("172.16.0.0/12")
	defaultSubnetBits = 22
)

// Init makes a one-node cluster in the data directory, once. A crash at
// any point leaves a whole cluster or none.
func (n *Self) Init(ctx context.Context, s api.ClusterSpec) error {
	n.initMu.Lock()
	defer n.initMu.Unlock()
	if n.staged {
		return errRestarting
	}
	select {
	case <-n.Initialized:
		return fmt.Errorf("%w: this node has a cluster already", ipam.ErrAlreadyInitialized)
	default:
	}
	if err := n.Lost(); err != nil {
		return err
	}
	chosen := s.Network.IsValid()
	if !chosen {
		s.Network = defaultNetwork
	}
	if s.SubnetPrefix == 0 {
		s.SubnetPrefix = defaultSubnetBits
	}
	if err := ipam.ValidatePlan(s.Network, s.SubnetPrefix); err != nil {
		return err
	}
	if _, err := n.WantedMode(s.SubnetPrefix); err != nil {
		return err
	}
	var raw [16]byte
	rand.Read(raw[:])
	id := hex.EncodeToString(raw[:])
	env := ipam.Envelope{Commands: []ipam.Command{
		ipam.InitCluster{ClusterID: id, Network: ipam.DefaultNetwork, Prefix: s.Network, SubnetBits: s.SubnetPrefix, AllowFrom: initialAllowFrom(s.AllowFrom)},
	}}
	if err := n.refuseLeftovers(ctx, false); err != nil {
		return err
	}
	reservations, err := n.reserveHostRanges(s)
	if err != nil {
		return err
	}
	if err := n.refuseCut(s, chosen); err != nil {
		return err
	}
	env.Commands = append(env.Commands, reservations...)
	if err := n.makeCA(id); err != nil {
		return fmt.Errorf("make certificates: %w", err)
	}
	if err := failpoint.Err(failpoint.InitKeys); err != nil {
		return err
	}
	n.resolveAdvertised(ctx)
	cfg := n.StoreConfig()
	if a := n.advertised(); a.IsValid() {
		cfg.Address = peer.RaftAddress(n.id.ID, a.String())
	}
	err = raftstore.Init(ctx, cfg, env)
	if errors.Is(err, raftstore.ErrExists) {
		return fmt.Errorf("%w: this node has a cluster already", ipam.ErrAlreadyInitialized)
	}
	if err != nil {
		return fmt.Errorf("make cluster: %w", err)
	}
	n.log.Info("cluster made", "cluster", id, "network", s.Network, "subnet_prefix", s.SubnetPrefix)
	close(n.Initialized)
	return nil
}

// initialAllowFrom returns what a new cluster stores for the requested sources. AllowAny needs
// no record, and without one, nodes of an earlier level can join.
func initialAllowFrom(requested ipam.AllowFrom) ipam.AllowFrom {
	switch requested {
	case "":
		return ipam.DefaultAllowFrom(false)
	case ipam.AllowAny:
		return ""
	}
	return requested
}

// reserveHostRanges keeps the subnets that this host itself uses from being
// handed out: Docker's 172.17.0.0/16 lies inside the default network.
func (n *Self) reserveHostRanges(s api.ClusterSpec) ([]ipam.Command, error) {
	used, err := n.opts.Host.Ranges(s.Network)
	if err != nil {
		return nil, fmt.Errorf("look for ranges in use: %w", err)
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
				WithHint(n.freeRange(s, n.opts.Host.InUse(s.Network)))
		}
		if seen[block] {
			continue
		}
		seen[block] = true
		n.log.Warn("range is used by this host: its subnets will not be handed out", "range", u.Prefix, "device", u.Device)
		out = append(out, ipam.ReserveAddress{Network: ipam.DefaultNetwork, Prefix: block, Reason: "used by host " + n.id.Name + " on " + u.Device})
	}
	return out, nil
}
