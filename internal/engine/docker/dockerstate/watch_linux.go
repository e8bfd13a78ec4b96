package dockerstate

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"reflect"
	"sync"

	"golang.org/x/sys/unix"
)

// Watcher reports changes of the name, the networks and the ports of Docker's containers, for which containerd has no
// event. Docker replaces a container's config.v2.json after each. The zero value is ready, and safe for concurrent use.
type Watcher struct {
	reader sync.WaitGroup

	mu      sync.Mutex                 // guards the block
	changed func(namespace, id string) // nil unless it is started
	inotify *os.File                   // nil before the first container
	watches map[int32]*watch
}

type watch struct {
	namespace, dir string
	seen           *membership // belongs to the reader; nil before the first change
}

// Start lets Add take effect. changed is called for each change, until stop returns.
func (w *Watcher) Start(changed func(namespace, id string)) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changed = changed
	return func() {
		w.mu.Lock()
		_ = w.inotify.Close() // it may be nil; closing ends the reader
		w.changed, w.inotify = nil, nil
		w.mu.Unlock()
		w.reader.Wait()
	}
}

// Add watches the container with this Dir until Docker removes it. It does nothing before Start. Without a watch, as
// when a limit of the host is reached, the agent finds a change at its next listing of the containers.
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
		_ = raw.Control(func(fd uintptr) { // the file is open while the lock is held
			if wd, err := unix.InotifyAddWatch(int(fd), dir, unix.IN_MOVED_TO); err == nil && w.watches[int32(wd)] == nil {
				w.watches[int32(wd)] = &watch{namespace: namespace, dir: dir}
			}
		})
	}
}

// read reports the changes until the file is closed.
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

// lookup returns the watch of an event, and forgets one whose directory is gone.
func (w *Watcher) lookup(wd int32, mask uint32) *watch {
	w.mu.Lock()
	defer w.mu.Unlock()
	if mask&unix.IN_IGNORED != 0 {
		delete(w.watches, wd)
	}
	return w.watches[wd]
}

// hasChanged reads the file. Some versions of Docker also write it after each health check.
func (c *watch) hasChanged() bool {
	now := new(membership)
	if readJSON(filepath.Join(c.dir, configFile), now) != nil || reflect.DeepEqual(now, c.seen) {
		return false
	}
	c.seen = now
	return true
}
