package diagnose

import (
	"context"
	"strconv"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/procfs"
)

// parseTCPPort parses the PORT or PORT/tcp suffix of a trace destination. For a destination of the form NODE:PORT,
// tracePort handles the suffix instead.
func parseTCPPort(text string) (uint16, error) {
	if strings.HasSuffix(text, "/udp") {
		return 0, api.Errorf(api.CodeInvalid, "cannot test port %.48s, because UDP has no handshake", text).
			WithHint("trace without the port; for a forwarded port, give the node that listens")
	}
	port, err := strconv.ParseUint(strings.TrimSuffix(text, "/tcp"), 10, 16)
	if err != nil || port == 0 {
		return 0, api.Errorf(api.CodeInvalid, "%.48q is not a TCP port from 1 to 65535", text)
	}
	return uint16(port), nil
}

// withConnection tests the destination's TCP port and adds the result to the trace. It skips the test if no port was
// given or the path is already known to be broken. The last argument is the report from the destination's node, or nil.
func (w *tracing) withConnection(ctx context.Context, t api.Trace, there *api.TraceSide) api.Trace {
	if w.port == 0 || t.Cause != nil {
		return t
	}
	var listener *api.TraceHop
	if there != nil {
		listener = there.Port
	}
	return trace.WithConnection(t, w.requestConnection(ctx), listener, w.to.service)
}

// requestConnection asks the source's node to open a TCP connection to the destination port, and returns the result as
// a hop.
func (w *tracing) requestConnection(ctx context.Context) api.TraceHop {
	if w.from.Kind == api.TraceOutside || w.from.isClient {
		return trace.NoConnection(w.to.Node, w.port, "Stellar cannot open a connection from "+w.from.shown().String())
	}
	spec, _ := w.specs()
	spec.Probe, spec.Connect = true, true
	side, err := w.ask(ctx, w.from, spec)
	return connectionHop(w.from.Node, w.port, side, err)
}

// connectionHop converts a node's response to a connection request (api.TraceSideSpec.Connect) into a hop.
func connectionHop(node string, port uint16, side api.TraceSide, err error) api.TraceHop {
	switch {
	case err != nil && api.CodeOf(err) == api.CodeDenied:
		return trace.NoConnection(node, port, "only control nodes may send packets from another node, so type the command on node "+node+" or on a control node")
	case err != nil:
		return trace.NoConnection(node, port, err.Error())
	case side.Port == nil:
		return trace.NoConnection(node, port, "the agent of node "+node+" has sent no result")
	}
	return *side.Port
}

// inspectListeners checks whether the local container listens on the traced port, and returns the answer as a hop. If
// the trace has no port, the hop names the port on which the container listens. The result is nil in these cases:
//   - The container is not the destination, or is an external service.
//   - The sockets cannot be read. This is harmless, because the hop only adds detail to the connection test.
func (p *parts) inspectListeners(f *trace.Facts) *api.TraceHop {
	if !f.Answering || f.NS < 0 || trace.IsExternal(f.Local) {
		return nil
	}
	sockets, err := procfs.BoundSockets(f.NS, "tcp")
	if err != nil {
		return nil
	}
	if f.Port == 0 {
		return trace.AnyListener(f.Node, sockets)
	}
	devices, _ := procfs.ListeningDevices(f.NS, f.Port) // Without sock_diag, the addresses alone must do.
	if hop := trace.BoundListener(f, f.Ifname, devices, p.areDockerNeighbours(f)); hop != nil {
		return hop
	}
	return new(trace.Listener(f, sockets))
}

// areDockerNeighbours reports whether both ends of a trace are this node's containers in the same connected network.
func (p *parts) areDockerNeighbours(f *trace.Facts) bool {
	local, _ := p.endpointAt(f.Local.Address)
	remote, _ := p.endpointAt(f.Remote.Address)
	areConnected := local.ConnectedAddress.IsValid() && remote.ConnectedAddress.IsValid()
	return areConnected && local.Network == remote.Network
}

// inspectCaptures warns if a program in the local container of a connected network captures packets, and misses the
// packets of another machine.
func inspectCaptures(f *trace.Facts) []api.TraceHop {
	if f.NS < 0 || f.SameNode || !f.ConnectedAddress.IsValid() {
		return nil
	}
	devices, _ := procfs.CapturingDevices(f.NS) // The hop only adds detail.
	return trace.MissedByCapture(f, f.Ifname, devices)
}
