package joining

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/linux/inuse"
)

// refuseCut returns an error if the host communicates with addresses inside the new cluster's network. Creating the
// cluster would make those addresses unreachable.
//
// chosen is true if the operator specified the network. In that case only live connections cause an error, and recently
// used addresses cause a warning.
func (j *Joiner) refuseCut(s api.ClusterSpec, chosen bool) error {
	uses := j.host.InUse(s.Network)
	cut := inuse.Present(inuse.Cut(uses, s.Network))
	if chosen {
		cut = slices.DeleteFunc(cut, func(u inuse.Use) bool {
			if !u.Live {
				j.log.Warn("a recently used address is inside the cluster's network and is now unreachable", "address", u.Addr, "how", u.How)
			}
			return !u.Live
		})
	}
	if len(cut) == 0 {
		return nil
	}
	hint := j.freeRangeHint(s, uses)
	if keep := inuse.Keep(cut); chosen && keep.Text != "" {
		hint += "; or first add routes for those addresses: " + keep.String()
	}
	return api.Errorf(api.CodeConflict, "network %s would cut this host off from addresses that it uses: %s", s.Network, inuse.Text(cut)).WithHint(hint)
}

// freeRange returns a range that the host does not use, or the zero Prefix. It also avoids Docker's address pools,
// unless that leaves no private range: Docker rarely uses more than the beginning of such large pools.
func (j *Joiner) freeRange(uses []inuse.Use) netip.Prefix {
	taken := hostRanges(j.host, j.log)
	if free := inuse.Free(slices.Concat(taken, j.host.DockerPools()), uses); free.Addr().IsPrivate() {
		return free
	}
	return inuse.Free(taken, uses)
}

// freeRangeHint returns an error hint that suggests running `cluster init` with an unused address range.
func (j *Joiner) freeRangeHint(s api.ClusterSpec, uses []inuse.Use) string {
	free := j.freeRange(uses)
	if !free.IsValid() {
		return "choose another range: stellar cluster init --network PREFIX"
	}
	out := fmt.Sprintf("choose a free range: stellar cluster init --network %s", free)
	if s.SubnetPrefix != api.DefaultSubnetPrefix && s.SubnetPrefix > free.Bits() {
		out += fmt.Sprintf(" --subnet-prefix %d", s.SubnetPrefix)
	}
	return out
}

// Unattended returns the cluster configuration for `stellar agent --init`. It selects the default address range, or a
// free range if the default conflicts with this host.
func (j *Joiner) Unattended() api.ClusterSpec {
	uses := j.host.InUse(api.DefaultClusterNetwork)
	ranges := hostRanges(j.host, j.log)
	cut := inuse.Present(inuse.Cut(uses, api.DefaultClusterNetwork))
	covers := slices.ContainsFunc(ranges, func(p netip.Prefix) bool {
		return p.Bits() <= api.DefaultClusterNetwork.Bits() && p.Overlaps(api.DefaultClusterNetwork)
	})
	free := inuse.Free(ranges, uses)
	if len(cut) == 0 && !covers || !free.IsValid() {
		return api.ClusterSpec{}
	}
	j.log.Warn("the default range is in use: the cluster gets another range", "default", api.DefaultClusterNetwork, "network", free, "used", inuse.Text(cut))
	return api.ClusterSpec{Network: free}
}

// hostRanges are the ranges that this host itself uses.
func hostRanges(host Host, log *slog.Logger) (out []netip.Prefix) {
	uses, err := host.Ranges(netip.PrefixFrom(netip.IPv4Unspecified(), 0))
	if err != nil {
		log.Warn("cannot list the ranges that this host uses", "err", err)
	}
	for _, u := range uses {
		out = append(out, u.Prefix)
	}
	return out
}

// defaultRouteUses returns the remote addresses that this host currently talks to through its default route, such as an
// SSH client or a DNS server.
//
// Joining would make such an address unreachable if it lies inside a cluster network. The leader has to check for that,
// because a joining node does not know the cluster's networks yet.
func (j *Joiner) defaultRouteUses() []inuse.Use {
	return slices.DeleteFunc(j.host.InUse(netip.Prefix{}), func(u inuse.Use) bool { return !u.Live || !u.Route.IsValid() || u.Route.Bits() > 0 })
}

// inUseRequest converts uses for a join request.
func inUseRequest(uses []inuse.Use) (out []peerapi.InUse) {
	for _, u := range uses {
		out = append(out, peerapi.InUse{Addr: u.Addr, How: u.How, Keep: inuse.Keep([]inuse.Use{u}).String()})
	}
	return out
}

// refuseLeftovers returns an error if containers still use interfaces that were created under another node ID.
//
// If replace is true, it ignores the interfaces that this node created under a former ID. Their addresses stay valid,
// because the node takes over its former subnet.
func (j *Joiner) refuseLeftovers(ctx context.Context, replace bool) error {
	left, err := j.host.Leftovers(ctx)
	if err != nil {
		return err
	}
	left = slices.DeleteFunc(left, func(l membership.Leftover) bool { return replace && j.id.Was(l.Node) })
	switch {
	case len(left) == 0:
		return nil
	case j.id.Was(left[0].Node):
		return api.Errorf(api.CodeConflict, "containers still run with addresses from this node's former subnet, such as on %s", left[0].Interface).
			WithHint(j.self.ReplaceHint())
	}
	return left[0].Refusal()
}

// refuseClosed returns an error if this host's firewall blocks the node-to-node port. This prevents an unreachable node
// from joining Raft.
//
// The check is skipped for a future follower, which needs only outgoing connections. A machine becomes a follower on
// request, or if its own address is private and the server's address is public.
func (j *Joiner) refuseClosed(ctx context.Context, s api.JoinSpec, at netip.AddrPort) error {
	server, err := netip.ParseAddrPort(s.Address)
	behindNAT := candidates.Public(server.Addr()) && !candidates.Public(j.self.Advertised().Addr())
	if s.Follow || err != nil || behindNAT {
		return nil
	}
	rule, fix, err := j.host.Closed(ctx, server.Addr(), at)
	if err != nil {
		j.log.Debug("firewalls are not known", "err", err)
	}
	if rule == "" {
		return nil
	}
	return api.Errorf(api.CodeConflict, "this host's firewall blocks %s (tcp) for the other nodes: %s", at, rule).WithHint("open the port, then join again: " + fix)
}

// explainRefusal adds a hint if a join failed because an address range on this host overlaps the cluster's network. The
// hint names the conflicting interface and suggests a free range. It is added here because the server does not know
// this host's interfaces.
//
// Other errors are returned unchanged. The server argument is nil if the join failed before reaching a server.
func (j *Joiner) explainRefusal(refusal error, server *pki.Identity) error {
	if server == nil || api.CodeOf(refusal) != api.CodeConflict {
		return refusal
	}
	ranges, _ := j.host.Ranges(netip.PrefixFrom(netip.IPv4Unspecified(), 0)) // none after an error
	// The RPC carries only the text of ipam.ErrSubnetInUse, so look for the range among its words.
	words := strings.FieldsFunc(refusal.Error(), func(r rune) bool { return r == ' ' || r == ',' })
	i := slices.IndexFunc(ranges, func(r Range) bool { return slices.Contains(words, r.Prefix.String()) })
	if i < 0 {
		return refusal
	}
	free := "PREFIX"
	if p := inuse.Free(hostRanges(j.host, j.log), j.host.InUse(netip.Prefix{})); p.IsValid() {
		free = p.String()
	}
	recreate := hint.AsRoot("stellar agent reset", fmt.Sprintf("stellar cluster init --network %s", free))
	return api.Errorf(api.CodeOf(refusal), "%w", refusal).WithHint(fmt.Sprintf(
		"%s is on the interface %s: remove that network or give it another range, and join again; or create the cluster anew, %s",
		ranges[i].Prefix, ranges[i].Device, recreate.On(server.Name).Quoted()))
}
