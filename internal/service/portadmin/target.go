package portadmin

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// hintRelay is shown when a user tries to forward a port to a target outside the cluster's networks. The hint suggests
// a container that proxies the connections. Stellar's distribution package installs the cited page.
const hintRelay = "a program of a host, a container in host mode or a LAN device needs a relay container: " +
	"see \"A host or a LAN device\" in /usr/share/doc/stellar/forwarded-ports.md"

// refuseUnknownTarget returns the error for a target name that matches no running container. If the name belongs to a
// node or a DNS record, the error says so.
func refuseUnknownTarget(s *ipam.State, name string) error {
	if _, isNode := s.NodeByName(name); isNode {
		return api.Errorf(api.CodeNotFound, "%s is a node, and no running container has that name", name).WithHint(hintRelay)
	}
	if s.Setting(ipam.SettingName+name) != "" {
		return api.Errorf(api.CodeNotFound, "%s is a record of `stellar dns set`, and no running container has that name", name).WithHint(hintRelay)
	}
	return api.Errorf(api.CodeNotFound, "no running container is called %s in a network of the cluster", name).
		WithHint("`stellar dns ls` lists the names; a container on plain Docker first needs `stellar docker connect NETWORK` on its machine, " +
			"where `stellar docker ls` shows its networks; " +
			"for a container that starts later, give --network; " + hintRelay)
}
