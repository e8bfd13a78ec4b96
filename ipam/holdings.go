package ipam

import "slices"

// Holdings is the data that a node saves when a recovery replaces its state. The node keeps the data until the
// recovered state contains all of it. Leases, names and ports are omitted, because the node rebuilds them from its
// journal and its containers.
type Holdings struct {
	Node     NodeID        `json:"node"`
	At       Revision      `json:"at"`       // the revision of the replaced state
	Networks []HeldNetwork `json:"networks"` // the networks in which the node holds a subnet
	Revoked  []Revocation  `json:"revoked"`
	// AllowLists holds the allow-lists of all forwarded ports.
	AllowLists []HeldAllowList `json:"allowLists,omitempty"`
	// Members, Clients and Grants list what the node knew before the recovery. Comparing them with the recovered state
	// shows what the recovery has lost or brought back. They are never added to the recovered state.
	Members map[NodeID]string   `json:"members"` // node names, excluding routers
	Clients map[string][32]byte `json:"clients"` // public keys by client name
	Grants  []Grant             `json:"grants"`
}

// Holdings extracts a node's networks and all revocations from the state.
func (s *State) Holdings(node NodeID) Holdings {
	h := Holdings{
		Node: node, At: Revision{s.cluster.Generation, s.index}, AllowLists: s.heldAllowLists(),
		Members: map[NodeID]string{}, Clients: map[string][32]byte{}, Grants: slices.Collect(s.Grants()),
	}
	for own := range s.SubnetsOf(node) {
		n, _ := s.networks.get(own.Network)
		held := n.Held(s.Access(n.Name), s.Created(n))
		for _, sub := range (&tx{State: s}).subnetsIn(n) {
			includesOthers := !n.First() && len(held.Holders) < MaxNodes-1
			if sub.State == Held && (sub.Node == node || includesOthers) {
				held.Holders = append(held.Holders, sub.Fence())
			}
		}
		h.Networks = append(h.Networks, held)
	}
	for name, c := range s.clients.all() {
		h.Clients[name] = c.Key
	}
	for id, n := range s.nodes.all() {
		if n.Removed {
			h.Revoked = append(h.Revoked, Revocation{At: h.At, Member: id, Name: n.Name})
		} else if n.Role != RoleRouter {
			h.Members[id] = n.Name
		}
	}
	for id, k := range s.tokens.all() {
		if k.Revoked || k.Used() {
			h.Revoked = append(h.Revoked, Revocation{At: h.At, Token: id})
		}
	}
	for o, at := range s.removedClients.all() {
		if key, ok := o.clientKey(); ok {
			h.Revoked = append(h.Revoked, Revocation{At: at, Client: key})
		}
	}
	for o, at := range s.tombstones.all() {
		if g, ok := o.grant(); ok {
			h.Revoked = append(h.Revoked, Revocation{At: at, Grant: g})
		} else if l, ok := parseListenPort(o.ID); ok && o.Kind == kindSetting {
			h.Revoked = append(h.Revoked, Revocation{At: at, Port: l})
		}
	}
	h.Revoked = append(h.Revoked, s.heldExits()...)
	return h
}

// Reclaim returns the commands that bring the recovered state s up to date with h. The first commands repeat
// revocations that the recovery has undone. The rest restore the node's networks and subnets. The caller must propose
// them in this order. The result is empty if s is already up to date.
func (h Holdings) Reclaim(s *State) (commands []Command) {
	for _, r := range slices.Concat(h.Revoked, h.inferRevocations(s), h.widenedPorts(s)) {
		if c := (ReportRevoked{h.Node, r}); c.changesState(s) {
			commands = append(commands, c)
		}
	}
	for _, held := range h.Networks {
		n := held.network()
		i := slices.IndexFunc(held.Holders, func(f Fence) bool { return f.Node == h.Node })
		if i < 0 {
			continue
		}
		own := held.Holders[i]
		switch is, _ := s.networks.get(n.Name); {
		case s.Lost(n, held.Created):
			commands = append(commands, ReclaimNetwork{h.Node, held}, ClaimHeld{own})
		case is.Same(n) && is.hasSubnet(own.Subnet.Prefix) && s.Claimable(own):
			commands = append(commands, ClaimHeld{own})
		}
	}
	return commands
}

// Claimable reports whether f.Node should claim f.Subnet again after a recovery. That is true in two cases:
//   - The epoch in f is newer than the subnet's epoch in s.
//   - The epochs are equal, and the subnet is quarantined but still recorded as belonging to f.Node.
func (s *State) Claimable(f Fence) bool {
	sub, _ := s.subnets.get(f.Subnet)
	order := f.Epoch.Compare(sub.Epoch)
	ownIsQuarantined := order == 0 && sub.State == Quarantined && sub.Node == f.Node
	return order > 0 || ownIsQuarantined
}

// inferRevocations finds clients and grants that a recovery has brought back, but whose removal left no tombstone. A
// cluster writes tombstones only once it has reached feature level 3 (revisionLevel).
//
// The node saved h before the recovery, and s is the recovered state. If an object in s is older than h, the node must
// once have known it. So if h lacks the object, it had been removed.
func (h Holdings) inferRevocations(s *State) (revoked []Revocation) {
	for c, l := range s.Clients() {
		if s.revision(clientObject(c.Key)) == (Revision{}) && l.Since < h.At.Index && h.Clients[c.Name] != c.Key {
			revoked = append(revoked, Revocation{At: h.At, Client: c.Key})
		}
	}
	for g := range s.grants.all() {
		seen := min(s.Access(g.From).Changed, s.Access(g.To).Changed) < h.At.Index
		if _, had := slices.BinarySearchFunc(h.Grants, g, compareGrants); s.revision(grantObject(g)) == (Revision{}) && seen && !had {
			revoked = append(revoked, Revocation{At: h.At, Grant: g})
		}
	}
	return revoked
}

// UnknownMembers returns the sorted names of the members in h that s does not know.
func (h Holdings) UnknownMembers(s *State) (names []string) {
	for id, name := range h.Members {
		if _, known := s.nodes.get(id); !known {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// MissingClients returns the sorted names of the clients that a recovery has lost. These are in h, but not in the
// recovered state s. A client does not count if s records that it was removed on purpose.
func (h Holdings) MissingClients(s *State) (names []string) {
	for name, key := range h.Clients {
		if c, _ := s.clients.get(name); c.Key != key && s.tombstone(clientObject(key)) == (Revision{}) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
