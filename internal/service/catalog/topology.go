package catalog

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/ipam"
)

// topology is the part of the replicated state that discovery needs. It is immutable.
type topology struct {
	Position replica.Position   `json:"position"`
	Networks map[string]network `json:"networks"` // the networks with discovery, by name
}

type network struct {
	dockerapi.Network
	Members []member `json:"members"` // This node comes first, if it is a member.
	// Splits is nil only in a state that an earlier release has saved.
	Splits project.Splits `json:"splits"`
}

// member is a node that holds a subnet in the network.
type member struct {
	ID      ipam.NodeID  `json:"id"`
	Name    string       `json:"name"`
	Address string       `json:"address"`
	Subnet  netip.Prefix `json:"subnet"`
}

func (n network) has(id ipam.NodeID) bool {
	return slices.ContainsFunc(n.Members, func(m member) bool { return m.ID == id })
}

// advance builds the topology from a view of the replicated state. It returns t unchanged if the view is older than t.
func (t topology) advance(v replica.View, self ipam.NodeID) topology {
	if !v.Overrules(t.Position) {
		return t
	}
	next := topology{Position: replica.PositionOf(v.State), Networks: map[string]network{}}
	if node, _ := v.Node(self); node.Removed {
		return next
	}
	cluster, _ := v.Cluster()
	splits := project.Splits{}
	maps.Copy(splits, project.SplitsOf(v.Placements()))
	for _, n := range cluster.Networks {
		if !v.Discovery(n.Name) {
			continue
		}
		out := network{
			Network: dockerapi.Network{ID: derivedID(cluster.ID, n.Name), Name: n.Name, Internal: v.Access(n.Name).Internal, Prefixes: n.Prefixes()},
			Members: membersOf(v.State, n.Name, self),
			Splits:  splits,
		}
		for _, m := range t.Networks[n.Name].Members {
			// Keep the previous members while the cluster recovers from a backup. The backup lacks the nodes that
			// joined the network later, and these nodes need time to reclaim their subnets.
			node, _ := v.Node(m.ID)
			if mayReturn := cluster.Reclaim && !node.Removed; mayReturn && !out.has(m.ID) {
				out.Members = append(out.Members, m)
			}
		}
		next.Networks[n.Name] = out
	}
	return next
}

func membersOf(s *ipam.State, network string, self ipam.NodeID) []member {
	var own, others []member
	for node := range s.Nodes() {
		subnet, held := s.SubnetIn(network, node.ID)
		m := member{ID: node.ID, Name: node.Name, Address: node.Address, Subnet: subnet.Prefix}
		switch {
		case !held || node.Removed:
		case node.ID == self:
			own = append(own, m)
		default:
			others = append(others, m)
		}
	}
	return append(own, others...)
}

// derivedID returns a stable ID in Docker's format.
func derivedID(parts ...string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(parts, "\x00"))))
}
