package dockerstate

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"reflect"
	"sync"

	"golang.org/x/sys/unix"
)

// Watcher reports when a Docker container's name, networks or ports change. containerd sends no event for these
// changes, so Watcher uses inotify to see Docker replace the container's config.v2.json. The zero value is ready, and
// safe for concurrent use.
type Watcher struct {
	reader sync.WaitGroup

	mu      sync.Mutex                 // guards the fields below
	changed func(namespace, id string) // nil unless the Watcher is started
	inotify *os.File                   // nil until the first container is added
	watches map[int32]*watch
}

type watch struct {
	namespace, dir string
	seen           *membership // the last parsed config.v2.json, initially nil; only the reader goroutine uses this field
}

// Start enables the Watcher. The callback `changed` then runs after each change to a container that was registered with
// Add. The returned function stops the Watcher; no callback runs after that function returns.
func (w *Watcher) Start(changed func(namespace, id string)) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changed = changed
	return func() {
		w.mu.Lock()
		_ = w.inotify.Close() // Closing ends the reader goroutine. Close is safe on a nil file.
		w.changed, w.inotify = nil, nil
		w.mu.Unlock()
		w.reader.Wait()
	}
}

// Add watches a container's directory until Docker removes the directory. Before Start, Add does nothing.
// Add ignores errors, such as hitting the inotify limit. Without a watch, the agent still sees changes the next time it
// lists the containers.
func (w *Watcher) Add(namespace, dir string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if changed := w.changed; changed != nil && w.inotify == nil {
		if fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err == nil {
			file := os.NewFile(uintptr(fd), "inotify")
			w.inotify, w.watches = file, map[int32]*watch{}
			w.reader.Go(func() { w.read(file, changed) })
		}
	}
	if raw, err := w.inotify.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // Control cannot fail: the file stays open while w.mu is held.
			if wd, err := unix.InotifyAddWatch(int(fd), dir, unix.IN_MOVED_TO); err == nil && w.watches[int32(wd)] == nil {
				w.watches[int32(wd)] = &watch{namespace: namespace, dir: dir}
			}
		})
	}
}

// read reads inotify events until file is closed, and calls changed for each container that has changed.
func (w *Watcher) read(file *os.File, changed func(namespace, id string)) {
	for buffer := make([]byte, 4096); ; {
		n, err := file.Read(buffer)
		if err != nil {
			return
		}
		for events := buffer[:n]; len(events) >= unix.SizeofInotifyEvent; {
			wd, mask, size := binary.NativeEndian.Uint32(events), binary.NativeEndian.Uint32(events[4:]), binary.NativeEndian.Uint32(events[12:])
			name := unix.ByteSliceToString(events[unix.SizeofInotifyEvent:][:size])
			if c := w.lookup(int32(wd), mask); c != nil && name == configFile && c.hasChanged() {
				changed(c.namespace, filepath.Base(c.dir))
			}
			events = events[unix.SizeofInotifyEvent+size:]
		}
	}
}

// lookup returns the watch for an inotify event. If the watched directory was removed, it deletes the watch and returns
// nil.
func (w *Watcher) lookup(wd int32, mask uint32) *watch {
	w.mu.Lock()
	defer w.mu.Unlock()
	if mask&unix.IN_IGNORED != 0 {
		delete(w.watches, wd)
	}
	return w.watches[wd]
}

// hasChanged rereads config.v2.json, and reports whether the container's name, networks or ports have changed. The
// comparison is needed because some versions of Docker also rewrite the file after each health check.
func (c *watch) hasChanged() bool {
	now := new(membership)
	if readJSON(filepath.Join(c.dir, configFile), now) != nil || reflect.DeepEqual(now, c.seen) {
		return false
	}
	c.seen = now
	return true
}
