package inventory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/portadmin"
	"stellar.io/stellar/ipam"
)

// The states of a replica. Those besides replicaReady are the words of `stellar dns ls`.
const (
	replicaReady    api.ServiceState = "ready"
	replicaNotReady api.ServiceState = "not ready"
	replicaDraining api.ServiceState = "draining"
	replicaSilent   api.ServiceState = "machine does not answer"
)

// Replicas returns the running containers of all nodes that have the label stellar.io/service, without asking those
// nodes. Service is the label's value, and Project is empty. State is "ready", or the reason why DNS avoids the
// container. If no replica of a service can serve, one of them has a Problem.
func (inv *Inventory) Replicas(context.Context) (replicas []api.ServiceInstance, _ error) {
	p, err := inv.parts()
	if err != nil {
		return nil, err
	}
	_, directory := p.Forwards.Routes()
	monitored := p.Monitored()
	p.View(func(s *ipam.State) { replicas = replicasOf(s, directory, monitored) })
	markUnserved(replicas)
	return replicas, nil
}

func replicasOf(s *ipam.State, directory forwards.Directory, monitored monitor.Snapshot) (replicas []api.ServiceInstance) {
	type key struct {
		node  ipam.NodeID
		owner string
	}
	index := map[key]int{} // A container has one lease in each of its networks.
	for subnet := range s.Subnets() {
		for lease := range s.Services(subnet.SubnetKey) {
			host, isRunning := zone.HostOf(s, lease)
			if !isRunning || !directory.TargetOf(host).ByLabel {
				continue
			}
			i, isListed := index[key{host.Node, host.Owner}]
			if !isListed {
				node, _ := s.Node(host.Node)
				i, index[key{host.Node, host.Owner}] = len(replicas), len(replicas)
				replicas = append(replicas, describeReplica(host, node, monitored.Of(node.ID)))
			}
			replicas[i].Networks = append(replicas[i].Networks, host.Network)
			for _, f := range directory.PortsTo(host) {
				replicas[i].ForwardedPorts = append(replicas[i].ForwardedPorts, portadmin.Describe(f))
			}
		}
	}
	slices.SortFunc(replicas, func(a, b api.ServiceInstance) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Name, b.Name))
	})
	return replicas
}

func describeReplica(host zone.Host, node ipam.Node, peer monitor.Peer) api.ServiceInstance {
	replica := api.ServiceInstance{Service: host.Services[0], Node: node.Name, Name: host.Name}
	replica.Namespace, replica.Container, _ = strings.Cut(host.Owner, "/")
	machine := zone.MachineStateOf(peer)
	machine.Draining = node.Draining
	switch rank, _ := zone.RankReplica(&host, machine); rank {
	case zone.RankPreferred:
		replica.State = replicaReady
	case zone.RankDraining:
		replica.State = replicaDraining
	case zone.RankDead, zone.RankUnreachable:
		replica.State = replicaSilent
	default:
		replica.State = replicaNotReady
	}
	return replica
}

// markUnserved sets Problem in the first replica of each service that has no ready replica. A replica on a draining
// node still serves.
func markUnserved(replicas []api.ServiceInstance) {
	type key struct{ namespace, service string }
	keyOf := func(r api.ServiceInstance) key {
		return key{zone.NamespaceOf(r.Namespace + "/" + r.Container), r.Service}
	}
	settled := map[key]bool{}
	for _, r := range replicas {
		if r.State == replicaReady || r.State == replicaDraining {
			settled[keyOf(r)] = true
		}
	}
	for i, r := range replicas {
		if settled[keyOf(r)] {
			continue
		}
		settled[keyOf(r)] = true
		replicas[i].Problem = &api.CheckFinding{
			Node: r.Node, Severity: api.SeverityError, Subject: r.Service, Message: fmt.Sprintf("the service %s has no ready replica", r.Service),
			Mend: "on node " + r.Node + ", this shows the reason: stellar ps -o wide",
		}
		if r.State == replicaSilent {
			replicas[i].Problem.Mend = cause.FixPeer(r.Node)
		}
	}
}
