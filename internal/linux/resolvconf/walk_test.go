package resolvconf

import (
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// kernelWalk is walk by openat2. The kernel gives up at ".." when any program of the machine
// has renamed or mounted something meanwhile, so it asks again.
func kernelWalk(root int, path string, flags int) (int, error) {
	how := unix.OpenHow{Flags: uint64(unix.O_PATH | unix.O_CLOEXEC | flags), Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	for {
		if fd, err := unix.Openat2(root, path, &how); !errors.Is(err, unix.EAGAIN) {
			return fd, err
		}
	}
}

// TestWalk: a path leads where the kernel's own openat2 leads it.
func TestWalk(t *testing.T) {
	t.Parallel()
	links := map[string]string{
		"a/file": "x", "b/c/file": "y", "top": "z", "b/up": "->..", "abs": "->/b/c", "a/rel": "->../b/c/file", "out": "->../../../../top", "loop": "->loop", "ping": "->pong", "pong": "->ping",
		"none": "->nowhere/x", "a/dir": "->/b/", "b/self": "->.", "chain": "->a/rel", "b/root": "->/",
	}
	dir := folder(t, links)
	root, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(root)
	parts := []string{"a", "b", "c", "file", "top", "..", ".", "", "nowhere"}
	for _, name := range slices.Sorted(maps.Keys(links)) {
		parts = append(parts, filepath.Base(name))
	}
	r := rand.New(rand.NewPCG(1, 2))
	where := func(fd int, err error) (at [2]uint64, code error) {
		if err != nil {
			return at, err
		}
		defer unix.Close(fd)
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil {
			t.Fatal(err)
		}
		return [2]uint64{st.Dev, st.Ino}, nil
	}
	found := 0
	for range 20_000 {
		var path []string
		for range 1 + r.IntN(5) {
			path = append(path, parts[r.IntN(len(parts))])
		}
		p := strings.Join(path, "/")
		if strings.HasSuffix(p, "/") || p == "" {
			p += "." // the callers' paths end in a name
		}
		flags := []int{0, unix.O_NOFOLLOW, unix.O_DIRECTORY}[r.IntN(3)]
		got, err := where(walk(root, p, flags))
		want, wantErr := where(kernelWalk(root, p, flags))
		if got != want || !errors.Is(err, wantErr) {
			t.Fatalf("%s with %#x: %v %v, the kernel says %v %v", p, flags, got, err, want, wantErr)
		}
		if err == nil {
			found++
		}
	}
	if found < 2000 {
		t.Errorf("only %d paths led anywhere", found)
	}
}
