package catalog

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/ipam"
)

// localReport lists this node's containers in a network. It has no side effects.
//
// If Docker or containerd did not answer, the gap is filled from the previous report. If the gap cannot be filled, the
// result is nil: a partial list would make reverse proxies delete routes.
func localReport(self ipam.NodeID, network string, now *directory.Snapshot, previous *report) *report {
	isPartial := now.DockerErr != nil || now.ContainerdErr != nil
	if isPartial && previous == nil {
		return nil
	}
	inNetwork := map[events.Key]bool{}
	for _, c := range now.Containers {
		inNetwork[c.Key] = slices.Contains(c.Networks, network) && !c.Stray
	}
	var entries []entry
	for _, c := range now.Containers {
		switch owner := c.MainKey(); {
		case c.Stray:
		case inNetwork[owner]:
			e := newEntry(self, c, netip.Addr{})
			e.NetworkOf = containerID(self, owner)
			entries = append(entries, e)
		case inNetwork[c.Key]:
			e := newEntry(self, c, c.Addresses[network])
			e.DockerNetwork = c.DockerNetworks[network]
			// Like Docker, report a container as running only after its network is set up.
			if e.HasProcess() && !e.Address.IsValid() {
				e.State = dockerapi.Created
			}
			if e.Address.IsValid() {
				e.DockerAddress = c.DockerAddresses[network]
			}
			entries = append(entries, e)
		}
	}
	if previous != nil {
		entries = append(entries, previous.unanswered(self, now)...)
	}
	return newReport(entries)
}

// unanswered returns the last known containers of each engine (Docker or containerd) that is not answering. It takes
// them from r, the previous report. A container is left out if its address has been reassigned.
func (r *report) unanswered(self ipam.NodeID, now *directory.Snapshot) (entries []entry) {
	for _, e := range r.Containers {
		isUnanswered := now.ContainerdErr != nil
		if e.Docker {
			isUnanswered = now.DockerErr != nil || now.DockerMayStart
		}
		lease, isLeased := now.Leases[e.Address]
		isReused := isLeased && containerID(self, events.Key{Namespace: lease.Owner.Namespace, ID: lease.Owner.ID}) != e.ID
		if isUnanswered && !isReused {
			e.Stale = e.Address.IsValid() && !lease.Attached
			if e.Stale {
				e.DockerAddress = netip.Prefix{} // Docker may give the address to another container.
			}
			entries = append(entries, e)
		}
	}
	return entries
}

func newEntry(self ipam.NodeID, c directory.Container, address netip.Addr) entry {
	e := entry{Docker: c.IsDocker(), Container: dockerapi.Container{
		ID: containerID(self, c.Key), Name: c.Name, Image: c.Image, ImageID: c.ImageID, State: dockerState(c.State, address.IsValid()),
		Health: string(c.Health), ExitCode: c.ExitCode, Created: c.Created.UTC(), Since: c.Since.UTC(),
	}}
	if e.HasProcess() {
		e.Address = address
	}
	if c.Service != "" {
		e.Service = c.Project + "/" + c.Service
	}
	for _, alias := range slices.Compact(slices.Sorted(slices.Values(c.Aliases))) {
		if alias != "" && alias != c.Name && alias != c.Service {
			e.Aliases = append(e.Aliases, alias)
		}
	}
	e.Labels = publicLabels(c.Labels)
	for _, text := range c.ExposedPorts {
		port := dockerapi.Port{Protocol: "tcp"}
		// Ignore Sscanf's error: a bare "80" keeps the default protocol, and invalidPort rejects malformed text.
		_, _ = fmt.Sscanf(text, "%d/%s", &port.Number, &port.Protocol)
		if !invalidPort(port) {
			e.Ports = append(e.Ports, port)
		}
	}
	e.Ports = slices.Compact(e.Ports) // The same port may appear as "80/tcp" and as "80".
	return e
}

// containerID returns a container's ID in Docker's format. Docker and nerdctl IDs are returned unchanged. A ctr ID is a
// name that is unique only within one namespace on one node, so it is hashed together with the node and the namespace.
func containerID(self ipam.NodeID, key events.Key) string {
	if dockerID.MatchString(key.ID) {
		return key.ID
	}
	return derivedID(string(self), key.Namespace, key.ID)
}

func dockerState(state api.ServiceState, attached bool) string {
	switch state {
	case api.ServiceRunning, api.ServiceUnknown:
		return dockerapi.Running
	case api.ServicePaused:
		return dockerapi.Paused
	case api.ServiceCreated:
		return dockerapi.Created
	case api.ServiceRestarting:
		// The directory still reports "restarting" for some seconds after the container is running again.
		if attached {
			return dockerapi.Running
		}
		return dockerapi.Restarting
	}
	return dockerapi.Exited
}

// engineLabelPrefixes are the key prefixes of the labels in which container engines record mounts, commands and paths.
var engineLabelPrefixes = []string{"nerdctl/", "containerd.io/", "io.containerd.", "io.cri-containerd."}

// publicLabels returns the labels that may be sent to other nodes, or nil if there are none.
func publicLabels(all map[string]string) map[string]string {
	public := make(map[string]string, len(all))
	for key, value := range all {
		if !slices.ContainsFunc(engineLabelPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			public[key] = value
		}
	}
	if len(public) == 0 {
		return nil
	}
	return public
}
