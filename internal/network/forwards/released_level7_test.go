package forwards

import (
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/ipam"
)

// TestReleasedPortPins checks that the ports that release 02bc79ec stored keep their targets and pins after an upgrade, on the
// listener and on the targets' node. Port 8002 has no pin, and has led to another project's service before.
func TestReleasedPortPins(t *testing.T) {
	t.Parallel()
	type targets struct{ Present, Pin ipam.PortTarget }
	site := ipam.PortTarget{Node: "b", Project: "blue", Service: "site"}
	files := ipam.PortTarget{Node: "b", Project: "storage", Service: "files"}
	want := map[uint16]targets{
		8000: {site, site},
		8001: {files, files},
		8002: {Present: ipam.PortTarget{Node: "b", Project: "new", Service: "wiki"}},
	}
	for dir, node := range map[string]ipam.NodeID{"02bc79ec": "0b17cf4994b946d18d9df943e7f30f47", "02bc79ec/b": "a3dd3a5900e417747c427ffeb459c61f"} {
		k := New(node, filepath.Join("../../../testdata/raft", dir, File), "another boot", slog.New(slog.DiscardHandler))
		got := map[uint16]targets{}
		for _, h := range k.state.Directory.Histories {
			got[h.Port.Port] = targets{h.Present, h.Pin}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: targets by port (-want +got):\n%s", dir, diff)
		}
	}
}
