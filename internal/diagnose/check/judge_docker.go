package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/linux/firewall"
)

// Docker is what is known of Docker's running containers.
type Docker struct {
	Ignored    bool // the agent ignores their containerd namespace
	Containers []DockerContainer
	// Senders has one container of each bridge that is a part of a network, with Docker's address and the bridge's name.
	Senders   []Source
	Published []Published // by Docker
	Blocked   []BlockedPort
	Nameless  []Nameless
	// Renumberings has the old and new addresses of the managed networks.
	Renumberings []firewall.Renumbering
}

// BlockedPort is a port of the host that Docker could not publish for a container, and that a Program of Stellar holds.
type BlockedPort struct {
	Name, Program string
	Port          uint16
}

// Nameless is a container whose query for a name of the cluster has failed at Docker's address.
type Nameless struct{ Who, Name, Problem string }

// DockerContainer is one of them.
type DockerContainer struct {
	Who, Name  string
	Asks       bool   // for a network of Stellar
	Unreadable string // why its labels cannot be read; "" if they can, or it has an endpoint
	// Missing are the networks of its compose Project that this node has, if it has no label for them.
	Project, Service string
	Missing          []string
}

func (j *judgement) docker() {
	d := j.f.Docker
	for _, p := range d.Published {
		j.exposed(p)
	}
	for _, p := range slices.Compact(d.Blocked) {
		j.error(cause.DockerPort, p.Name, fmt.Sprintf("the Docker container %s does not start, because %s holds the port %d that it publishes", p.Name, p.Program, p.Port),
			"publish another port or one address of the host, or move Stellar's with `stellar agent config set`; then: docker start "+p.Name)
	}
	for _, c := range d.Nameless {
		j.error(cause.DNSUnreachable, c.Who, fmt.Sprintf("the Docker container %s resolves no names of other machines: a query to 127.0.0.11 failed (%s)%s", c.Name, c.Problem, j.f.dnsWarning()),
			cause.FixDockerNames(c.Name))
	}
	for _, c := range d.Containers {
		switch {
		case d.Ignored && c.Asks:
			j.warn(cause.DockerIgnored, c.Who,
				fmt.Sprintf("the Docker container %s asks for a network and gets none: the agent ignores the containerd namespace moby", c.Name), config.WatchDockerHint)
		case !d.Ignored && len(c.Missing) > 0:
			j.warn(cause.ComposeOverride, c.Who,
				fmt.Sprintf("the container %s of project %s is not in %s, as after `stellar docker revert` or `disconnect`: other machines do not reach it", c.Name, c.Project, strings.Join(c.Missing, ", ")),
				"to connect the container, in the project's folder: stellar compose up -d --no-deps "+c.Service+
					"; to leave it disconnected, label the service stellar.io/network=false; if you have reverted in order to uninstall Stellar, ignore this warning")
		}
	}
	if i := slices.IndexFunc(d.Containers, func(c DockerContainer) bool { return c.Unreadable != "" }); i >= 0 && !d.Ignored {
		j.warn(cause.DockerUnreadable, j.f.Node, "the agent cannot read the labels of Docker's containers: "+d.Containers[i].Unreadable,
			"if Docker's data-root is under /home or /root, set ProtectHome=read-only with `systemctl edit stellar`, and restart stellar")
	}
}
