package portadmin

import (
	"slices"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
	"strings"
)

// hintRelay is shown when a user tries to forward a port to a target outside the cluster's networks. It suggests a
// container that proxies the connections, and points to a guide that is installed with Stellar's package.
const hintRelay = "a program of a host, a container in host mode or a LAN device needs a relay container: " +
	"see \"A host or a LAN device\" in /usr/share/doc/stellar/forwarded-ports.md"

const hintConnect = "if it runs on plain Docker, type `stellar docker connect NETWORK` on its machine"

// refuseUnknownTarget returns the error for a target name that matches no running container. If the name belongs to a
// node or a DNS record, the error says so.
func refuseUnknownTarget(s *ipam.State, hosts []zone.Host, name string) error {
	if _, isNode := s.NodeByName(name); isNode {
		return api.Errorf(api.CodeNotFound, "%s is a node, and no running container has that name", name).WithHint(hintRelay)
	}
	if s.Setting(ipam.SettingName+name) != "" {
		return api.Errorf(api.CodeNotFound, "%s is a record of `stellar dns set`, and no running container has that name", name).WithHint(hintRelay)
	}
	hint := hintConnect
	if looksLikeHost := name == "localhost" || strings.Contains(name, "."); looksLikeHost {
		hint = hintRelay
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
	return api.Errorf(api.CodeNotFound, "no node %.64q", name).WithHint(input.Suggest(name, names, "`stellar node ls` lists the nodes"))
}
