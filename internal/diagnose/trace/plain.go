package trace

import (
	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/engine/docker/plainnet"
)

// whatDockerNetwork labels the hop of a plain Docker network.
const whatDockerNetwork = "docker network"

// Unconnected builds the trace between two containers whose common network is not connected to the cluster.
func Unconnected(g plainnet.Gap) api.Trace {
	v := broken(cause.DockerNetwork, g.Fix(), "%s on %s does not reach %s on %s: %s", g.Client.Name, g.Client.Node, g.Server.Name, g.Server.Node, g.Cause())
	t := api.Trace{From: containerEnd(g.Client), To: containerEnd(g.Server)}
	return withHop(t, v.hop(g.Plain.Node, whatDockerNetwork, g.Network))
}

// InPlainNetwork builds the trace between two containers of one machine that share only a plain Docker network.
func InPlainNetwork(from, to plainnet.Container) api.Trace {
	network := plainnet.Shared(from.PlainNetworks, to.PlainNetworks)
	v := unknown("%s and %s are both in Docker's plain network %s on node %s, whose traffic Stellar neither carries nor inspects", from.Name, to.Name, network, to.Node)
	if !to.Running {
		v = broken(cause.ServiceStopped, "on node "+to.Node+": docker start "+shellescape.Quote(to.Name),
			"%s, which shares Docker's plain network %s with %s, does not run on node %s", to.Name, network, from.Name, to.Node)
	}
	t := api.Trace{From: containerEnd(from), To: containerEnd(to)}
	return withHop(t, v.hop(to.Node, whatDockerNetwork, network))
}

// ToStoppedContainer builds the trace to a Docker container that has no endpoint because it does not run.
func ToStoppedContainer(from api.TraceEnd, to plainnet.Container) api.Trace {
	v := broken(cause.Endpoint, cause.FixDockerStopped(to.Name), "%s does not run", to.Name)
	return withHop(api.Trace{From: from, To: containerEnd(to)}, v.hop(to.Node, whatEndpoint, to.Name))
}

func containerEnd(c plainnet.Container) api.TraceEnd {
	return api.TraceEnd{Kind: api.TraceContainer, Node: c.Node, Namespace: c.Namespace, Container: c.Container}
}
