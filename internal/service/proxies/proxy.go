// Package proxies finds the reverse proxies that run on this machine and route by labels, and says what they serve.
//
// It identifies a proxy by its process, because an image can have any name. It reads the proxy's settings where the proxy
// does: in its command line, its environment and Traefik's files. These can hold secrets, so no message quotes them.
// Every source of routes that the package does not follow is a Gap.
//
// The package runs in the agent. Start reading at proxy.go.
package proxies

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/service/traefik"
)

// The values of Proxy.Program.
const (
	Traefik = "Traefik"
	Caddy   = "caddy-docker-proxy"
)

// Proxy is a running reverse proxy.
type Proxy struct {
	Program string
	PID     int
	NetNS   uint64 // the inode of its network namespace
	// ListeningPorts returns the sorted ports at which the process listens, except on loopback. The protocol is "tcp" or "udp".
	ListeningPorts func(protocol string) ([]int, error)
	// ReadsLabels is false for a Traefik without the Docker provider.
	ReadsLabels bool
	// Sockets has the Unix socket of each Docker API from which the proxy reads labels. An item is nil for TCP or SSH.
	Sockets []fs.FileInfo
	// Traefik is the configuration of a Traefik. If its static configuration is unknown, Routes assumes the settings that
	// publish the most.
	Traefik traefik.Installation

	caddy caddyLabels
	gaps  []Gap // the gaps that do not depend on labels
}

// Gap is a reason why a proxy may serve routes that Proxy.Routes omits.
type Gap struct {
	Reason string // a clause in which "it" is the proxy
	Fix    string
	// IsOutdated is true if the proxy may still use an earlier version of its files.
	IsOutdated bool
}

// unfollowed returns the gap for the named settings, if there are any.
func unfollowed(settings []string, fix string) []Gap {
	if len(settings) == 0 {
		return nil
	}
	return []Gap{{Reason: fmt.Sprintf("it may get routes through settings that Stellar does not follow: %.300s", strings.Join(settings, ", ")), Fix: fix}}
}

// Routes returns what the proxy serves at the ports from first to last. The protocol is "tcp" or "udp". The second result
// is false if the proxy listens at none of these ports.
func (p Proxy) Routes(protocol string, first, last int, containers []traefik.Labelled) (routes []api.ProxyRoute, listens bool) {
	if p.Program == Traefik {
		return p.Traefik.Routes(protocol, first, last, containers)
	}
	return caddyRoutes(first, last, p.caddy.selectFrom(containers))
}

// Gaps returns the reasons why Routes may be incomplete, given the containers whose labels the proxy reads.
func (p Proxy) Gaps(containers []traefik.Labelled) []Gap {
	gaps := slices.Clone(p.gaps)
	if p.Program == Caddy {
		return append(gaps, caddyLabelGaps(p.caddy.selectFrom(containers))...)
	}
	if p.Traefik.Static.GuessesHostNames(containers) {
		gaps = append(gaps, Gap{Reason: "Stellar cannot evaluate its defaultRule", Fix: fixAskTraefik})
	}
	return gaps
}

// PortGaps returns a gap if the proxy listens at one of the ports from first to last, although its settings, as Stellar
// reads them, have no such port. This catches a misread configuration, whatever the cause.
func (p Proxy) PortGaps(protocol string, first, last int, containers []traefik.Labelled) []Gap {
	ports, err := p.ListeningPorts(protocol)
	if err != nil {
		return []Gap{{Reason: fmt.Sprintf("Stellar cannot list its sockets (%v)", err), Fix: p.FixAskProxy()}}
	}
	for _, port := range ports {
		if port < first || port > last {
			continue
		}
		if _, isExpected := p.Routes(protocol, port, port, containers); !isExpected {
			reason := fmt.Sprintf("it listens at port %d/%s, which Stellar does not find in its settings", port, protocol)
			return []Gap{{Reason: reason, Fix: p.FixAskProxy()}}
		}
	}
	return nil
}

// FixAskProxy returns the advice for a gap that the user need not remove: where the proxy itself lists its routes.
func (p Proxy) FixAskProxy() string {
	if p.Program == Caddy {
		return fixAskCaddy
	}
	return fixAskTraefik
}

// Find returns the proxies among the processes in procDir, which is normally "/proc".
func Find(procDir string) (all []Proxy, err error) {
	processes, err := procfs.Processes(procDir)
	for _, proc := range processes {
		if p, isProxy := inspect(process{proc}); isProxy {
			all = append(all, p)
		}
	}
	return all, err
}

// Inspect returns the proxy that runs in the given process.
func Inspect(pid int) (p Proxy, isProxy bool) {
	proc, err := procfs.ProcessOf(pid)
	if err != nil {
		return p, false
	}
	return inspect(process{proc})
}

func inspect(proc process) (p Proxy, isProxy bool) {
	switch proc.Name() {
	case "traefik":
		flags, isServer := traefikFlags(proc.Arguments())
		if !isServer {
			return p, false
		}
		p = inspectTraefik(proc, flags)
	case "caddy":
		args := proc.Arguments()
		if !slices.Contains(args, "docker-proxy") {
			return p, false
		}
		p = inspectCaddy(proc)
	default:
		return p, false
	}
	p.PID, p.NetNS, p.ListeningPorts = proc.PID, netNSOf(proc.Dir), proc.listeningPorts
	return p, p.NetNS != 0
}

// IsSocketAt returns a function that reports whether an item of Proxy.Sockets is the socket at a path of the host.
func IsSocketAt(path string) func(fs.FileInfo) bool {
	file, err := os.Stat(path)
	return func(socket fs.FileInfo) bool { return err == nil && os.SameFile(file, socket) }
}

// NetNSOf returns the inode of a process's network namespace, or 0 if the process has exited.
func NetNSOf(pid int) uint64 { return netNSOf("/proc/" + strconv.Itoa(pid)) }

// HostNetNS returns the inode of the agent's own network namespace.
func HostNetNS() uint64 { return netNSOf("/proc/thread-self") }
