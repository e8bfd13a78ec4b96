package check

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/routes"
)

// machine collects what is no part of the network.
func (c *collector) machine() {
	m := &c.f.Machine
	var name unix.Utsname
	if unix.Uname(&name) == nil {
		m.Release = unix.ByteSliceToString(name.Release[:])
	}
	c.dataDir()
	for _, p := range c.g.Needs {
		if taken, by := listener(p.Address); taken {
			p.Process = by
			m.Ports = append(m.Ports, p)
		}
	}
	m.Managers = managers(Root(), slices.ContainsFunc(c.f.Rules, func(r nlx.PolicyRule) bool { return r.Protocol == routes.Protocol }))
}

func (c *collector) dataDir() {
	m := &c.f.Machine
	if m.DataDir == "" {
		return
	}
	var fs unix.Statfs_t
	if unix.Statfs(m.DataDir, &fs) == nil {
		m.Free, m.FreeKnown = fs.Bavail*uint64(fs.Bsize), true
		m.Mount, m.ReadOnly, m.NoInodes = mountPoint(m.DataDir), fs.Flags&unix.ST_RDONLY != 0, fs.Files > 0 && fs.Ffree == 0
	}
	var st unix.Stat_t
	switch err := unix.Stat(m.DataDir, &st); {
	case errors.Is(err, unix.ENOENT):
		if c.g.Member {
			m.DirProblem = fmt.Sprintf("the data directory %s does not exist", m.DataDir)
		}
		m.FreeKnown = false
	case err != nil:
	case st.Mode&unix.S_IFMT != unix.S_IFDIR:
		m.DirProblem = m.DataDir + " is no directory"
	case st.Mode&0o077 != 0:
		m.DirProblem = fmt.Sprintf("others may read the data directory %s (mode %#o): it holds keys", m.DataDir, st.Mode&0o777)
	case int(st.Uid) != os.Geteuid():
		m.DirProblem = fmt.Sprintf("the data directory %s belongs to uid %d", m.DataDir, st.Uid)
	}
}

// mountPoint returns the topmost directory above dir that is on the same file system.
func mountPoint(dir string) string {
	for {
		var own, above unix.Stat_t
		parent := filepath.Dir(dir)
		if parent == dir || unix.Stat(dir, &own) != nil || unix.Stat(parent, &above) != nil || own.Dev != above.Dev {
			return dir
		}
		dir = parent
	}
}

// listener reports whether somebody in this namespace listens where the agent wants to,
// and who.
func listener(want netip.AddrPort) (taken bool, by string) {
	for _, table := range []string{"tcp", "tcp6"} {
		for s, err := range procfs.Sockets(table) {
			if err == nil && s.State == procfs.Listening && overlap(s.Local, want) {
				return true, procfs.SocketOwner(s.Inode)
			}
		}
	}
	return false, ""
}
