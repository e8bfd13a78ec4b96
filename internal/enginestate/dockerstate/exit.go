package dockerstate

import (
	"slices"
	"strconv"
	"syscall"
	"time"
)

// Docker marks a container as stopped by a user after any `docker kill`, even if the signal only makes the program reload
// its settings. This file therefore uses dockerd's events to distinguish a later crash from a requested stop.

// containerEvent is a container event from dockerd's event stream.
type containerEvent struct {
	Action   string
	TimeNano int64
	Actor    struct {
		ID string
		// Attributes holds the details of the event, mixed with the container's labels.
		Attributes map[string]string
	}
}

// stopSignals are the signals by which users ask a program to end.
var stopSignals = []syscall.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGKILL, syscall.SIGTERM}

// signalExitBase is added to a signal's number to form the exit code of a process that the signal has killed.
const signalExitBase = 128

// exitLog records how each container exited. The key is the container ID.
type exitLog map[string]exitState

type exitState struct {
	lastSignal syscall.Signal // the last signal that dockerd has sent to the running container; 0 for none
	ownExit    time.Time      // when the container exited by itself; zero if it has not
}

func (log exitLog) apply(event containerEvent) {
	id := event.Actor.ID
	switch event.Action {
	case "kill":
		number, err := strconv.Atoi(event.Actor.Attributes["signal"])
		if err != nil {
			number = int(syscall.SIGKILL) // the default of `docker kill`
		}
		log[id] = exitState{lastSignal: syscall.Signal(number)}
	case "die":
		signal := log[id].lastSignal
		diedOfSignal := event.Actor.Attributes["exitCode"] == strconv.Itoa(signalExitBase+int(signal))
		if diedOfSignal || slices.Contains(stopSignals, signal) {
			delete(log, id)
		} else {
			log[id] = exitState{ownExit: time.Unix(0, event.TimeNano)}
		}
	case "stop":
		// Record SIGTERM whichever signal `docker stop` really sent, so that the exit counts as requested. The order of
		// the "stop" and "die" events depends on Docker's version, and both orders work: a later "die" sees SIGTERM,
		// and the result of an earlier "die" is overwritten here.
		log[id] = exitState{lastSignal: syscall.SIGTERM}
	case "destroy":
		delete(log, id)
	}
}
