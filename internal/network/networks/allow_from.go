package networks

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/ipam"
)

// hasRouter reports whether the cluster has an infrastructure router, whose purpose may be to let the LAN reach containers.
func hasRouter(s *ipam.State) bool {
	for n := range s.Nodes() {
		router, _ := s.RouterOf(n.ID)
		if !n.Removed && (n.Role == ipam.RoleRouter || router.IsValid()) {
			return true
		}
	}
	return false
}

func openToLANNotice(network string) string {
	return fmt.Sprintf("a LAN device with a route can reach unpublished ports in network %s, which are closed on a Docker host without Stellar; to close them, on a control node: %s",
		network, setCommand(network, ipam.AllowNone))
}

// OpenToLAN returns a note for each Docker network that admits all private addresses, unless the cluster has an
// infrastructure router. The caller passes the names of the networks that have Docker containers on this node.
func OpenToLAN(s *ipam.State, names []string) (notes []string) {
	if hasRouter(s) {
		return nil
	}
	plan := PlanOf(s, "")
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		n := plan.network(name)
		if admitsLAN := listsPrivate(n.AllowFrom) || !n.Limited(); admitsLAN && n.carriesDocker() {
			notes = append(notes, openToLANNotice(name))
		}
	}
	return notes
}

// exposureNotice returns a warning for a Docker network that is being connected to n, if n accepts outside clients that
// Docker would block. It returns "" if n does not exist yet, or has the settings of a network that was created for Docker.
func (n Network) exposureNotice() string {
	createdForDocker := n.Project.Name != "" || n.Docker
	switch {
	case n.Name == "" || n.AllowFrom == ipam.AllowNone:
		return ""
	case n.AllowFrom == ipam.AllowPrivate && createdForDocker:
		return ""
	case listsPrivate(n.AllowFrom):
		return openToLANNotice(n.Name)
	}
	return fmt.Sprintf("the Stellar network %s has --allow-from %s, so those sources reach the containers' unpublished ports, even from other Docker networks; to close them, on a control node: %s",
		n.Name, cmp.Or(n.AllowFrom, ipam.AllowAny), setCommand(n.Name, ipam.AllowNone))
}

// proposeCreate proposes c, and gives a new network --allow-from none unless c names its sources.
func proposeCreate(ctx context.Context, m Members, c ipam.CreateNetwork) error {
	exists := false
	m.View(func(s *ipam.State) { _, exists = s.Network(c.Name) })
	if c.AllowFrom == "" && !exists {
		c.AllowFrom = ipam.AllowNone
	}
	return m.Propose(ctx, c)
}

// proposeSet submits a change of a network's settings to Raft.
//
// If c makes the network internal and has no --allow-from value, proposeSet also sets --allow-from none. Making the
// network non-internal again does not undo this, because only the user may widen access. The returned notice tells the
// user what happened to --allow-from.
func proposeSet(ctx context.Context, m Members, c ipam.SetNetwork) (notice string, err error) {
	if c.AllowFrom != "" || c.Internal == nil {
		return "", m.Propose(ctx, c)
	}
	var sources ipam.AllowFrom
	var wasInternal bool
	m.View(func(s *ipam.State) { sources, wasInternal = s.AllowFrom(c.Name), s.Access(c.Name).Internal })
	switch internal := *c.Internal; {
	case internal && !wasInternal && sources != ipam.AllowNone:
		c.AllowFrom = ipam.AllowNone
		notice = "An internal network accepts no connections from outside the cluster: --allow-from is now none. To allow them again: " +
			setCommand(c.Name, sources)
	case internal && sources != ipam.AllowNone:
		notice = fmt.Sprintf("--allow-from stays %s. To refuse connections from outside the cluster: %s", sources, setCommand(c.Name, ipam.AllowNone))
	}
	return notice, m.Propose(ctx, c)
}

func setCommand(network string, a ipam.AllowFrom) string {
	return fmt.Sprintf("stellar network set %s --allow-from %s", network, a)
}
