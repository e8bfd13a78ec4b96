package integration

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"stellar.io/stellar/api"
)

// lanDevice is the private IP address of a simulated device on the same LAN as the Docker host.
const lanDevice = "192.168.77.2"

// checkClosedToLAN checks that a LAN device cannot reach containers in Stellar's networks, even with a route to them.
//
// Earlier releases left networks open to the LAN, so the test also opens the network of e. `stellar check` must then
// suggest a command that closes the network.
func (h *homelabTrip) checkClosedToLAN(e api.Endpoint) {
	h.outside.Run(h.t, "ip", "address", "add", lanDevice+"/32", "dev", "lo")
	var addresses []string
	for name := range strings.FieldsSeq(h.docker("ps", "--format", "{{.Names}}")) {
		for _, e := range h.endpointsOf(name) {
			addresses = append(addresses, e.Address.String())
			if e.DockerAddress.IsValid() {
				addresses = append(addresses, e.DockerAddress.String())
			}
		}
	}
	if reached := h.lanReaches(addresses...); reached != "" {
		h.t.Errorf("a LAN device reaches:\n%s", reached)
	}

	h.cli("network", "set", e.Network, "--allow-from", "private")
	h.eventually("the LAN device reaches an open network", func() error {
		if h.lanReaches(e.Address.String()) == "" {
			return errors.New("no answer")
		}
		return nil
	})
	report := h.output(h.command("/", binary, "check"))
	notes := regexp.MustCompile(`(?m)^note: .*LAN.*: stellar (.*)$`).FindAllStringSubmatch(report.stderr, -1)
	if report.code != 0 || len(notes) != 1 {
		h.t.Fatalf("want no finding and one note about the LAN: %v", report)
	}
	h.cli(strings.Fields(notes[0][1])...)
	if reached := h.lanReaches(e.Address.String()); reached != "" {
		h.t.Errorf("after the note's command, a LAN device reaches %s", reached)
	}
}

// lanReaches connects from the LAN device to port 80 of each address. It returns the addresses that answer, one per
// line.
func (h *homelabTrip) lanReaches(addresses ...string) string {
	script := fmt.Sprintf(`for address; do
		ip route replace $address via 192.0.2.1 dev %s onlink src %s || exit
		timeout 1 busybox wget -qO /dev/null http://$address/ 2>/dev/null && echo $address &
	done; wait`, h.node.port, lanDevice)
	return strings.TrimSpace(h.outside.Run(h.t, "sh", append([]string{"-c", script, "sh"}, addresses...)...))
}
