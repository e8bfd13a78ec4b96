// Package uts reads and sets the host name of a container's init process.
package uts

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/procfs"
)

// Process is the init process of a container.
type Process interface {
	PID() int
	// Exited reports whether the process has ended. Its PID may then belong to another process.
	Exited() bool
}

// Hostname returns the host name that a process sees. If wanted is not empty, Hostname first sets that name, unless the
// process has started its program or is in the machine's own UTS namespace.
func Hostname(p Process, wanted string) (name string, err error) {
	ns, err := os.Open("/proc/" + strconv.Itoa(p.PID()) + "/ns/uts")
	if err != nil {
		return "", fmt.Errorf("open the UTS namespace: %w", err)
	}
	defer func() { err = errors.Join(err, ns.Close()) }()
	if p.Exited() {
		return "", os.ErrProcessDone
	}
	maySet := wanted != "" && !belongsToMachine(ns)
	err = nsx.DoUTS(int(ns.Fd()), func() (err error) {
		if maySet && awaitsStart(p.PID()) {
			if err := unix.Sethostname([]byte(wanted)); err != nil {
				return fmt.Errorf("sethostname: %w", err)
			}
		}
		name, err = os.Hostname()
		return err
	})
	return name, err
}

// belongsToMachine reports whether ns is the UTS namespace of the caller or of PID 1. It returns true if ns or the
// caller's namespace cannot be identified.
func belongsToMachine(ns *os.File) bool {
	info, err := ns.Stat()
	own, ownErr := os.Stat("/proc/self/ns/uts")
	if err != nil || ownErr != nil {
		return true
	}
	ofInit, _ := os.Stat("/proc/1/ns/uts") // After an error, SameFile returns false.
	return os.SameFile(info, own) || os.SameFile(info, ofInit)
}

// awaitsStart reports whether a runtime's init process has yet to run the first instruction of its program. Either the
// process has not called exec, or package hold keeps it stopped in that call.
func awaitsStart(pid int) bool {
	stat, err := procfs.ReadLive(pid)
	return err == nil && (stat.ForkedOnly || isTracedByCaller(pid))
}

// isTracedByCaller reports whether a thread of the calling process traces pid.
func isTracedByCaller(pid int) bool {
	status, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	if err != nil {
		return false
	}
	_, rest, _ := bytes.Cut(status, []byte("\nTracerPid:\t"))
	tracer, _, found := bytes.Cut(rest, []byte("\n"))
	_, err = os.Stat("/proc/self/task/" + string(tracer))
	return found && err == nil
}
