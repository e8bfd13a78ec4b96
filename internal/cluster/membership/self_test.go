package membership

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/config"
)

// TestLoadRouter: the data directory says what a machine is, and a node never becomes a router.
func TestLoadRouter(t *testing.T) {
	t.Parallel()
	self := func(role string) *Self {
		return &Self{opts: Options{Config: config.Config{DataDir: t.TempDir(), Role: role}}}
	}
	if joined, err := self("").loadRouter(true); joined || err != nil {
		t.Errorf("a node: %t, %v", joined, err)
	}
	if _, err := self(config.RoleRouter).loadRouter(true); err == nil || !strings.Contains(err.Error(), "cluster leave") {
		t.Errorf("a node that is to be a router: %v", err)
	}
	n := self(config.RoleRouter)
	if joined, err := n.loadRouter(false); joined || err != nil || !n.IsRouter() {
		t.Errorf("a router before it has joined: %t, %v", joined, err)
	}
	n = self("")
	if err := atomicfile.WriteJSON(n.RouterPath(), peerapi.Subnets{Network: netip.MustParsePrefix("172.16.0.0/12")}); err != nil {
		t.Fatal(err)
	}
	if joined, err := n.loadRouter(false); !joined || err != nil || !n.IsRouter() {
		t.Errorf("a router that is started without --router: %t, %v", joined, err)
	}
	if err := os.WriteFile(filepath.Join(n.opts.Config.DataDir, routerFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := n.loadRouter(false); err == nil || !strings.Contains(err.Error(), "join again") {
		t.Errorf("a damaged file: %v", err)
	}
}
