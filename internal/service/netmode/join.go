package netmode

import (
	"fmt"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/internal/base/workload"
)

// Joiner is a container that is to join a network. It is no sidecar, because a sidecar has the networks of its main container.
type Joiner struct {
	Node, Name string
	Service    string // empty for a container that compose has not created
	Mode       workload.NetworkMode
	// HasSidecars means that other containers share the container's network namespace. They lose it when the container is
	// created again without them.
	HasSidecars bool
}

// DockerFix returns the steps that add a Docker container to the Docker network with the given name.
func (j Joiner) DockerFix(network string) string {
	quoted := shellescape.Quote(network)
	switch {
	case j.Service != "":
		return j.composeFix(network, "docker compose up -d")
	case j.Mode == workload.ModeHost || j.Mode == workload.ModeNone: // Docker refuses to connect such a container.
		return fmt.Sprintf("on node %s, create the container %.128s again with --network %s in place of --network %s", j.Node, j.Name, quoted, j.Mode)
	}
	return fmt.Sprintf("on node %s: docker network connect %s %s; an update of the container undoes that, so also add --network %[2]s to the command that creates it",
		j.Node, quoted, shellescape.Quote(j.Name))
}

// LabelFix returns the steps that add a container of nerdctl or ctr to the Stellar network with the given name.
func (j Joiner) LabelFix(network string) string {
	if j.Service != "" {
		return j.composeFix(network, "stellar compose up -d")
	}
	return fmt.Sprintf("on node %s, create the container %.128s again with %s in its label stellar.io/network", j.Node, j.Name, network)
}

func (j Joiner) composeFix(network, up string) string {
	edit := fmt.Sprintf("add the external network %.128s to the networks of the service %.128s", network, j.Service)
	if j.Mode.IsBuiltIn() { // Compose refuses a service that has both keys.
		edit = fmt.Sprintf("%s, and add the external network %.128s to its networks", j.removeMode(), network)
	}
	return j.afterEdit(edit, up)
}

// projectFix returns the steps that move a compose service from a built-in network to its project's own network.
func (j Joiner) projectFix() string { return j.afterEdit(j.removeMode(), "stellar compose up -d") }

func (j Joiner) removeMode() string {
	return fmt.Sprintf("remove the key network_mode from the service %.128s", j.Service)
}

func (j Joiner) afterEdit(edit, up string) string {
	if !j.HasSidecars {
		up = fmt.Sprintf("%s %.128s", up, shellescape.Quote(j.Service))
	}
	return fmt.Sprintf("in the compose file, %s; then on node %s, in the project's folder: %s", edit, j.Node, up)
}
