package hold

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/prometheus/procfs"
)

func TestHasPtrace(t *testing.T) {
	for status, want := range map[string]bool{
		"Name:\tx\nCapEff:\t000001ffffffffff\n": true,
		"CapEff:\t0000000000080000\n":           true,
		"CapEff:\t000001fffff7ffff\n":           false,
		"CapEff:\tnonsense\n":                   false,
		"":                                      false,
	} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{"7/status": {Data: []byte(status)}}); err != nil {
			t.Fatal(err)
		}
		fs, err := procfs.NewFS(dir)
		if err != nil {
			t.Fatal(err)
		}
		thread, err := fs.Proc(7)
		if err != nil {
			t.Fatal(err)
		}
		if got := hasPtrace(thread); got != want {
			t.Errorf("hasPtrace(%q) = %v", status, got)
		}
	}
}
