package catalog

import "stellar.io/stellar/internal/service/traefik"

// Served describes the current content of one discovery socket.
type Served struct {
	Network string
	Socket  string // the socket's path
	// Containers holds the containers of all nodes, with their labels as served. Do not modify the labels.
	Containers []traefik.Labelled
	IsComplete bool // No node's report is missing or may be out of date.
}

// Served returns what this node's discovery sockets serve, in no particular order.
func (k *Keeper) Served() (all []Served) {
	for name, n := range k.published.Load().networks {
		all = append(all, Served{
			Network: name, Socket: socketPath(k.cfg.RunDir, name), Containers: n.labelled(), IsComplete: n.isListed && len(n.problems) == 0,
		})
	}
	return all
}

func (l listing) labelled() (all []traefik.Labelled) {
	for _, c := range l.containers {
		all = append(all, traefik.Labelled{
			Node: c.Labels[nodeLabel], Name: c.Name, Labels: c.Labels, ExposesPorts: len(c.Ports) > 0, IsStopped: !c.HasProcess(),
		})
	}
	return all
}
