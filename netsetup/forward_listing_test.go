package netsetup

import (
	"os"
	"path/filepath"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestForwardListsOnlyAfterChange checks that a sync runs iptables only if the kernel's rules or the desired rules have
// changed. This matters because every link that Docker creates triggers a sync.
func TestForwardListsOnlyAfterChange(t *testing.T) {
	need.Programs(t, "iptables-nft")
	program, err := lookPath("iptables-nft")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	marker := filepath.Join(dir, "ran")
	if err := os.WriteFile(filepath.Join(dir, "iptables-nft"), []byte("#!/bin/sh\n: >"+marker+"\nexec "+program+` "$@"`), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	b := newBed(t)
	b.host.Run(t, program, "-P", "FORWARD", "DROP")
	b.ensure()
	lists := func() bool {
		t.Helper()
		_ = os.Remove(marker) // The marker file may not exist.
		if err := b.n.iptables.sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		return os.Remove(marker) == nil
	}
	for _, tc := range []struct {
		name   string
		change func()
	}{
		{"the kernel's rules", func() { b.host.Run(t, program, "-F", "STELLAR") }},
		{"the wanted rules", func() { b.n.forwarding.observed.Store(nil) }},
	} {
		lists() // The first sync after a write may run iptables to verify the written rules.
		if lists() {
			t.Errorf("before a change of %s, iptables has run", tc.name)
		}
		tc.change()
		lists()
		if err := b.hostSays(b.n.iptables.accepting().Forward[0], program, "-S", "STELLAR"); err != nil {
			t.Errorf("after a change of %s: %v", tc.name, err)
		}
	}
}
