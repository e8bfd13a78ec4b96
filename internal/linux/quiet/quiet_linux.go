// Package quiet runs short, frequent tasks without waking the Go runtime's monitor thread (sysmon). Go timers and
// ordinary system calls wake that thread. In an idle process, the wakeup costs several times as much as the task. This
// package therefore uses a timerfd and raw system calls instead. A raw system call must never block.
//
// The package runs in the agent and in the DNS server. All code is in quiet_linux.go.
package quiet

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Every calls fn immediately, and then whenever the wall clock reaches a multiple of interval, in step with
// chans.NextTick. It returns nil once fn returns true, or the context's error when ctx ends.
func Every(ctx context.Context, interval time.Duration, fn func() (done bool)) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create timer: %w", err)
	}
	file := os.NewFile(uintptr(fd), "timerfd")
	defer file.Close()
	now := time.Now()
	first := now.Truncate(interval).Add(interval).Sub(now)
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(first)), Interval: unix.NsecToTimespec(int64(interval))}
	if err := unix.TimerfdSettime(fd, 0, &spec, nil); err != nil {
		return fmt.Errorf("set timer: %w", err)
	}
	timer, err := file.SyscallConn()
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = file.SetReadDeadline(time.Now()) })()
	var expirations [8]byte
	err = timer.Read(func(fd uintptr) (done bool) {
		Read(fd, expirations[:]) // The timerfd does not fire again until it has been read.
		return fn()
	})
	return cmp.Or(ctx.Err(), err)
}

// Read reads from a non-blocking descriptor. It returns the number of bytes, which is 0 after an error.
func Read(fd uintptr, b []byte) int { return transfer(unix.SYS_READ, fd, b) }

// Write writes to a non-blocking descriptor. It returns the number of bytes, which is 0 after an error.
func Write(fd uintptr, b []byte) int { return transfer(unix.SYS_WRITE, fd, b) }

func transfer(call, fd uintptr, b []byte) int {
	n, _, errno := unix.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	if errno != 0 {
		return 0
	}
	return int(n)
}
