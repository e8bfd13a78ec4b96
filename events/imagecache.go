package events

import "sync"

// imageKey names what an image was at one time. The update time is part of it:
// a pull for another platform adds configs under the same digest.
type imageKey struct {
	namespace, name, digest string
	updated                 int64
	container               string // in Client.byContainer, it replaces digest, and updated is the container's creation time
}

// imageCache keeps what was found in images. Its entries stay true for ever and are
// only dropped for space, the oldest first.
type imageCache struct {
	mu      sync.Mutex // guards what follows
	entries map[imageKey]imageEntry
	order   []imageKey
	size    int
}

type imageEntry struct {
	sets labelSets
	err  error // the image passes a limit
	size int   // bytes of labels
}

const (
	maxCachedImages = 1024
	maxCachedBytes  = 8 << 20
)

func (c *imageCache) get(key imageKey) (imageEntry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[key]
	return e, ok
}

func (c *imageCache) put(key imageKey, e imageEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.entries[key]; ok {
		return
	}
	if c.entries == nil {
		c.entries = make(map[imageKey]imageEntry)
	}
	c.entries[key] = e
	c.order = append(c.order, key)
	c.size += e.size
	for len(c.order) > maxCachedImages || c.size > maxCachedBytes {
		c.size -= c.entries[c.order[0]].size
		delete(c.entries, c.order[0])
		c.order = c.order[1:]
	}
}
