package ipam

// Lacks reports whether s is missing a change that earlier contains. Both states must belong to one generation of one
// cluster, and the index of s must be at least earlier's index. A true result then proves that s did not result from
// applying entries to earlier.
//
// Lacks examines the changes whose loss would undo a revocation or let two nodes hold one subnet. It ignores leases,
// reservations and cluster time.
func (s *State) Lacks(earlier *State) bool {
	if s.lacksNode(earlier) || s.lacksTokenChange(earlier) {
		return true
	}
	if earlier.cluster.Reclaim {
		return false // A reclaim brings objects back with their former revisions and epochs.
	}
	return s.lacksRevision(earlier) || s.lacksSubnet(earlier)
}

func (s *State) lacksNode(earlier *State) bool {
	for id, was := range earlier.nodes.all() {
		is, known := s.nodes.get(id)
		isOlder := !is.Removed && (was.Removed || is.Changed < was.Changed)
		if !known || isOlder {
			return true
		}
	}
	return false
}

// lacksTokenChange finds tokens that are valid again. A missing token may have expired.
func (s *State) lacksTokenChange(earlier *State) bool {
	for id, was := range earlier.tokens.all() {
		if is, known := s.tokens.get(id); known && is.Changed < was.Changed {
			return true
		}
	}
	return false
}

func (s *State) lacksRevision(earlier *State) bool {
	for _, table := range [...]*tree[object, Revision]{&earlier.revisions, &earlier.tombstones, &earlier.removedClients} {
		for o, was := range table.all() {
			_, exists := s.revisions.get(o)
			_, removed := s.tombstonesOf(o).get(o)
			// Objects of other kinds can disappear together with their node or network, and leave no tombstone.
			leavesTombstone := o.Kind == kindNetwork || o.Kind == kindGrant
			hasAge := exists || removed || leavesTombstone
			if hasAge && was.after(s.age(o, exists)) {
				return true
			}
		}
	}
	return false
}

// lacksSubnet finds subnets that were handed out in earlier, but not in s. Only the removal of a network deletes the
// records of its subnets.
func (s *State) lacksSubnet(earlier *State) bool {
	for key, was := range earlier.subnets.all() {
		network, _ := earlier.networks.get(key.Network)
		current, exists := s.networks.get(key.Network)
		networkRemoved := !exists || current.ID != network.ID
		if was.State != Held || networkRemoved {
			continue
		}
		is, _ := s.subnets.get(key)
		order := is.Epoch.Compare(was.Epoch)
		if order < 0 || order == 0 && is.Node != was.Node {
			return true
		}
	}
	return false
}
