package cluster

import (
	"context"
	"net/netip"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/peer"
)

// applicantPort is the node-to-node port of a machine that waits for its listed cluster. The nil value is a closed port.
type applicantPort struct {
	at     netip.AddrPort
	cancel context.CancelFunc
	closed chan struct{}
}

func runApplicantPort(ctx context.Context, port *peer.Port, at netip.AddrPort) *applicantPort {
	ctx, cancel := context.WithCancel(ctx)
	p := &applicantPort{at: at, cancel: cancel, closed: make(chan struct{})}
	go func() {
		defer close(p.closed)
		_ = port.Run(ctx) // Run always returns nil.
	}()
	return p
}

func (p *applicantPort) listensAt(at netip.AddrPort) bool {
	return p != nil && p.at == at && !chans.Closed(p.closed)
}

// close returns once the port has sent its last reply, and its address is free.
func (p *applicantPort) close() {
	if p != nil {
		p.cancel()
		<-p.closed
	}
}
