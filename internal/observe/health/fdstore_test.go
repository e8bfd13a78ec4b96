package health

import (
	"errors"
	"net"
	"path/filepath"
	"testing"
)

func TestListenerOutlastsARestartWithinTheProcess(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	path, store := filepath.Join(t.TempDir(), "s"), NewFDStore()
	first, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		t.Fatal(err)
	}
	first.SetUnlinkOnClose(false)
	if err := errors.Join(store.Store("public", first), first.Close()); err != nil {
		t.Fatal(err)
	}
	client, err := net.Dial("unix", path)
	if err != nil {
		t.Fatalf("a client is refused during the restart: %v", err)
	}
	second := store.Inherited()["public"]
	accepted, err := second.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(accepted.Close(), client.Close(), second.Close(), store.Remove("public")); err != nil {
		t.Fatal(err)
	}
	if _, err := net.Dial("unix", path); err == nil {
		t.Error("a removed listener accepts connections")
	}
}
