// Package external keeps a node's external services. An external service is a device on the node's LAN, or a program of
// its host, that is a member of a network.
//
// Each service is an empty network namespace with an ordinary endpoint. The namespace translates the service's ports to
// the target, so the rest of Stellar treats the service as a container. The record of the services is a local file, and
// only their leases are replicated.
//
// The package runs in the agent. service.go has the record, and keeper.go makes the kernel match it.
package external

import (
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/ident"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Namespace is the Namespace in the lease owners of external services, and so in their endpoints. The owner's ID is the
// service's name. No CNI network may have this name.
const Namespace = project.ExternalNamespace

// IsOwner reports whether a lease of any node belongs to an external service.
func IsOwner(o ipam.Owner) bool { return project.IsExternal(o) }

// Service holds the settings of an external service. Its name is unique on its node.
type Service struct {
	Name    string     `json:"name"`
	Network string     `json:"network"`
	Device  netip.Addr `json:"device,omitzero"` // zero for a program of the host
	Ports   Ports      `json:"ports"`
}

// OnHost reports whether the service is a program of the host.
func (s Service) OnHost() bool { return !s.Device.IsValid() }

// Target returns the device's address, or "host".
func (s Service) Target() string {
	if s.OnHost() {
		return api.ExternalHost
	}
	return s.Device.String()
}

// AddCommand returns the command that adds the service with these settings.
func (s Service) AddCommand() string {
	return "stellar service add " + s.Name + " " + s.Target() + " --network " + s.Network + " --port " + s.Ports.String()
}

// RemoveCommand returns the command that removes the named services of one node.
func RemoveCommand(names ...string) string {
	var commands []string
	for _, name := range slices.Sorted(slices.Values(names)) {
		commands = append(commands, "stellar service rm "+shellescape.Quote(name)) // A name may come from another node.
	}
	return strings.Join(commands, " && ")
}

// Parse checks the syntax of a request. The error has the code api.CodeInvalid.
func Parse(spec api.ExternalServiceSpec) (s Service, err error) {
	s.Network = spec.Network
	if s.Name, err = parseName(spec.Name); err != nil {
		return Service{}, err
	}
	if s.Device, err = parseTarget(spec.Target); err != nil {
		return Service{}, err
	}
	if s.Ports, err = ParsePorts(spec.Ports); err != nil {
		return Service{}, err
	}
	if s.Network == "" {
		return Service{}, api.Errorf(api.CodeInvalid, "an external service needs a network").WithHint("add --network NETWORK; `stellar network ls` lists the networks")
	}
	return s, nil
}

// parseName accepts one DNS label. A name with a dot could hide a public domain from the network's containers.
func parseName(text string) (string, error) {
	name := strings.ToLower(text)
	if _, err := netip.ParseAddr(name); err == nil {
		return "", api.Errorf(api.CodeInvalid, "the name %s is an address", name).WithHint("type the name first: `stellar service add NAME ADDRESS`")
	}
	if strings.Contains(name, ".") || !ident.Hostname(name) {
		return "", api.Errorf(api.CodeInvalid, "invalid service name: use up to 63 letters, digits and inner hyphens, not %s", input.Quote(text))
	}
	// Resolvers answer "localhost" themselves, and read a number as an address.
	if name == "localhost" || strings.Trim(name, "0123456789") == "" {
		return "", api.Errorf(api.CodeInvalid, "invalid service name: programs do not look it up in DNS: %s", input.Quote(text))
	}
	return name, nil
}

// parseTarget returns the zero address for "host".
func parseTarget(text string) (netip.Addr, error) {
	if text == api.ExternalHost {
		return netip.Addr{}, nil
	}
	if withPort, err := netip.ParseAddrPort(text); err == nil && withPort.Addr().Is4() {
		return netip.Addr{}, api.Errorf(api.CodeInvalid, "the address %s has a port", withPort).WithHint("type the address alone, and the port after --port")
	}
	device, err := netip.ParseAddr(text)
	if err != nil || !device.Is4() {
		return netip.Addr{}, api.Errorf(api.CodeInvalid, "invalid address: type one IPv4 address, or host for a program of this machine, not %s", input.Quote(text))
	}
	switch {
	case device.IsLoopback():
		return netip.Addr{}, api.Errorf(api.CodeInvalid, "%s is a loopback address", device).
			WithHint("for a program of this machine, let it listen at 0.0.0.0, and type host in place of the address")
	case device.IsLinkLocalUnicast():
		return netip.Addr{}, api.Errorf(api.CodeInvalid, "%s is a link-local address", device).WithHint("give the device an address of your LAN")
	case !device.IsGlobalUnicast() || isReserved(device):
		return netip.Addr{}, api.Errorf(api.CodeInvalid, "%s is not the address of a single device", device)
	}
	return device, nil
}

// isReserved reports whether an address is in 0.0.0.0/8 or 240.0.0.0/4.
func isReserved(a netip.Addr) bool {
	first := a.As4()[0]
	return first == 0 || first >= 240
}
