package portadmin

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/service/listening"
	"stellar.io/stellar/ipam"
)

// targetListens checks that a program in the container listens on the target port. It skips port ranges, because a
// program may open those ports on demand.
func (in inspection) targetListens(ctx context.Context) cause.Finding {
	r := in.route
	running := in.Directory.EndpointsWith(func(e *directory.Endpoint) bool { return e.Address == r.Container.Addr && e.PID > 0 })
	if len(running) == 0 || r.Count > 1 {
		return cause.Finding{}
	}
	e := running[0]
	ns, err := in.Net.OpenPID(e.PID, time.Time{})
	if err != nil {
		return cause.Finding{} // The container has exited, which the next inspection reports.
	}
	defer ns.Close()
	port := listening.Port{
		Owner: r.PortForward.Target, Protocol: forwards.Range(r.PortForward).ProtocolName(), Number: r.TargetPort,
		Addresses: in.arrivalAddresses(e),
	}
	sockets, err := procfs.BoundSockets(ns.FD(), port.Protocol)
	result := port.Evaluate(sockets)
	if err != nil || result.Socket.IsValid() {
		return cause.Finding{}
	}
	found := result.Finding
	found.Code = cause.PortForward
	if len(result.OtherPorts) == 0 {
		return found
	}
	published := e.Ports
	if e.Key.Namespace == dockerstate.Namespace {
		inspected, _ := in.Directory.Inspect(ctx, e.Key.ID) // It has no ports after an error.
		published = slices.Concat(published, inspected.RequestedPorts())
	}
	return withCorrectedPort(found, r.PortForward, result.OtherPorts, published)
}

// arrivalAddresses returns the addresses of the target container with which the port's packets can arrive. A container in
// several networks may get them by another interface than the target's. In a connected network, both addresses of an
// interface take them.
func (in inspection) arrivalAddresses(target directory.Endpoint) []netip.Addr {
	delivered := target.Address
	if d, ok := in.Net.PortForwards().Spec.DeliveryTo(target.Address, in.route.Protocol); ok {
		delivered = d.Addr
	}
	addresses := []netip.Addr{delivered}
	for _, e := range in.Directory.EndpointsWith(func(e *directory.Endpoint) bool { return e.Key == target.Key }) {
		ofInterface := []netip.Addr{e.Address, e.DockerAddress, e.ConnectedAddress}
		if slices.Contains(ofInterface, delivered) {
			addresses = append(addresses, ofInterface...)
		}
	}
	return addresses
}

// withCorrectedPort gives a finding the command that forwards f to one of the ports on which the target listens. It
// prefers the port that the container publishes under the number that the user has typed.
func withCorrectedPort(found cause.Finding, f ipam.PortForward, open []uint16, published []publish.Port) cause.Finding {
	hasTypedNumber := func(p publish.Port) bool {
		return p.HostPort == f.TargetPort && p.Protocol == f.Protocol && slices.Contains(open, p.Container)
	}
	corrected := f
	corrected.TargetPort = open[0]
	// Without a published port, the choice is a guess, and the command could make the wrong program public.
	condition := fmt.Sprintf("if you mean port %d: ", open[0])
	if i := slices.IndexFunc(published, hasTypedNumber); i >= 0 {
		corrected.TargetPort, condition = published[i].Container, ""
		found.Message += fmt.Sprintf("; %d is the host's port under which it publishes its port %d", f.TargetPort, corrected.TargetPort)
	}
	found.Mend = condition + forwards.RemovalCommand(f) + " && " + AddCommand(Describe(corrected))
	return found
}
