package external

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
)

// TestReleasedServices checks that the external services that release a5a7b7d8 stored load with their targets and ports.
func TestReleasedServices(t *testing.T) {
	t.Parallel()
	record, err := LoadRecord(filepath.Join("../../../testdata/raft/a5a7b7d8/b", File))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range record.Services {
		got = append(got, fmt.Sprintf("%s in %s: %s %v", s.Name, s.Network, s.Target(), s.Ports.Strings()))
	}
	want := []string{
		"assistant in shop-default: host [8123/tcp]",
		"nas in shop-default: 192.168.1.50 [445/tcp 5000-5001/tcp 5683/udp]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("services = %q, want %q", got, want)
	}
}
