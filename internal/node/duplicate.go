package node

import (
	"errors"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/routes/tunnel"
)

// DisconnectDuplicate takes the error with which the node has ended, and silences the tunnel if the node is a fenced
// copy. Both copies have the same WireGuard key, so each handshake of this machine would take a tunnel from the other.
func DisconnectDuplicate(cfg config.Config, ended error) error {
	if !errors.Is(ended, membership.ErrDuplicate) {
		return nil
	}
	return tunnel.Disconnect(cfg.Tunnel.Interface)
}
