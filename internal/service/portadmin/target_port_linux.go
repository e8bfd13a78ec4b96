package portadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

// maxPortsNamed is the maximum number of a container's listening ports that a message lists.
const maxPortsNamed = 8

// wrongTargetPort explains a target port at which nothing listens by the container's other ports. It returns the zero finding
// if the container has none. namespace is the container's network namespace.
func (in inspection) wrongTargetPort(ctx context.Context, e directory.Endpoint, namespace int) cause.Finding {
	sockets, _ := procfs.BoundSockets(namespace, forwards.Range(in.route.PortForward).ProtocolName()) // none after an error
	var listening []uint16
	for _, s := range sockets {
		if !s.Addr().Unmap().IsLoopback() {
			listening = append(listening, s.Port())
		}
	}
	if listening == nil {
		return cause.Finding{}
	}
	published := e.Ports
	if e.Key.Namespace == dockerstate.Namespace {
		inspected, _ := in.Directory.Inspect(ctx, e.Key.ID) // It has no ports after an error.
		published = slices.Concat(published, inspected.RequestedPorts())
	}
	return targetPortFinding(in.route.PortForward, slices.Compact(slices.Sorted(slices.Values(listening))), published)
}

// targetPortFinding names the ports at which the target listens, and the command that forwards f to one of them. It prefers
// the port that the container publishes under the number that the user has typed.
func targetPortFinding(f ipam.PortForward, listening []uint16, published []publish.Port) cause.Finding {
	var names []string
	for _, port := range listening[:min(len(listening), maxPortsNamed)] {
		names = append(names, fmt.Sprint(port))
	}
	if len(listening) > maxPortsNamed {
		names = append(names, "…")
	}
	message := fmt.Sprintf("no program of %s listens at port %d/%s, only at port %s",
		f.Target, f.TargetPort, forwards.Range(f).ProtocolName(), strings.Join(names, ", "))
	hasTypedNumber := func(p publish.Port) bool {
		return p.HostPort == f.TargetPort && p.Protocol == f.Protocol && slices.Contains(listening, p.Container)
	}
	corrected := f
	corrected.TargetPort = listening[0]
	// Without a published port, the choice is a guess, and the command could make the wrong program public.
	condition := fmt.Sprintf("if you mean port %d: ", listening[0])
	if i := slices.IndexFunc(published, hasTypedNumber); i >= 0 {
		corrected.TargetPort, condition = published[i].Container, ""
		message += fmt.Sprintf("; %d is the host's port under which it publishes its port %d", f.TargetPort, corrected.TargetPort)
	}
	return finding(cause.PortForward, condition+forwards.RemovalCommand(f)+" && "+AddCommand(Describe(corrected)), "%s", message)
}
