package integration

import (
	"fmt"
	"strings"

	"stellar.io/stellar/internal/testx"
)

// boundServer is a container whose HTTP server binds one of the container's addresses at each start, as SeaweedFS and
// many Java servers do. All other servers of a homelab bind all addresses.
type boundServer struct {
	name string
	// pick is the command that selects one line from the list of the container's addresses.
	pick          string
	publishedPort string
}

var (
	firstAddressServer = boundServer{name: "binds-first", pick: "head -n1", publishedPort: "8101"}
	lastAddressServer  = boundServer{name: "binds-last", pick: "tail -n1", publishedPort: "8102"}
)

// runArguments returns the arguments of `docker` that start the server. The server writes the address that it binds to
// the file /bound.
func (s boundServer) runArguments(network string) []string {
	script := fmt.Sprintf(`echo %s >/tmp/index.html
ip -o -4 address show scope global | %s | awk '{print $4}' | cut -d/ -f1 >/bound
exec httpd -f -h /tmp -p $(cat /bound):80`, s.name, s.pick)
	return []string{"run", "-d", "--name", s.name, "--stop-signal", "KILL", "--network", network, "-v", "/data",
		"-p", s.publishedPort + ":80", testx.BusyboxName, "sh", "-c", script}
}

// wantBoundServersRecorded checks that the recording of plain Docker has each bound server's answers to a neighbour and
// at its published port. The later comparisons would otherwise prove nothing about these servers.
func (h *homelabTrip) wantBoundServersRecorded() {
	h.t.Helper()
	for _, s := range h.boundServers {
		for _, path := range []string{"container by-hand reaches:" + s.name, "container " + s.name + " port:" + s.publishedPort} {
			if answer := h.behaviorBefore[path]; answer != s.name {
				h.t.Fatalf("with plain Docker, %s is %q", path, answer)
			}
		}
	}
}

// restartContainers restarts all running containers. Sidecars restart last, so that they join the new network
// namespaces of their main containers.
func (h *homelabTrip) restartContainers() {
	h.t.Helper()
	var mains, sidecars []string
	for _, c := range h.inspectAll("container", "--filter", "status=running") {
		if len(c.NetworkSettings.Networks) == 0 {
			sidecars = append(sidecars, c.Name)
		} else {
			mains = append(mains, c.Name)
		}
	}
	h.docker(append([]string{"restart"}, mains...)...)
	h.docker(append([]string{"restart"}, sidecars...)...)
}

// checkBoundAddresses returns an error unless the server of the first address has bound Docker's address, and the
// server of the last address has bound its lease.
func (h *homelabTrip) checkBoundAddresses() error {
	network := h.homelab.networks[labProxy].name
	dockerAddress := h.docker("inspect", "--format", `{{(index .NetworkSettings.Networks "`+network+`").IPAddress}}`, firstAddressServer.name)
	if bound := h.boundAddress(firstAddressServer); bound != dockerAddress {
		return fmt.Errorf("%s has bound %q, want Docker's address %s", firstAddressServer.name, bound, dockerAddress)
	}
	endpoints := h.endpointsOf(lastAddressServer.name)
	if len(endpoints) != 1 {
		return fmt.Errorf("%s has the endpoints %+v, want one", lastAddressServer.name, endpoints)
	}
	if bound, lease := h.boundAddress(lastAddressServer), endpoints[0].Address.String(); bound != lease {
		return fmt.Errorf("%s has bound %q, want its lease %s", lastAddressServer.name, bound, lease)
	}
	return nil
}

func (h *homelabTrip) boundAddress(s boundServer) string {
	return strings.TrimSpace(h.docker("exec", s.name, "cat", "/bound"))
}
