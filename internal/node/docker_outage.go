package node

import (
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
)

// checkDocker warns if dockerd does not run although the cluster uses it. Otherwise it returns the check of Docker's
// health results.
func (n *Node) checkDocker() []api.Check {
	var use string
	switch p, networks := n.current(), n.docker.NetworksWithoutDaemon(); {
	case len(networks) > 0:
		use = "these Docker networks are in the cluster: " + strings.Join(networks, ", ")
	case p != nil && p.Directory.UsedDocker() && !n.docker.DaemonRuns():
		use = "it has had containers in the cluster since the agent started"
	default:
		return n.checkDockerHealth()
	}
	check := api.Check{Name: cause.DockerDown, State: api.Warn, Reason: "dockerd does not run, although " + use}
	return []api.Check{check.WithFix(hint.Start("docker").String())}
}
