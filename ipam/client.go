package ipam

import (
	"errors"
	"fmt"
	"iter"
)

// Client is a machine outside the cluster, such as a laptop, that a member lets in by
// WireGuard. It has an address of that member's subnet, and lives as long as its lease: what
// ends that ends the client. Nothing else in the cluster changes for it.
type Client struct {
	Name string
	Key  [32]byte // public; the private one never leaves the machine
}

// clientInterface is that of the owner of a client's lease.
const clientInterface = "wg"

// ClientOwner is who has the address of a client.
func ClientOwner(name string) Owner {
	return Owner{Kind: OwnerClient, ID: name, Interface: clientInterface}
}

// ValidClientName reports whether a client may be called s: as nodes may.
func ValidClientName(s string) bool { return validNodeName(s) }

// Clients yields the clients by name, each with its lease. Lease.Node is the member that lets
// it in.
func (s *State) Clients() iter.Seq2[Client, Lease] {
	return func(yield func(Client, Lease) bool) {
		for name, c := range s.clients.all() {
			if l, _ := s.LeaseByOwner(ClientOwner(name)); !yield(c, l) {
				return
			}
		}
	}
}

// Client returns a client and its lease.
func (s *State) Client(name string) (Client, Lease, bool) {
	c, ok := s.clients.get(name)
	l, _ := s.LeaseByOwner(ClientOwner(name))
	return c, l, ok
}

// UsedByContainers is the number of leases of a subnet that are bound or attached, without
// those of clients: what is to be ended before the subnet can be given back.
func (s *State) UsedByContainers(k SubnetKey) (used int) {
	for l := range s.Leases(k) {
		if l.State.active() && l.Owner.Kind != OwnerClient {
			used++
		}
	}
	return used
}

func (e *encoder) client(c Client) {
	e.text(c.Name)
	e.hash(c.Key)
}

func (d *decoder) client() Client { return Client{Name: d.text(), Key: d.hash()} }

// checkClients: each has a key of its own. That it has a lease is seen by checkDerived.
func (t *tables) checkClients() error {
	if t.clients.len() == 0 {
		return nil
	}
	keys := map[[32]byte]bool{{}: true}
	for _, f := range t.facts.all() {
		keys[f.Key] = true
	}
	for name, c := range t.clients.all() {
		if c.Name != name || !ValidClientName(name) {
			return fmt.Errorf("client %q", name)
		}
		if keys[c.Key] {
			return errors.New("client " + name + " has no key of its own")
		}
		keys[c.Key] = true
	}
	return nil
}

// checkClientLeases: each client has an address of a member.
func (s *State) checkClientLeases() error {
	for c, l := range s.Clients() {
		if sub, _ := s.subnets.get(l.Subnet); !l.State.active() || sub.State != Held {
			return errors.New("client " + c.Name + " has no address")
		}
	}
	return nil
}

// clientWith returns the client that has a key, "" for none.
func (t *tables) clientWith(key [32]byte) string {
	for name, c := range t.clients.all() {
		if c.Key == key {
			return name
		}
	}
	return ""
}

// clientsOf returns the names of a node's clients.
func (t *tx) clientsOf(id NodeID) map[string]bool {
	names := map[string]bool{}
	for c, l := range t.Clients() {
		if l.Node == id {
			names[c.Name] = true
		}
	}
	return names
}

// putClient and removeClient tell who watches the cluster: there are few clients.
func (t *tx) putClient(c Client) {
	t.clients.set(c.Name, c)
	t.changed(clientObject(c.Key))
	t.emit(ClusterPut{Cluster: t.cluster.outside()})
}

func (t *tx) removeClient(name string) {
	if c, ok := t.clients.get(name); ok {
		t.clients.delete(name)
		t.revisions.delete(clientObject(c.Key))
		t.emit(ClusterPut{Cluster: t.cluster.outside()})
	}
}

// endClient removes the client that had a lease and has none any more.
func (t *tx) endClient(was leaseRecord) {
	if !was.State.active() || OwnerKind(was.Text[0]) != OwnerClient {
		return
	}
	if _, has := t.byOwner[was.ownerKey()]; !has {
		t.removeClient(was.owner().ID)
	}
}
