package portadmin

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

// hintExternal is shown when a user tries to forward a port to a target outside the cluster's networks.
const hintExternal = "a LAN device, a program of a host or a container in host mode needs a name first: " +
	"on its node, type `stellar service add NAME ADDRESS --network NETWORK --port PORTS`, with `host` as the ADDRESS of that machine"

const hintConnect = "if it runs in a Docker network that you or compose have created, type `stellar docker connect NETWORK` on its machine"

// refuseUnknownTarget returns the error for a target name that matches no running container. If the name belongs to a
// node or a DNS record, the error says so.
func refuseUnknownTarget(s *ipam.State, hosts []zone.Host, name string) error {
	if _, isNode := s.NodeByName(name); isNode {
		return api.Errorf(api.CodeNotFound, "%s is a node, and no running container has that name", name).WithHint(hintExternal)
	}
	if s.Setting(ipam.SettingName+name) != "" {
		return api.Errorf(api.CodeNotFound, "%s is a record of `stellar dns set`, and no running container has that name", name).WithHint(hintExternal)
	}
	hint := hintConnect
	if looksLikeHost := name == "localhost" || strings.Contains(name, "."); looksLikeHost {
		hint = hintExternal
	}
	return api.Errorf(api.CodeNotFound, "no running container is called %s in a network of the cluster", name).
		WithHint(input.Suggest(name, targetNames(hosts), hint))
}

// targetNames returns all names by which a port can refer to the containers.
func targetNames(hosts []zone.Host) (names []string) {
	for _, h := range hosts {
		for _, name := range slices.Concat([]string{h.Name}, h.Secondary, h.Services, h.Aliases) {
			names = append(names, name, name+"."+h.Network)
		}
	}
	return names
}

// refuseUnknownNode returns the error for a node name that does not exist in the cluster. The hint suggests a similar
// name if there is one.
func refuseUnknownNode(s *ipam.State, name string) error {
	var names []string
	for n := range s.Nodes() {
		if !n.Removed {
			names = append(names, n.Name)
		}
	}
	return api.Errorf(api.CodeNotFound, "no node %s", input.Quote(name)).WithHint(input.Suggest(name, names, "`stellar node ls` lists the nodes"))
}

// externalName returns the name of the external service that a lease's owner, written as NAMESPACE/ID, stands for.
func externalName(owner string) (name string, isExternal bool) {
	return strings.CutPrefix(owner, external.Namespace+"/")
}

// refuseClient returns an error if a target is the name or the address of a laptop or a phone, or a DNS record with such an
// address. `stellar service add` refuses those addresses too.
func refuseClient(s *ipam.State, target string) error {
	recorded := zone.RecordsNamed(s, target)
	for client, lease := range s.Clients() {
		isRecorded := slices.ContainsFunc(recorded, func(r zone.Record) bool { return r.Value() == lease.Addr.String() })
		if client.Name == target || lease.Addr.String() == target || isRecorded {
			return api.Errorf(api.CodeInvalid, "%s is a laptop or a phone, and a port leads only to a container or an external service", target).
				WithHint(fmt.Sprintf("run a proxy for %s in a container of network %s, and forward the port to that container", lease.Addr, lease.Subnet.Network))
		}
	}
	return nil
}

// refuseClusterAddress returns an error if a target is an address in the cluster's networks, which no external service may have.
func refuseClusterAddress(s *ipam.State, target string) error {
	address, _ := netip.ParseAddr(target) // A name yields the zero address.
	if _, isInside := s.NetworkOf(address); !address.IsValid() || !isInside {
		return nil
	}
	if err := refuseClient(s, target); err != nil {
		return err
	}
	return api.Errorf(api.CodeInvalid, "the target %s is an address: type the name of a container or a service", target).
		WithHint("`stellar dns ls` lists the names with their addresses")
}
