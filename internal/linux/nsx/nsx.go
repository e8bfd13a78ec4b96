// Package nsx runs code inside another network namespace, or another UTS namespace.
//
// A network namespace belongs to a thread, goroutines wander between threads,
// and a thread left in the wrong namespace configures the wrong machine. So a
// switch happens in exactly one way, Do, and sockets, which stay bound to the
// namespace they were opened in, are preferred to staying inside.
package nsx

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// selfPath is the namespace of the calling thread. netns.Get and netns.New name the thread by
// its ids instead, which are another thread's if /proc is that of another PID namespace.
const selfPath = "/proc/thread-self/ns/net"

// ID is the identity of a namespace: device and inode of its file in nsfs. It
// names one namespace only while a descriptor of it is open somewhere; inode
// numbers are used again after a namespace has died. The zero ID is no namespace.
type ID struct{ Dev, Ino uint64 }

func (id ID) String() string { return fmt.Sprintf("net:[%d]", id.Ino) }

// IDOf returns the identity of an open namespace.
func IDOf(ns netns.NsHandle) (ID, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(ns), &st); err != nil {
		return ID{}, fmt.Errorf("stat namespace: %w", err)
	}
	return ID{Dev: uint64(st.Dev), Ino: st.Ino}, nil
}

// Current opens the network namespace of the calling thread. The caller closes it.
func Current() (*os.File, error) {
	f, err := os.Open(selfPath)
	if err != nil {
		return nil, fmt.Errorf("open own network namespace: %w", err)
	}
	return f, nil
}

// New makes a network namespace and returns it open, the caller's thread unchanged.
// It lives while it is open or used: the end of this process is its end, too.
func New() (*os.File, error) {
	own, err := Current()
	if err != nil {
		return nil, err
	}
	defer own.Close()
	var made *os.File
	err = Do(netns.NsHandle(own.Fd()), func() (err error) { // which goes back to where it came from
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("make a network namespace: %w", err)
		}
		made, err = Current()
		return err
	})
	return made, err
}

// Do runs fn with ns as the current namespace and returns fn's error.
//
// fn runs on a goroutine of its own, locked to its thread. The thread goes back
// to the pool only if the switch back worked; otherwise it ends together with
// the goroutine. Goroutines that fn starts are NOT inside the namespace; child
// processes that fn itself starts are. Do returns when fn has returned.
//
// fn never runs on the main thread, whose namespace /proc/net and /proc/PID/ns/net show.
func Do(ns netns.NsHandle, fn func() error) error { return network.do(int(ns), fn) }

// DoUTS is Do for the UTS namespace that is open as the descriptor ns.
func DoUTS(ns int, fn func() error) error { return uts.do(ns, fn) }

// kind is a type of namespace.
type kind struct {
	name     string
	selfPath string // the calling thread's namespace
	flag     int    // for setns
}

var (
	network = kind{"network", selfPath, unix.CLONE_NEWNET}
	uts     = kind{"UTS", "/proc/thread-self/ns/uts", unix.CLONE_NEWUTS}
)

func (k kind) do(ns int, fn func() error) error {
	done := make(chan error, 1)
	go func() {
		// A panic or runtime.Goexit (t.Fatal) in fn must not leave the caller waiting.
		result := errors.New("function ended its goroutine")
		defer func() { done <- result }()
		runtime.LockOSThread()
		if onMainThread() {
			result = k.do(ns, fn) // runs on another thread, because this one is locked
			runtime.UnlockOSThread()
			return
		}
		origin, err := netns.GetFromPath(k.selfPath)
		if err != nil {
			runtime.UnlockOSThread()
			result = fmt.Errorf("open own %s namespace: %w", k.name, err)
			return
		}
		defer func() { _ = origin.Close() }()
		if err := unix.Setns(ns, k.flag); err != nil {
			runtime.UnlockOSThread()
			result = fmt.Errorf("enter %s namespace: %w", k.name, err)
			return
		}
		// Deferred, so that it also happens when fn does not return. Without
		// the unlock the runtime destroys the thread with this goroutine.
		defer func() {
			if err := unix.Setns(int(origin), k.flag); err == nil {
				runtime.UnlockOSThread()
			}
		}()
		result = fn()
	}()
	return <-done
}

// OwnThread runs fn on a thread that dies with it, and with it whatever fn made of the
// thread: its namespaces, its root, what it traces. It returns when fn has. The first thread of
// a Go process cannot die: if fn would run there, it runs on another.
func OwnThread(fn func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked
		if !onMainThread() {
			fn()
			return
		}
		OwnThread(fn) // this goroutine keeps the first thread occupied meanwhile
		runtime.UnlockOSThread()
	}()
	<-done
}

// onMainThread reports whether the caller, which has locked its thread, runs on the main thread.
func onMainThread() bool { return unix.Gettid() == os.Getpid() }
