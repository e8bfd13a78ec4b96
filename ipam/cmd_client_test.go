package ipam

import "testing"

// letIn has node n let a client in at addr.
func letIn(t *testing.T, s *State, n int, addr, name string) {
	t.Helper()
	ok(t, s, AddClient{fence(t, s, n), mustAddr(addr), Client{name, hashOf(byte(len(name)))}})
}

// clientNames returns them, each with its address and node.
func clientNames(s *State) (out []string) {
	for c, l := range s.Clients() {
		n, _ := s.Node(l.Node)
		out = append(out, c.Name+" "+l.Addr.String()+" "+n.Name)
	}
	return out
}

func TestAddClient(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, factsCmd(2))
	here, addr := fence(t, s, 1), mustAddr("172.16.0.9")
	laptop := AddClient{here, addr, Client{"laptop", hashOf(1)}}
	out := ok(t, s, laptop)
	equal(t, "address", out.Results[0].Addr, addr)
	equal(t, "deltas", deltaKinds(out.Deltas), "lease cluster")
	unchanged(t, s, laptop)
	equal(t, "clients", clientNames(s), []string{"laptop 172.16.0.9 nodeb"})

	next := addr.Next()
	for _, tt := range []struct {
		name string
		cmd  AddClient
		want error
	}{
		{"the name again, with another key", AddClient{here, addr, Client{"laptop", hashOf(2)}}, ErrInvalid},
		{"another address", AddClient{here, next, Client{"laptop", hashOf(1)}}, ErrOwnerHasAddress},
		{"the key of another client", AddClient{here, next, Client{"phone", hashOf(1)}}, ErrInvalid},
		{"a node's key", AddClient{here, next, Client{"phone", factsCmd(2).Key}}, ErrInvalid},
		{"no key", AddClient{here, next, Client{Name: "phone"}}, ErrInvalid},
		{"a name that no node could have", AddClient{here, next, Client{"my phone", hashOf(2)}}, ErrInvalid},
		{"an address that is taken", AddClient{here, addr, Client{"phone", hashOf(2)}}, ErrAddressTaken},
		{"another node's address", AddClient{fence(t, s, 2), next, Client{"phone", hashOf(2)}}, ErrOutOfSubnet},
	} {
		t.Run(tt.name, func(t *testing.T) { refused(t, s, tt.want, tt.cmd) })
	}
	copied := factsCmd(1)
	copied.Key = hashOf(1)
	refused(t, s, ErrInvalid, copied) // a node with the key of a client
}

func TestRemoveClient(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	letIn(t, s, 1, "172.16.0.9", "laptop")
	refused(t, s, ErrWrongNode, RemoveClient{nodeID(2), "laptop"})
	out := ok(t, s, RemoveClient{nodeID(1), "laptop"})
	equal(t, "deltas", deltaKinds(out.Deltas), "cluster")
	unchanged(t, s, RemoveClient{nodeID(1), "laptop"})
	l, _ := s.Lease(mustAddr("172.16.0.9"))
	equal(t, "its address, until the node has released it", l.State, Bound)
}

// TestClientEnds: a client goes with its address and with its node, and keeps neither.
func TestClientEnds(t *testing.T) {
	t.Parallel()
	addr := mustAddr("172.16.0.9")
	for _, tt := range []struct {
		name string
		end  func(t *testing.T, s *State) Command
	}{
		{"released", func(t *testing.T, s *State) Command {
			return ReleaseLease{fence(t, s, 1), addr, ClientOwner("laptop")}
		}},
		{"node removed", func(*testing.T, *State) Command { return RemoveNode{Node: nodeID(1)} }},
		{"node removed by force", func(*testing.T, *State) Command { return RemoveNode{Node: nodeID(1), Force: true} }},
		{"node dead", func(*testing.T, *State) Command { return RemoveNode{Node: nodeID(1), Force: true, Dead: true} }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := cluster(t, 2)
			letIn(t, s, 1, addr.String(), "laptop")
			letIn(t, s, 2, "172.16.4.9", "phone")
			ok(t, s, tt.end(t, s))
			equal(t, "clients", clientNames(s), []string{"phone 172.16.4.9 nodec"})
			equal(t, "check", s.Check(), nil)
		})
	}
}

// TestRestoredClients: a backup brings no client back that was removed since, and takes none
// away that was added since.
func TestRestoredClients(t *testing.T) {
	t.Parallel()
	backup := cluster(t, 2)
	letIn(t, backup, 1, "172.16.0.9", "laptop")
	letIn(t, backup, 2, "172.16.4.9", "phone")
	live := cluster(t, 2)
	letIn(t, live, 1, "172.16.0.9", "laptop")
	letIn(t, live, 2, "172.16.4.9", "phone")
	ok(t, live, RemoveClient{nodeID(1), "laptop"})
	letIn(t, live, 1, "172.16.0.10", "tablet")
	for _, tt := range []struct {
		name string
		live *State
		want []string
	}{
		{"beside the living state", live, []string{"phone 172.16.4.9 nodec", "tablet 172.16.0.10 nodeb"}},
		{"alone", nil, []string{"laptop 172.16.0.9 nodeb", "phone 172.16.4.9 nodec"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := backup.ForRestore(tt.live, 7)
			if err != nil {
				t.Fatal(err)
			}
			equal(t, "clients", clientNames(got), tt.want)
		})
	}
}
