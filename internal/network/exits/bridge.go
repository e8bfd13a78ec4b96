package exits

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/noderules"
)

// generatedName matches the name that Docker and nerdctl derive from a network's ID.
var generatedName = regexp.MustCompile(`^br-[0-9a-f]{12}$`)

// bridgeOwners maps the name of each identified bridge to its Docker network, or to "" if another program owns the bridge.
type bridgeOwners map[string]string

// updated returns the owners after an observation of the host's bridges. listed is dockerd's answer to a request that
// began after that observation, or nil if dockerd has not answered. Without an answer, Docker's bridges keep their
// owners, because Docker starts containers at boot before its API answers.
//
// A bridge whose name the user has chosen returns with that name after `docker compose down` and `up`. So the name keeps
// its owner while that Docker network is among the members, which are as for planFor.
func (last bridgeOwners) updated(bridges []exitroute.Bridge, listed, members map[string]string) bridgeOwners {
	next := bridgeOwners{}
	for name, network := range last {
		mayReturn := members[network] != "" && !generatedName.MatchString(name)
		if network != "" && (listed == nil || mayReturn) {
			next[name] = network
		}
	}
	maps.Copy(next, listed)
	for _, b := range bridges {
		if _, identified := next[b.Name]; identified {
			continue
		}
		network, known := last[b.Name]
		if wasForeign := known && network == ""; wasForeign || isForeign(b, listed != nil) {
			next[b.Name] = ""
		}
	}
	return next
}

// isForeign reports whether a bridge that dockerd has not listed belongs to another program. Docker lists a network
// only after it has created the bridge, but before it attaches a container. So an empty bridge proves nothing.
func isForeign(b exitroute.Bridge, dockerAnswered bool) bool {
	if !strings.HasPrefix(b.Name, noderules.DockerBridgePrefix) {
		return true
	}
	if len(b.Ports) == 0 {
		return false
	}
	return dockerAnswered || !slices.ContainsFunc(b.Ports, dockerstate.IsPortName)
}

// unseen returns the bridges that have containers, and no known owner.
func (last bridgeOwners) unseen(bridges []exitroute.Bridge) (names []string) {
	for _, b := range bridges {
		if _, identified := last[b.Name]; !identified && len(b.Ports) > 0 {
			names = append(names, b.Name)
		}
	}
	return names
}

// shared returns the value of exitroute.Spec.SharedBridges. A bridge stays shared for as long as its Docker network
// exists, because a stopped container has no port.
func (last bridgeOwners) shared(before []string, spec exitroute.Spec, h exitroute.Host) (names []string) {
	candidates := slices.Clone(before)
	guests := spec.GuestNamespaces(h)
	for _, p := range h.Ports {
		if _, isGuest := guests[p.Namespace]; isGuest {
			candidates = append(candidates, p.Bridge)
		}
	}
	for _, name := range spec.DirectBridges {
		if last[name] != "" && slices.Contains(candidates, name) && !hasForeignPorts(h, name) {
			names = append(names, name)
		}
	}
	return names
}

// hasForeignPorts reports whether a bridge of Docker also connects something else, such as a LAN or a virtual machine.
func hasForeignPorts(h exitroute.Host, bridge string) bool {
	isForeign := func(port string) bool { return !dockerstate.IsPortName(port) }
	return slices.ContainsFunc(h.Bridges, func(b exitroute.Bridge) bool { return b.Name == bridge && slices.ContainsFunc(b.Ports, isForeign) })
}

// occupancy reports for each bridge whether it has ports. dockerd is asked again whenever the result changes.
func occupancy(bridges []exitroute.Bridge) map[string]bool {
	hasPorts := map[string]bool{}
	for _, b := range bridges {
		hasPorts[b.Name] = len(b.Ports) > 0
	}
	return hasPorts
}
