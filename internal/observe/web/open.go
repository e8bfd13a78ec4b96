package web

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
)

// TokenFile is the file with the page's token, below the data directory.
const TokenFile = "web-token"

// Open opens the page's port, and reads or makes its token in dir. Run serves on the port.
func Open(at netip.AddrPort, dir string, src Source, logger *slog.Logger) (*Server, net.Listener, error) {
	token, err := EnsureToken(filepath.Join(dir, TokenFile))
	if err != nil {
		return nil, nil, err
	}
	l, err := net.Listen("tcp4", at.String())
	if err != nil {
		return nil, nil, fmt.Errorf("web page: %w", err)
	}
	logger.Info("web page", "address", l.Addr().String())
	return New(src, token, logger), l, nil
}
