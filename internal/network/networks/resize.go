package networks

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// resize changes the size of a network's per-node subnets, by recreating the network with the same settings and grants.
// The removal and the creation share one Raft log entry, so no node sees the network disappear.
//
// This node's containers briefly lose their interfaces. A container keeps its address if the new subnet contains that
// address.
func (b *Backend) resize(ctx context.Context, p *Parts, name string, bits int) error {
	var commands []ipam.Command
	var snapshot *ipam.Snapshot
	var err error
	b.resizing.Lock()
	p.View(func(s *ipam.State) {
		commands, err = resizeCommands(s, b.ID, name, bits)
		snapshot = s.Snapshot()
	})
	b.resizing.Unlock()
	if err != nil || len(commands) == 0 {
		return explain(err, name)
	}
	// Try the commands on a copy first. Log entries are not rolled back, so a rejected creation would leave the network deleted.
	if err := dryRun(snapshot, commands); err != nil {
		return err
	}
	return p.Propose(ctx, commands[0], commands[1:]...)
}

// resizeCommands returns the commands that recreate a network with a new subnet size, or nil if the size is unchanged.
func resizeCommands(s *ipam.State, self ipam.NodeID, name string, bits int) ([]ipam.Command, error) {
	refuse := func(format string, args ...any) ([]ipam.Command, error) {
		return nil, api.Errorf(api.CodeConflict, "cannot resize the subnets of network %s: %s", name, fmt.Sprintf(format, args...))
	}
	n, ok := s.Network(name)
	switch {
	case !ok:
		return nil, fmt.Errorf("%s: %w", name, ipam.ErrNetworkNotFound)
	case n.SubnetBits == bits:
		return nil, nil
	case n.First():
		return refuse("it is the cluster's default network")
	case n.Project.Name != "":
		return refuse("it belongs to %s", project.DescribeOwner(n.Project.Name))
	case len(n.Prefixes()) > 1:
		return refuse("it has several prefixes")
	}
	for sub := range s.Subnets() {
		if sub.Network != name || sub.Node == self {
			continue
		}
		if s.Usage(sub.SubnetKey).Used > 0 || sub.State == ipam.Quarantined {
			node, _ := s.Node(sub.Node)
			return refuse("node %s may have containers in it", node.Name)
		}
	}
	for r := range s.AllReservations() {
		if r.Network == name && r.Kind == ipam.ReservedOperator {
			return refuse("%s is reserved; end that with `stellar ipam release %[1]s`", r.Prefix)
		}
	}
	access := s.Access(name)
	create := ipam.CreateNetwork{Name: name, Prefix: n.Prefix, SubnetBits: bits, Internal: access.Internal, Namespaces: access.Namespaces, Docker: s.InDocker(name)}
	create.Discovery = s.Discovery(name)
	if sources := s.AllowFrom(name); sources != ipam.AllowAny { // An empty AllowFrom already means "any".
		create.AllowFrom = sources
	}
	commands := []ipam.Command{ipam.RemoveNetwork{Name: name, Force: true}, create}
	for g := range s.Grants() {
		if g.From == name || g.To == name {
			commands = append(commands, ipam.AllowNetwork{Grant: g})
		}
	}
	return commands, nil
}

// dryRun applies commands to a copy of the state, and returns the first refusal.
func dryRun(snapshot *ipam.Snapshot, commands []ipam.Command) error {
	var saved bytes.Buffer
	_, writeErr := snapshot.WriteTo(&saved)
	s, restoreErr := ipam.Restore(&saved)
	entry, encodeErr := ipam.Envelope{Commands: commands}.Encode()
	if err := errors.Join(writeErr, restoreErr, encodeErr); err != nil {
		return err
	}
	outcome, err := s.Apply(s.Index()+1, entry)
	for _, result := range outcome.Results {
		if result.Err != nil {
			return result.Err
		}
	}
	return err
}
