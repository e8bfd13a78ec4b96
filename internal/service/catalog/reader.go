package catalog

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/service/proxies"
	"stellar.io/stellar/internal/service/traefik"
)

// reader is a Traefik that has connected to a discovery socket. The socket's labels depend on the reader's settings.
//
// Traefik reads its static configuration only when it starts. So the Keeper reads those settings once for each process,
// and saves them: a later agent could find an edited file that the process has never read.
type reader struct {
	Process  processID      `json:"process"`
	Settings traefik.Reader `json:"settings"`
}

// processID identifies a process across restarts of the agent and reboots of the machine.
type processID struct {
	BootID string `json:"bootID"`
	PID    int    `json:"pid"`
	Start  uint64 `json:"start"` // in clock ticks since the boot
}

// arrival asks Keeper.Run to add a reader.
type arrival struct {
	network string
	reader  reader
	applied chan struct{} // closed once the socket's list follows the reader's settings
}

func (k *Keeper) identify(pid int) (id processID, isRunning bool) {
	stat, err := procfs.ReadLive(pid)
	return processID{BootID: k.cfg.BootID, PID: pid, Start: stat.Start}, err == nil
}

func (k *Keeper) hasExited(r reader) bool {
	id, isRunning := k.identify(r.Process.PID)
	return !isRunning || id != r.Process
}

// prepareFor blocks until the list of a network's socket follows the settings of the given client, if that client is
// Traefik. It returns false if ctx ends first.
//
// Behind a socket proxy, the process is not Traefik itself. Only newer versions of Traefik can then be recognized, by
// their user agent, and their settings stay unknown.
func (k *Keeper) prepareFor(ctx context.Context, network string, pid int, userAgent string) bool {
	id, _ := k.identify(pid) // The next round notices a process that has exited.
	if hasProcess(k.published.Load().networks[network].readers, id) {
		return true
	}
	proxy, _ := proxies.Inspect(pid)
	version, hasTraefiksUserAgent := traefik.ParseUserAgent(userAgent)
	if proxy.Program != proxies.Traefik && !hasTraefiksUserAgent {
		return true
	}
	settings := proxy.Traefik.Static.Reader()
	settings.MajorVersion = version
	a := arrival{network: network, reader: reader{Process: id, Settings: settings}, applied: make(chan struct{})}
	select {
	case k.arrivals <- a:
		return chans.Wait(ctx, a.applied)
	case <-ctx.Done():
		return false
	}
}

// rereadEmptySettings corrects the saved readers that have only Traefik's defaults. Earlier releases saved those defaults
// for a Traefik whose official image takes its settings from variables.
func (k *Keeper) rereadEmptySettings() {
	if len(k.state.Readers) == 0 {
		return
	}
	next := map[string][]reader{}
	for network, readers := range k.state.Readers {
		next[network] = slices.Clone(readers)
		for i, r := range readers {
			defaults := traefik.Static{}.Reader()
			defaults.MajorVersion = r.Settings.MajorVersion
			if !reflect.DeepEqual(r.Settings, defaults) || k.hasExited(r) {
				continue
			}
			proxy, _ := proxies.Inspect(r.Process.PID)
			next[network][i].Settings = proxy.Traefik.Static.Reader()
			next[network][i].Settings.MajorVersion = r.Settings.MajorVersion
		}
	}
	k.state.Readers = next
}

func hasProcess(readers []reader, id processID) bool {
	return slices.ContainsFunc(readers, func(r reader) bool { return r.Process == id })
}

// addReader records an arrival in the state. The next round applies it.
func (k *Keeper) addReader(a arrival) {
	if hasProcess(k.state.Readers[a.network], a.reader.Process) {
		return
	}
	next := map[string][]reader{}
	maps.Copy(next, k.state.Readers)
	next[a.network] = append(slices.Clone(next[a.network]), a.reader)
	k.state.Readers = next
}

// currentReaders returns the next value of state.Readers, which has the readers that still run.
//
// If all readers of a socket have exited, the newest reader remains. Otherwise a container that is removed together with
// Traefik would not reserve the route that Traefik's default rule gives it.
func (k *Keeper) currentReaders() (all map[string][]reader) {
	for network, readers := range k.state.Readers {
		if _, hasSocket := k.state.Networks[network]; !hasSocket || len(readers) == 0 {
			continue
		}
		current := slices.DeleteFunc(slices.Clone(readers), k.hasExited)
		if len(current) == 0 {
			newest := readers[len(readers)-1]
			newest.Settings.HasExited = true
			current = []reader{newest}
		}
		if all == nil {
			all = map[string][]reader{}
		}
		all[network] = current
	}
	return all
}

func settingsOf(readers []reader) (settings []traefik.Reader) {
	for _, r := range readers {
		settings = append(settings, r.Settings)
	}
	return settings
}

// runningReaders returns the readers that have not exited. A Traefik outside containers exits without an event, so
// runningReaders starts a round if it is the first to notice an exit.
func (k *Keeper) runningReaders(n networkOutcome) (running []reader) {
	for _, r := range n.readers {
		switch {
		case r.Settings.HasExited:
		case k.hasExited(r):
			k.Changed()
		default:
			running = append(running, r)
		}
	}
	return running
}

// inspectReaders reads the present configuration of each running reader, because files change without an event. For a
// process that is not Traefik, the configuration is unknown.
func (k *Keeper) inspectReaders(n networkOutcome) (readers []proxies.Proxy) {
	for _, r := range k.runningReaders(n) {
		proxy, _ := proxies.Inspect(r.Process.PID)
		readers = append(readers, proxy)
	}
	return readers
}

// dependencyFindings examines the files of each given Traefik, and compares them with the routers' dependencies.
func (n networkOutcome) dependencyFindings(readers []proxies.Proxy) (findings []cause.Finding) {
	for _, p := range readers {
		findings = append(findings, p.Traefik.Examine(n.dependents)...)
	}
	return findings
}

// expectedDependencyFindings is dependencyFindings for a user who is about to point a Traefik at the socket. While the
// socket has no reader, it examines each Traefik that still reads this node's dockerd.
func (k *Keeper) expectedDependencyFindings(n networkOutcome) []cause.Finding {
	if readers := k.inspectReaders(n); len(n.dependents) == 0 || len(readers) > 0 {
		return n.dependencyFindings(readers)
	}
	candidates, _ := proxies.Find("/proc") // Without the list of processes, the general notes below still hold.
	candidates = slices.DeleteFunc(candidates, func(p proxies.Proxy) bool {
		return p.Program != proxies.Traefik || !slices.ContainsFunc(p.Sockets, proxies.IsSocketAt(k.cfg.DockerSocket))
	})
	if len(candidates) == 0 {
		return traefik.DependencyNotes(n.dependents)
	}
	return n.dependencyFindings(candidates)
}
