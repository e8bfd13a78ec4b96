package catalog

import (
	"io/fs"
	"os"
	"slices"
	"time"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/service/proxies"
)

// entryPointTime is how long the entry point of Traefik's image may run before it executes Traefik. No event marks that moment.
const entryPointTime = 3 * time.Second

// localTraefik caches whether a Traefik of this machine reads Docker's own socket, because finding that out scans all processes.
type localTraefik struct {
	snapshot    *directory.Snapshot // the snapshot for which readsDocker is valid
	readsDocker bool
	// recheckAt is the time of a second scan, which finds a Traefik whose container had only just started. It is zero if
	// no such scan is due.
	recheckAt time.Time
}

// update scans the processes if the snapshot is new, or if the second scan is due. local may be nil.
func (l *localTraefik) update(local *directory.Snapshot, dockerSocket string, now time.Time) {
	isNew, isDue := l.snapshot != local, !l.recheckAt.IsZero() && !now.Before(l.recheckAt)
	if !isNew && !isDue {
		return
	}
	*l = localTraefik{snapshot: local}
	if local == nil {
		return
	}
	if _, err := os.Stat(dockerSocket); err != nil {
		return // A machine without Docker needs no scan.
	}
	l.readsDocker = hasTraefikOn(dockerSocket)
	if isNew && !l.readsDocker {
		l.recheckAt = now.Add(entryPointTime)
	}
}

// hasTraefikOn reports whether a Traefik of this machine may read the given socket. A socket proxy may lead there too.
func hasTraefikOn(dockerSocket string) bool {
	running, _ := proxies.Find("/proc") // After an error, the list has the processes that could be read.
	mayBeDockers := func(socket fs.FileInfo) bool { return socket == nil || proxies.IsSocketAt(dockerSocket)(socket) }
	return slices.ContainsFunc(running, func(p proxies.Proxy) bool {
		return p.Program == proxies.Traefik && p.ReadsLabels && slices.ContainsFunc(p.Sockets, mayBeDockers)
	})
}

// runsTraefik reports whether a Traefik of this machine reads labels, from Docker or from any discovery socket.
func (k *Keeper) runsTraefik() bool {
	for _, readers := range k.state.Readers {
		if slices.ContainsFunc(readers, func(r reader) bool { return !r.Settings.HasExited }) {
			return true
		}
	}
	return k.localTraefik.readsDocker
}
