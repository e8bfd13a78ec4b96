// Package cpu measures work by processor time, which leaves out the time that other
// programs had the processor. It is for tests.
package cpu

import (
	"syscall"
	"time"
)

// Used returns the user and system time of this process so far, parallel tests included.
func Used() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
