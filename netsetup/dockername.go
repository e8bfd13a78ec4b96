package netsetup

import (
	"slices"
	"strings"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
)

// This file recognises Docker's interfaces by their names, so that the rules do not depend on an answer from dockerd.

// bridgeID identifies a bridge of the host.
type bridgeID struct {
	name  string
	index int
}

func hasDockerName(bridge string) bool {
	return bridge == noderules.DockerDefaultBridge || strings.HasPrefix(bridge, noderules.DockerBridgePrefix)
}

// isDockerPort reports whether a link is a bridge port that Docker has created.
func isDockerPort(l nlx.Link) bool { return l.MasterIndex != 0 && dockerstate.IsPortName(l.Name) }

// findDockerBridges returns the bridges that have a name like Docker's, or a port that Docker has created. It also
// returns the bridges in known, because a bridge has no port while its containers are stopped.
func findDockerBridges(links []nlx.Link, known []string) (bridges []bridgeID) {
	hasDockerPort := map[int]bool{}
	for _, l := range links {
		if isDockerPort(l) {
			hasDockerPort[l.MasterIndex] = true
		}
	}
	for _, l := range links {
		isDockers := hasDockerName(l.Name) || hasDockerPort[l.Index] || slices.Contains(known, l.Name)
		if isBridge(l) && isDockers {
			bridges = append(bridges, bridgeID{l.Name, l.Index})
		}
	}
	return bridges
}

// findLookalikes returns the value of noderules.Node.Lookalikes.
func findLookalikes(links []nlx.Link) (names []string) {
	for _, l := range links {
		if strings.HasPrefix(l.Name, noderules.ManagedBridgePrefix) && !dockerstate.IsBridgeName(l.Name) {
			names = append(names, l.Name)
		}
	}
	return names
}

// customBridges returns the value of noderules.Docker.CustomBridges.
func (s *dockerState) customBridges() (names []string) {
	for _, b := range s.all {
		if !hasDockerName(b.name) {
			names = append(names, b.name)
		}
	}
	return names
}

func (s *dockerState) isDockerBridge(index int) bool {
	return slices.ContainsFunc(s.all, func(b bridgeID) bool { return b.index == index })
}
