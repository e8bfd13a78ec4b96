package catalog

import (
	"maps"
	"os"
	"slices"
	"testing"
)

// TestReleasedDiscovery checks that the state file written by release d321ce5a loads with its networks and containers.
func TestReleasedDiscovery(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../../testdata/raft/d321ce5a")); err != nil {
		t.Fatal(err)
	}
	file := newStateFile(dir)
	s, err := file.load()
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"metrics", "proxy", "shop-default"}
	if got := slices.Sorted(maps.Keys(s.Networks)); !slices.Equal(got, want) {
		t.Errorf("networks = %v, want %v", got, want)
	}
	var containers []string
	for _, r := range s.Reports["shop-default"] {
		for _, c := range r.Containers {
			containers = append(containers, c.Name+" "+c.Service+" "+c.Address.String())
		}
	}
	if want := []string{"shop-web-1 shop/web 172.31.172.2"}; !slices.Equal(containers, want) {
		t.Errorf("containers = %q, want %q", containers, want)
	}
}
