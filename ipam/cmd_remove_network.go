package ipam

import "fmt"

// RemoveNetwork ends a network and all that is in it: subnets, leases, reservations, grants.
// Without Force it is refused with ErrNetworkInUse while addresses are bound or attached. The
// first network stays. One that does not exist is refused with ErrNetworkNotFound.
type RemoveNetwork struct {
	Name  string
	Force bool
}

func (c RemoveNetwork) apply(t *tx) Result {
	n, err := t.inNetwork(c.Name)
	if err != nil {
		return Result{Err: err}
	}
	if n.First() {
		return Result{Err: fmt.Errorf("%w: %s is the cluster's default network and cannot be removed", ErrInvalid, c.Name)}
	}
	subnets := t.subnetsIn(n)
	used := 0
	for _, sub := range subnets {
		used += t.Usage(sub.SubnetKey).Used
	}
	if used > 0 && !c.Force {
		return Result{Err: refusal(ErrNetworkInUse, "network %s still has %s in use", c.Name, addresses(used))}
	}
	for _, sub := range subnets {
		if sub.State != SubnetFree {
			t.freeSubnet(sub)
		}
		t.subnets.delete(sub.SubnetKey)
	}
	t.closeNetwork(n)
	return Result{}
}

// subnetsIn collects the subnets of a network that are or were held.
func (t *tx) subnetsIn(n Network) (out []Subnet) {
	for k, sub := range t.subnets.from(SubnetKey{Network: n.Name}) {
		if k.Network != n.Name {
			break
		}
		out = append(out, sub)
	}
	return out
}

// closeNetwork removes an empty network with what is said about it.
func (t *tx) closeNetwork(n Network) {
	var reserved []reservationKey
	for k := range t.reservations.from(reservationKey{Network: n.Name}) {
		if k.Network != n.Name {
			break
		}
		reserved = append(reserved, k)
	}
	for _, k := range reserved {
		t.removeReservation(k)
	}
	var ended []Grant
	for g := range t.grants.all() {
		if g.From == n.Name || g.To == n.Name {
			ended = append(ended, g)
		}
	}
	for _, g := range ended {
		t.removeGrant(g, t.now())
	}
	for _, o := range networkAttributes(n.Name) {
		t.revisions.delete(o)
	}
	t.removed(networkObject(n))
	t.access.delete(n.Name)
	t.allowFrom.delete(n.Name)
	t.setInDocker(n.Name, false)
	t.setDiscovery(n.Name, false)
	t.networks.delete(n.Name)
	delete(t.netNames, n.ID)
	t.emit(NetworkRemoved{n})
}
