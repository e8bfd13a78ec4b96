package dockerstate

import (
	"maps"
	"sync"

	"stellar.io/stellar/internal/base/atomicfile"
)

// ImageMemory keeps the labels of the images of labelled containers, by which the agent tells the user's labels from
// the image's. With the containerd image store, Docker drops an image when its tag moves, although a container still
// uses it. The zero value is ready, and safe for concurrent use.
type ImageMemory struct {
	// File keeps the labels for the next process; "": none. It is not changed after the first use.
	File string

	mu    sync.Mutex                   // guards byDir and the file
	byDir map[string]map[string]string // by Container.Dir; nil: the file is not read yet
}

// recall returns what an earlier call has returned for the container, or else the result of read.
func (m *ImageMemory) recall(dir string, read func() (map[string]string, error)) (map[string]string, error) {
	m.mu.Lock()
	if m.byDir == nil {
		if m.File == "" || atomicfile.ReadJSON(m.File, &m.byDir) != nil || m.byDir == nil { // without the file, the images are read again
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
	if m.byDir[dir] = labels; m.File != "" {
		_ = atomicfile.WriteJSON(m.File, m.byDir) // a full disk must not keep the container from its network
	}
	return labels, nil
}
