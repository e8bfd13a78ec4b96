package check

import (
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/firewall"
)

// Docker holds the facts about Docker's running containers.
type Docker struct {
	Ignored    bool // true if the agent ignores Docker's containerd namespace
	Containers []DockerContainer
	// Senders holds one sample container for each managed Docker network, with its Docker address and the bridge's
	// name.
	Senders   []Source
	Published []Published // the ports that Docker publishes
	Blocked   []BlockedPort
	Nameless  []Nameless
	// Renumberings has the old and new addresses of the managed networks.
	Renumberings []firewall.Renumbering
	// Bridges are those for which dockerd has written firewall rules.
	Bridges []firewall.DockerBridge
	// Major is dockerd's major version, or 0 if it is not known.
	Major int
}

// BlockedPort is a host port that Docker could not publish because Stellar listens on it.
type BlockedPort struct {
	Name, Program string
	Port          uint16
}

// Nameless is a Docker container that could not resolve a cluster name through 127.0.0.11.
type Nameless struct{ Who, Name, Problem string }

// DockerContainer describes a running Docker container.
type DockerContainer struct {
	Who, Name  string
	Asks       bool   // true if a label or annotation requests a Stellar network
	Unreadable string // the error from reading its labels; set only if the container has no endpoint
	// Missing holds the names of Docker networks that the container uses, but that are not connected to Stellar. A name
	// is included only if this node has a matching Stellar network.
	Missing []string
}

func (j *judgement) docker() {
	d := j.f.Docker
	j.recordAll(trace.DockerRulesFindings(j.f.hostFacts(), d.Bridges))
	for _, p := range d.Published {
		j.exposed(p)
	}
	for _, p := range slices.Compact(d.Blocked) {
		j.error(cause.DockerPort, p.Name, fmt.Sprintf("the Docker container %s does not start, because %s holds the port %d that it publishes", p.Name, p.Program, p.Port),
			"recreate the container with another published port")
	}
	for _, c := range d.Nameless {
		fix := j.commandFor("docker restart", c.Name) // That restores the rules which redirect the container's queries.
		if DNSServerFails(j.f.Status) {
			fix = cause.FixDNS(true)
		}
		j.error(cause.DNSUnreachable, c.Who, fmt.Sprintf("the Docker container %s resolves no names of other machines: a query to 127.0.0.11 failed (%s)%s", c.Name, c.Problem, j.f.dnsWarning()), fix)
	}
	for _, c := range d.Containers {
		if d.Ignored && c.Asks {
			j.warn(cause.DockerIgnored, c.Who,
				fmt.Sprintf("the Docker container %s asks for a network and gets none: the agent ignores the containerd namespace moby", c.Name), config.WatchDockerHint.String())
		}
	}
	j.unconnectedNetworks()
	if i := slices.IndexFunc(d.Containers, func(c DockerContainer) bool { return c.Unreadable != "" }); i >= 0 && !d.Ignored {
		j.warn(cause.DockerUnreadable, j.f.Node, "the agent cannot read the labels of Docker's containers: "+d.Containers[i].Unreadable,
			"if Docker's data-root is under /home or /root, set ProtectHome=read-only with "+hint.EditUnit(hint.Agent).Quoted()+", and restart stellar")
	}
}

// unconnectedNetworks warns about Docker networks that are not connected to their Stellar networks. One warning covers
// all of them, and has the first affected container as its subject.
//
// The message does not say that a connection was lost, because the check cannot tell whether there ever was one.
func (j *judgement) unconnectedNetworks() {
	affected := slices.DeleteFunc(slices.Clone(j.f.Docker.Containers), func(c DockerContainer) bool { return len(c.Missing) == 0 })
	if len(affected) == 0 || j.f.Docker.Ignored {
		return
	}
	slices.SortFunc(affected, func(a, b DockerContainer) int { return strings.Compare(a.Name, b.Name) })
	var networks, names []string
	for _, c := range affected {
		networks, names = append(networks, c.Missing...), append(names, c.Name)
	}
	slices.Sort(networks)
	networks = slices.Compact(networks)
	format := "Docker's network %s is not connected to Stellar, so other machines do not reach it"
	if len(networks) > 1 {
		format = "Docker's networks %s are not connected to Stellar, so other machines do not reach them"
	}
	fix := "stellar docker connect"
	for _, name := range networks {
		fix += " " + shellescape.Quote(name)
	}
	found := newFinding(cause.Warning, cause.ComposeOverride, affected[0].Who, fmt.Sprintf(format, strings.Join(networks, ", ")), cause.Fix{Text: fix})
	j.record(affecting(found, "container", names))
}

func (j *judgement) formerNodes() {
	for _, f := range j.f.FormerNodes {
		j.report(f)
	}
}
