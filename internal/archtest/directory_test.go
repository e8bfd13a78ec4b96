package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestOnlyTheDirectoryListsContainers keeps the readers of a node's containers from building their own views again.
func TestOnlyTheDirectoryListsContainers(t *testing.T) {
	listing := regexp.MustCompile(`\bAgent\.(Endpoints|EndpointsWith|Containers|Paused|DetachedSidecars)\b|"/containers/json`)
	readers := []string{"internal/network/...", "internal/service/...", "internal/diagnose/...", "internal/observe/...", "internal/node"}
	exempt := []string{
		"internal/network/dockernet",         // reads afresh before it changes a network
		"internal/service/attachments/owned", // reads back the endpoints that it has requested
		"internal/service/dockerapi",         // serves Docker's API
	}
	for _, p := range packages(t) {
		dir := strings.TrimPrefix(p.ImportPath, module+"/")
		if !matches(dir, readers...) || matches(dir, exempt...) {
			continue
		}
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(root, dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if call := listing.Find(source); call != nil {
				t.Errorf("%s/%s uses %s; ask package directory instead", dir, name, call)
			}
		}
	}
}
