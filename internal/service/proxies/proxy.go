// Package proxies finds the reverse proxies that run on this machine and route by labels, and says what they serve.
//
// It identifies a proxy by its process, because an image can have any name. It reads the proxy's settings where the proxy
// does: in its command line, its environment and its static configuration file. These can hold secrets, so no error
// quotes them. It does not read the files in which a proxy defines further routes.
//
// The package runs in the agent. Start reading at proxy.go.
package proxies

import (
	"io/fs"
	"os"
	"slices"
	"strconv"

	"stellar.io/stellar/api"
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
	NetNS   uint64 // the inode of its network namespace
	// ReadsLabels is false for a Traefik without the Docker provider.
	ReadsLabels bool
	// Sockets has the Unix socket of each Docker API from which the proxy reads labels. An item is nil for TCP or SSH.
	Sockets []fs.FileInfo
	// Err says why the proxy's settings are unknown. Routes then assumes the settings that publish the most.
	Err error

	static traefik.Static
}

// Routes returns what the proxy serves at the ports from first to last. The protocol is "tcp" or "udp". The second result
// is false if the proxy listens at none of these ports.
func (p Proxy) Routes(protocol string, first, last int, containers []traefik.Labelled) (routes []api.ProxyRoute, listens bool) {
	if p.Program == Caddy {
		return caddyRoutes(first, last, containers)
	}
	return p.static.Routes(protocol, first, last, containers)
}

// Find returns the proxies among the processes in procDir, which is normally "/proc".
func Find(procDir string) (all []Proxy, err error) {
	entries, err := os.ReadDir(procDir)
	for _, e := range entries {
		if _, notPID := strconv.Atoi(e.Name()); notPID != nil {
			continue
		}
		if p, isProxy := inspect(process(procDir + "/" + e.Name())); isProxy {
			all = append(all, p)
		}
	}
	return all, err
}

func inspect(proc process) (p Proxy, isProxy bool) {
	switch proc.name() {
	case "traefik":
		args := proc.arguments()
		if len(args) > 0 && args[0] == "healthcheck" {
			return p, false
		}
		p = Proxy{Program: Traefik}
		p.static, p.Err = readStatic(proc, args)
		p.Sockets = []fs.FileInfo{proc.socket(p.static.Endpoint())}
		if p.Err != nil {
			p.static = nil
		}
		p.ReadsLabels = p.static.ReadsLabels()
	case "caddy":
		args := proc.arguments()
		if !slices.Contains(args, "docker-proxy") {
			return p, false
		}
		p = Proxy{Program: Caddy, ReadsLabels: true}
		for _, endpoint := range caddyEndpoints(proc) {
			p.Sockets = append(p.Sockets, proc.socket(endpoint))
		}
	default:
		return p, false
	}
	p.NetNS = proc.netNS()
	return p, p.NetNS != 0
}

// NetNSOf returns the inode of a process's network namespace, or 0 if the process has exited.
func NetNSOf(pid int) uint64 { return process("/proc/" + strconv.Itoa(pid)).netNS() }

// HostNetNS returns the inode of the agent's own network namespace.
func HostNetNS() uint64 { return process("/proc/thread-self").netNS() }
