// Package procfs derives process state and socket lists from /proc, which
// github.com/prometheus/procfs parses.
package procfs

import (
	"os"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

const (
	// clockTicks is USER_HZ: 100 on every architecture that Go runs on.
	clockTicks = 100

	// Flags of linux/sched.h. PF_FORKNOEXEC is set by fork and cleared by exec: no
	// process can forge it, unlike a name or a command line.
	flagExiting    = 0x4
	flagForkNoExec = 0x40
	flagKThread    = 0x200000
)

// Tick is the resolution of start times.
const Tick = time.Second / clockTicks

// Stat is what /proc/PID/stat says.
type Stat struct {
	PID, Parent int
	// Start is when the process was started, in ticks after boot, suspended time
	// included. With PID it names a process for ever.
	Start uint64
	// ForkedOnly: it has not executed a program of its own since its fork.
	ForkedOnly bool
	Kernel     bool // a thread of the kernel
	// Exiting: it runs no program any more, but may not be dead yet.
	Exiting bool
	// Dead: it has exited, and only waits to be reaped.
	Dead bool
}

// ReadStat returns the current state of pid. The error is os.ErrNotExist if the process
// does not exist, or ESRCH if it is reaped during the read.
func ReadStat(pid int) (Stat, error) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return Stat{}, err
	}
	return statOf(proc)
}

func statOf(proc procfs.Proc) (Stat, error) {
	s, err := proc.Stat()
	if err != nil {
		return Stat{}, err
	}
	return Stat{
		PID: s.PID, Parent: s.PPID, Start: s.Starttime,
		ForkedOnly: s.Flags&flagForkNoExec != 0,
		Kernel:     s.Flags&flagKThread != 0,
		Exiting:    s.Flags&flagExiting != 0,
		Dead:       s.State == "Z" || s.State == "X" || s.State == "x",
	}, nil
}

// ReadLive is ReadStat for a process that has not exited; one that has is
// os.ErrProcessDone.
func ReadLive(pid int) (Stat, error) {
	s, err := ReadStat(pid)
	if err == nil && s.Dead {
		return Stat{}, os.ErrProcessDone
	}
	return s, err
}

// clockAttempts bounds how often StartedAfter reads its two clocks.
const clockAttempts = 10

// StartedAfter reports whether the process was started later than t. Both are
// moved to the boot clock: the age of t is taken by its monotonic reading, if it
// has one, and is then immune to steps of the wall clock.
func (s Stat) StartedAfter(t time.Time) bool {
	var ts unix.Timespec
	var age time.Duration
	// If the thread is preempted between the two clocks, t would be off by the pause.
	for range clockAttempts {
		age = time.Since(t)
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
			return true
		}
		if time.Since(t)-age < time.Millisecond {
			break
		}
	}
	seconds := time.Duration(s.Start/clockTicks) * time.Second
	return seconds+time.Duration(s.Start%clockTicks)*Tick > time.Duration(ts.Nano())-age
}
