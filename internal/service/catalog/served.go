package catalog

import "stellar.io/stellar/internal/service/traefik"

// Served describes the current content of one discovery socket.
type Served struct {
	Network string
	Socket  string // the socket's path
	// Containers holds the running containers of all nodes, with their labels as served. Do not modify the labels.
	Containers []traefik.Labelled
	IsComplete bool // No node's report is missing or may be out of date.
}

// Served returns what this node's discovery sockets serve, in no particular order.
func (k *Keeper) Served() (all []Served) {
	for name, n := range k.published.Load().networks {
		all = append(all, Served{
			Network: name, Socket: socketPath(k.cfg.RunDir, name), Containers: n.running(), IsComplete: n.isListed && len(n.problems) == 0,
		})
	}
	return all
}

func (l listing) running() (running []traefik.Labelled) {
	for _, c := range l.containers {
		if c.HasProcess() {
			running = append(running, traefik.Labelled{Node: c.Labels[nodeLabel], Name: c.Name, Labels: c.Labels, ExposesPorts: len(c.Ports) > 0})
		}
	}
	return running
}
