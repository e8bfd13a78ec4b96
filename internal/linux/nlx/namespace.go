package nlx

import (
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strconv"
)

// InhabitedNamespaces yields each network namespace that has a process: the ID by which c's namespace knows it, and a
// path to it. An error ends the sequence, and is stored in failed.
func (c *Conn) InhabitedNamespaces(failed *error) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		var paths []string
		paths, *failed = filepath.Glob("/proc/[1-9]*")
		seen := map[string]bool{}
		for _, dir := range paths {
			if _, err := strconv.Atoi(filepath.Base(dir)); err != nil {
				continue
			}
			name, err := os.Readlink(dir + "/ns/net")
			if err != nil || seen[name] {
				continue // it has exited, or is a zombie
			}
			f, err := os.Open(dir + "/ns/net")
			if err != nil {
				continue
			}
			seen[name] = true
			id, err := c.GetNetNsIdByFd(int(f.Fd()))
			_ = f.Close() // it was only read
			if err != nil {
				*failed = fmt.Errorf("look up namespace of pid %s: %w", filepath.Base(dir), err)
				return
			}
			if !yield(id, f.Name()) {
				return
			}
		}
	}
}
