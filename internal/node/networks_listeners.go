package node

import (
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/internal/linux/procfs"
)

// listeningOnLease implements networks.Parts.ListeningOnLease. It skips a container whose sockets cannot be read, for
// example because the container has just stopped.
func (p *parts) listeningOnLease(network string) (names []string) {
	endpoints := p.Directory.EndpointsWith(func(e *agent.Endpoint) bool {
		byConnection := e.ConnectedNetwork != "" && e.Source == "docker"
		return byConnection && e.Network == network && e.PID > 0
	})
	for _, e := range endpoints {
		ns, err := p.Net.OpenPID(e.PID, time.Time{})
		if err != nil {
			continue
		}
		if listens, err := procfs.ListensOn(ns.FD(), e.Address); err == nil && listens {
			names = append(names, e.Name)
		}
		_ = ns.Close() // The namespace was only read.
	}
	return names
}
