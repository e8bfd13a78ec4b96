package procfs

import (
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// ReleaseProgram unmaps the read-only pages of this process's program. A process that uses a small part of its program thereby
// frees the memory that only its start has needed. The kernel maps a page again at its next use.
func ReleaseProgram() {
	self, err := procfs.Self()
	if err != nil {
		return
	}
	program, err := self.Executable()
	if err != nil {
		return
	}
	mappings, _ := self.ProcMaps() // After an error, the pages stay mapped.
	for _, m := range mappings {
		if m.Pathname == program && !m.Perms.Write {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.StartAddr, m.EndAddr-m.StartAddr, unix.MADV_DONTNEED)
		}
	}
}
