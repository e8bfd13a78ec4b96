package netmode

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// Need says how a container is to be reached. Each field may be empty.
type Need struct {
	Name    string // the name that the user has typed
	Network string // a Stellar network for which Serves is true
	Ports   external.Ports
}

// Serves reports whether a network exists, and admits an external service of the named node.
func Serves(s *ipam.State, network, node string) bool {
	n, exists := s.Network(network)
	member, _ := s.NodeByName(node)
	_, hasSubnet := s.SubnetIn(network, member.ID)
	admitsNode := hasSubnet || n.Project == ipam.Project{} // A further node enters a project's network only with --join.
	return exists && admitsNode && !s.Access(network).Internal
}

// Advice says why a container has no Stellar address, and how it gets one.
type Advice struct {
	Problem, Fix string
	ExternalName string // the name of the external service that Fix adds, or ""
}

// Refusal returns the advice as the error of a command that needs the container's address.
func (a Advice) Refusal() error {
	return api.Errorf(api.CodeNotFound, "%s", a.Problem).WithHint(a.Fix)
}

// Explain returns the advice for a container that has no endpoint. For a sidecar, the fix changes its main container.
func (v View) Explain(c Container, need Need) Advice {
	who := fmt.Sprintf("the container %s on node %s", c.Name, c.Node)
	if !c.Running {
		return Advice{Problem: who + " does not run", Fix: "on node " + c.Node + ": `" + engineCommand(c, "start") + "`"}
	}
	main, found := v.Main(c)
	switch {
	case c.Detached, !found && c.Local:
		return v.Detached(c)
	case !found:
		return Advice{Problem: who + " shares the network of a container that is in no Stellar network", Fix: "type this command on node " + c.Node}
	case IsSidecar(c):
		who += " shares the network of " + main.Name + ", which"
	}
	switch mode := ModeOf(main); {
	case mode == workload.ModeHost:
		advice := v.hostFix(c, main, need)
		advice.Problem = who + " uses the host's network (network_mode: host), so it has no Stellar address"
		return advice
	case main.OptedOut:
		return Advice{Problem: who + " is in no Stellar network, because its label stellar.io/network declines that", Fix: "create " + main.Name + " again without that label"}
	case len(main.Networks) > 0:
		return Advice{Problem: who + " has no Stellar address yet", Fix: "on node " + c.Node + ": `stellar check`"}
	case mode == workload.ModeNone:
		who += " has no network (network_mode: none), so it"
	case mode.IsDefaultBridge() && len(main.PlainNetworks) == 0:
		who += " is only on Docker's default bridge (network_mode: bridge), so it"
	}
	return Advice{Problem: who + " is in no Stellar network", Fix: v.joinFix(main, need.Network)}
}

// Detached returns the advice for a sidecar that is no longer in its main container's network namespace.
func (v View) Detached(c Container) Advice {
	problem := fmt.Sprintf("the container %s on node %s has no network: ", c.Name, c.Node)
	onNode, restart := "on node "+c.Node, engineCommand(c, "restart")
	switch main, found := v.Main(c); {
	case found && main.Running:
		return Advice{Problem: problem + "it shares that of " + main.Name + ", which has restarted without it", Fix: onNode + ": " + restart}
	case found:
		return Advice{Problem: problem + "it shares that of " + main.Name + ", which does not run", Fix: onNode + ": " + engineCommand(main, "start") + " && " + restart}
	}
	problem += "the container whose network it shares was removed or stopped"
	if c.Service == "" {
		return Advice{Problem: problem, Fix: onNode + ", create " + c.Name + " again"}
	}
	return Advice{Problem: problem, Fix: onNode + ", in the project's folder: stellar compose up -d"}
}

// hostFix returns the fix for a container whose main container, which may be the same, is in host mode.
func (v View) hostFix(c, main Container, need Need) Advice {
	if s, exists := v.ExternalFor(c); exists {
		return Advice{Fix: "use the name of its external service, " + s.Name}
	}
	if external.ReservesHostPorts(need.Ports) {
		return Advice{Fix: "an external service cannot have port " + need.Ports.String() + " of a host, so " + v.joinFix(main, need.Network)}
	}
	if !strings.EqualFold(need.Name, c.Name) {
		need.Name = cmp.Or(c.Service, c.Name)
	}
	fix := "on node " + c.Node
	if len(need.Ports) == 0 {
		fix += ", with the ports of its program"
	}
	return Advice{Fix: fix + ": `" + AddHostCommand(need) + "`", ExternalName: serviceName(need.Name)}
}

// AddHostCommand returns the command that gives a program of the host, or a container in host mode, a name and an address.
func AddHostCommand(need Need) string {
	ports := "PORTS"
	if len(need.Ports) > 0 {
		ports = need.Ports.String()
	}
	return fmt.Sprintf("stellar service add %s %s --network %s --port %s",
		shellescape.Quote(serviceName(need.Name)), api.ExternalHost, cmp.Or(need.Network, ipam.DefaultNetwork), ports)
}

// serviceName turns the name of a container into one that an external service may have.
func serviceName(container string) string {
	return strings.Trim(strings.NewReplacer("_", "-", ".", "-").Replace(strings.ToLower(container)), "-")
}

// joinFix returns the steps that bring a container into a Stellar network, or into any such network if network is empty.
func (v View) joinFix(c Container, network string) string {
	isOwnSidecar := func(other Container) bool { return other.Node == c.Node && ModeOf(other).Joins(c.Container, c.Name) }
	j := Joiner{Node: c.Node, Name: c.Name, Service: c.Service, Mode: ModeOf(c), HasSidecars: slices.ContainsFunc(v.Containers, isOwnSidecar)}
	switch name := v.dockerName(c.Node, network); {
	case c.Namespace != dockerstate.Namespace:
		return j.LabelFix(cmp.Or(network, ipam.DefaultNetwork))
	case name != "":
		return j.DockerFix(name)
	case c.Service != "" && j.Mode.IsBuiltIn():
		return j.projectFix()
	case network == "" && v.canConnect(c):
		return "on node " + c.Node + ": `stellar docker connect " + shellescape.Quote(c.PlainNetworks[0]) + "`"
	}
	return "choose a NETWORK that `stellar docker ls` on node " + c.Node + " lists as connected or managed; then " + j.DockerFix("NETWORK")
}

// canConnect reports whether `stellar docker connect` takes a container's first plain network without --join.
func (v View) canConnect(c Container) bool {
	isNamesake := func(other Container) bool {
		return c.Project != "" && other.Project == c.Project && other.Node != c.Node
	}
	return len(c.PlainNetworks) > 0 && !slices.ContainsFunc(v.Containers, isNamesake)
}

func engineCommand(c Container, verb string) string { return EngineCommand(c.Namespace, c.Name, verb) }

// EngineCommand returns the docker or nerdctl command line that applies verb to a container of a containerd namespace.
func EngineCommand(namespace, container, verb string) string {
	program := "nerdctl --namespace " + shellescape.Quote(namespace)
	switch namespace {
	case dockerstate.Namespace:
		program = "docker"
	case "default":
		program = "nerdctl"
	}
	return program + " " + verb + " " + shellescape.Quote(container)
}
