package dockerstate

import (
	"maps"
	"sync"

	"stellar.io/stellar/internal/base/atomicfile"
)

// ImageMemory caches image labels, because a container can outlive its image. With the containerd image store, moving a
// tag is enough to delete the old image.
//
// The agent uses the cache to tell whether a container's Stellar labels came from the user or from the image. The zero
// value is ready, and safe for concurrent use.
type ImageMemory struct {
	// File is the path at which the cache persists across restarts, or "" for no persistence. Do not change it after
	// the first use.
	File string

	mu    sync.Mutex                   // guards byDir and the file
	byDir map[string]map[string]string // image labels keyed by Container.Dir; nil until File is loaded
}

// recall returns the cached image labels of the container with directory dir. On a cache miss it calls read and stores
// the result.
func (m *ImageMemory) recall(dir string, read func() (map[string]string, error)) (map[string]string, error) {
	m.mu.Lock()
	if m.byDir == nil {
		// If the file cannot be loaded, start with an empty cache.
		if m.File == "" || atomicfile.ReadJSON(m.File, &m.byDir) != nil || m.byDir == nil {
			m.byDir = map[string]map[string]string{}
		}
	}
	labels, known := m.byDir[dir]
	m.mu.Unlock()
	if known {
		return labels, nil
	}
	labels, err := read()
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.byDir, func(dir string, _ map[string]string) bool { return Removed(dir) })
	m.byDir[dir] = labels
	if m.File != "" {
		_ = atomicfile.WriteJSON(m.File, m.byDir) // A full disk must not prevent attaching the container.
	}
	return labels, nil
}
