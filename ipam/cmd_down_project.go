package ipam

// DownProject frees a node's subnets in the given networks of a compose project. It skips networks outside the project,
// and subnets with addresses in use. A network is deleted when its last subnet is freed, unless the project spans
// several nodes and is still up on any of them.
type DownProject struct {
	Node     NodeID
	Project  string
	Networks []string
}

func (c DownProject) apply(t *tx) Result {
	if err := checkProjectName(c.Project); err != nil {
		return Result{Err: err}
	}
	if _, err := t.member(c.Node); err != nil {
		return Result{Err: err}
	}
	for _, name := range c.Networks {
		n, _ := t.networks.get(name)
		if sub, held := t.SubnetIn(name, c.Node); held && n.Project.Name == c.Project && t.Usage(sub.SubnetKey).Used == 0 {
			t.freeSubnet(sub)
		}
	}
	t.removeAbandoned()
	return Result{}
}
