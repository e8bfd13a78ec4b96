package integration

import (
	"fmt"
	"slices"
	"strings"
)

// These rows of docs/containers.md describe differences that only connected networks have.
const (
	dockerAddressRow = "a container's Docker address"
	ownFirewallRow   = "a container's own firewall"
)

// connectedSetup returns the setup of a seed with connected networks. Odd seeds connect the networks on both machines.
// Even seeds connect them on the server or at home, in turns, and the other machine has managed networks.
func connectedSetup(seed uint64) splitSetup {
	return splitSetup{name: fmt.Sprint("connected-", seed), seed: seed, connected: [2]bool{seed%4 != 2, seed%4 != 0}}
}

// startConnected starts a machine's services with plain Docker, and connects their networks while they run. It then
// runs `stellar compose up`, which records the placement. Neither command may restart or recreate a container.
func (s *splitSide) startConnected(machine int) {
	m := s.machines[machine]
	m.must("up -d --no-deps", s.servicesOn(machine)...)
	networks := strings.Fields(m.docker("network", "ls", "--filter", "label=com.docker.compose.project=p", "--format", "{{.Name}}"))
	m.stellarDocker(append([]string{"connect", "--join=" + fmt.Sprint(machine > 0)}, networks...)...)
	s.stellarUp(machine)
	if changes := m.changes(); len(changes) > 0 {
		s.t.Errorf("connecting the networks of %s has changed containers: %q", m.name, changes)
	}
}

// wantNetworkKinds checks that each machine has used the kind of network that the setup asks for.
func (s *splitSide) wantNetworkKinds() {
	for i, m := range s.machines {
		used := strings.Fields(strings.ReplaceAll(m.docker("ps", "--format", "{{.Networks}}"), ",", " "))
		slices.Sort(used)
		for _, network := range slices.Compact(used) {
			if got, want := m.isManaged(network), !s.connected[i]; got != want {
				s.t.Errorf("the network %s of %s is managed: %t, want %t", network, m.name, got, want)
			}
		}
	}
}

// isConnected reports whether the machine of a service has connected networks.
func (s *splitSide) isConnected(service string) bool { return s.connected[s.place[service]] }

// wantConnectedRow checks that the manual lists a difference of connected networks.
func (s *splitSide) wantConnectedRow(row string) {
	s.t.Helper()
	wantListed(s.t, "docs/containers.md", "Connected networks differ in these ways too:", row)
}

// dockerAddressWorks reports whether the Docker address of a service leads to that service from a machine.
func (s *splitSide) dockerAddressWorks(service string, from int) bool {
	s.t.Helper()
	if !s.isConnected(service) || s.place[service] == from {
		return true
	}
	s.wantConnectedRow(dockerAddressRow)
	return false
}

// answersAtDockerAddress runs a script in which a client calls the Docker address of a server. The script must print the
// line want exactly if that address works from the client's machine. Otherwise another container may answer, or none.
func (s *splitSide) answersAtDockerAddress(client, server, script, want string) {
	s.t.Helper()
	if s.dockerAddressWorks(server, s.place[client]) {
		s.answers(client, script, want)
	} else if s.sh(client, script) == want {
		s.t.Errorf("%s reaches the Docker address of %s, although the manual says that it cannot", client, server)
	}
}
