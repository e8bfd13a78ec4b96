package dockernet

import (
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestReleasedConnections checks that the connections that release 2efd1585 stored load with their networks' settings.
func TestReleasedConnections(t *testing.T) {
	t.Parallel()
	stored := connectionStore{path: filepath.Join("../../../testdata/raft/2efd1585", ConnectionFile)}
	if err := stored.load(); err != nil {
		t.Fatal(err)
	}
	const cluster = "ce291fde84ce2f12e52a74adcc3c1710"
	want := connections{
		"shop_default": {
			Network: "shop-default", Cluster: cluster,
			Seen: isolation{ID: "466104f014484301dcd97e9f63365e5386b1bf97767a02805c6c4f1f3b454f95"},
		},
		"vault": {
			Network: "vault", Cluster: cluster,
			Seen: isolation{ID: "4eebcbaa4d6190c075c9ababe94af5b3fe041de0608a0f70cd9e9c26c2ebe6a4", Internal: true},
		},
	}
	if diff := cmp.Diff(want, stored.all()); diff != "" {
		t.Errorf("connections (-want +got):\n%s", diff)
	}
}

// TestReleasedDisconnections checks that a network that was disconnected under release a5a7b7d8 stays disconnected.
func TestReleasedDisconnections(t *testing.T) {
	t.Parallel()
	stored := connectionStore{path: filepath.Join("../../../testdata/raft/a5a7b7d8/b", ConnectionFile)}
	if err := stored.load(); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"spare": true, "shop_default": false} {
		if got := stored.mayBeDisconnected(name); got != want {
			t.Errorf("mayBeDisconnected(%q) = %t, want %t", name, got, want)
		}
	}
	if all := stored.all(); len(all) != 1 || all["shop_default"].Network != "shop-default" {
		t.Errorf("connections = %+v, want only shop_default", all)
	}
}
