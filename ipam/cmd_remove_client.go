package ipam

import "fmt"

// RemoveClient ends the rights of a client of Node and leaves a tombstone. Its address is leased
// until Node has released it. When there is no such client, nothing is left to do; it is refused with
// ErrWrongNode when another node lets it in.
type RemoveClient struct {
	Node NodeID
	Name string
}

func (c RemoveClient) apply(t *tx) Result {
	if _, err := t.member(c.Node); err != nil {
		return Result{Err: err}
	}
	client, l, ok := t.Client(c.Name)
	if ok && l.Node != c.Node {
		return Result{Err: fmt.Errorf("client %s: %w", c.Name, ErrWrongNode)}
	}
	if ok {
		t.removeClient(c.Name)
		t.removed(clientObject(client.Key))
	}
	return Result{}
}
