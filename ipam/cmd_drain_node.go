package ipam

// DrainNode sets or ends Node.Draining of a member.
type DrainNode struct {
	Node  NodeID
	Drain bool
}

func (c DrainNode) apply(t *tx) Result {
	n, err := t.member(c.Node)
	if err != nil {
		return Result{Err: err}
	}
	if n.Draining != c.Drain {
		n.Draining = c.Drain
		t.putNode(n)
	}
	return Result{}
}
