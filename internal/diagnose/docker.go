package diagnose

import (
	"cmp"
	"context"
	"slices"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/ipam"
)

// dockerFacts describes Docker's running containers. It returns none if containerd does not answer,
// which is a finding of its own. networks are those in which this node has a subnet.
func dockerFacts(ctx context.Context, cfg config.Containerd, networks []ipam.Subnet, endpoints []agent.Endpoint) check.Docker {
	facts := check.Docker{Ignored: slices.Contains(cfg.IgnoreNamespaces, dockerstate.Namespace)}
	client, err := events.New(events.Config{Address: cfg.Address, CallTimeout: nowTimeout, KeepLabel: labels.Matters})
	if err != nil {
		return facts
	}
	defer func() { _ = client.Close() }()         // it has only read
	containers, _ := client.DockerContainers(ctx) // none after an error
	for _, c := range containers {
		network := cmp.Or(labels.OfUser(&c, labels.Trust{}, labels.Network), c.Annotations[labels.Network])
		fact := check.DockerContainer{
			Who: c.String(), Name: cmp.Or(labels.Name(&c, labels.Trust{}), c.ID), Asks: network != "" && network != "false" && network != "none",
		}
		switch attached := slices.ContainsFunc(endpoints, func(e agent.Endpoint) bool { return e.Key == c.Key }); {
		case c.Docker == nil || attached:
		case c.Docker.Err != nil:
			fact.Unreadable = c.Docker.Err.Error()
		case network == "" && c.Docker.Service != "":
			fact.Project, fact.Service, fact.Missing = labels.Printable(c.Docker.Project), labels.Printable(c.Docker.Service), counterparts(c.Docker.Networks, networks)
		}
		facts.Containers = append(facts.Containers, fact)
	}
	return facts
}

// counterparts returns those of this node's networks that `stellar compose` puts beside networks of Docker.
func counterparts(ofDocker []string, networks []ipam.Subnet) (names []string) {
	for _, n := range ofDocker {
		if name := compose.NetworkName(n); slices.ContainsFunc(networks, func(s ipam.Subnet) bool { return s.Network == name }) {
			names = append(names, name)
		}
	}
	return names
}
