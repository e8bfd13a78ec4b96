package ipam

import "slices"

// Holdings is what a node keeps of its state when a recovery replaces that state, until the
// recovered one has all of it. Leases, names and ports are not in it: they follow from the node's
// journal and containers once it holds its subnets again.
type Holdings struct {
	Node     NodeID        `json:"node"`
	At       Revision      `json:"at"`       // of the replaced state
	Networks []HeldNetwork `json:"networks"` // in which the node holds a subnet
	Revoked  []Revocation  `json:"revoked"`
	// Members, Clients and Grants were in force. They are compared, never added.
	Members map[NodeID]string   `json:"members"` // names, without routers
	Clients map[string][32]byte `json:"clients"` // keys by name
	Grants  []Grant             `json:"grants"`
}

// Holdings returns what the state says of a node and of all that was revoked.
func (s *State) Holdings(node NodeID) Holdings {
	h := Holdings{
		Node: node, At: Revision{s.cluster.Generation, s.index},
		Members: map[NodeID]string{}, Clients: map[string][32]byte{}, Grants: slices.Collect(s.Grants()),
	}
	for own := range s.SubnetsOf(node) {
		n, _ := s.networks.get(own.Network)
		held := n.Held(s.Access(n.Name), s.Created(n))
		for _, sub := range (&tx{State: s}).subnetsIn(n) {
			if sub.Node == node && sub.State == Held || sub.State == Held && !n.First() && len(held.Holders) < MaxNodes-1 {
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
	return h
}

// Reclaim returns the commands that give a recovered state what it lacks of h, in the order in
// which to propose them: revocations first. It returns none when all is back.
func (h Holdings) Reclaim(s *State) (commands []Command) {
	for _, r := range slices.Concat(h.Revoked, h.unrecorded(s)) {
		if c := (ReportRevoked{h.Node, r}); c.missing(s) {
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

// Claimable reports whether the state has nothing as new as f about its subnet, so that the
// holder is to claim it.
func (s *State) Claimable(f Fence) bool {
	sub, _ := s.subnets.get(f.Subnet)
	order := f.Epoch.Compare(sub.Epoch)
	return order > 0 || order == 0 && sub.State == Quarantined && sub.Node == f.Node
}

// unrecorded returns the removals that left no tombstone because the cluster was below
// revisionLevel: of clients and grants which the node's state had seen and no longer had.
func (h Holdings) unrecorded(s *State) (revoked []Revocation) {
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

// UnknownMembers returns the sorted names of the members that the state has never heard of.
func (h Holdings) UnknownMembers(s *State) (names []string) {
	for id, name := range h.Members {
		if _, known := s.nodes.get(id); !known {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// MissingClients returns the sorted names of the clients that the state lacks and has not removed.
func (h Holdings) MissingClients(s *State) (names []string) {
	for name, key := range h.Clients {
		if c, _ := s.clients.get(name); c.Key != key && s.tombstone(clientObject(key)) == (Revision{}) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
