package node

import (
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"stellar.io/stellar/internal/base/atomicfile"
)

// hostSearchFile is inside the data directory.
const hostSearchFile = "host-search.json"

// savedSearch is the content of hostSearchFile.
type savedSearch struct {
	Domains []string `json:"domains"`
}

// SameAs implements atomicfile.State.
func (s savedSearch) SameAs(saved savedSearch) bool { return slices.Equal(s.Domains, saved.Domains) }

// NeedsFile implements atomicfile.State.
func (s savedSearch) NeedsFile() bool { return len(s.Domains) > 0 }

// rememberSearch returns a function that gives the host's search domains for a container's resolv.conf. read returns
// the present domains. A container keeps the domains with which it has started, and at boot DHCP may provide them only
// later. So a host with an address saves its domains, and a host without an address falls back to the saved ones.
func rememberSearch(dataDir string, hasAddress bool, read func() []string, log *slog.Logger) func() []string {
	file := atomicfile.StateFile[savedSearch]{Path: filepath.Join(dataDir, hostSearchFile)}
	if err := file.Load(); err != nil {
		log.Warn("cannot read the host's saved search domains", "err", err)
	}
	var mu sync.Mutex // guards file and failing
	failing := false
	return func() []string {
		present := read()
		mu.Lock()
		defer mu.Unlock()
		switch {
		case hasAddress:
			err := file.Save(savedSearch{Domains: present})
			if err != nil && !failing {
				log.Warn("cannot save the host's search domains, will retry", "err", err)
			}
			failing = err != nil
		case len(present) == 0:
			return file.Content.Domains
		}
		return present
	}
}
