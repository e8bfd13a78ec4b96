package catalog

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/ipam"
)

// localReport returns this node's report for a network. The containers of an engine that does not answer stay as in
// the previous report. Without a previous report the result is then nil, because a partial report would delete routes. It is pure.
func localReport(self ipam.NodeID, network string, now *inventory.Snapshot, previous *report) *report {
	if isPartial := now.DockerErr != nil || now.ContainerdErr != nil; isPartial && previous == nil {
		return nil
	}
	inNetwork := map[events.Key]bool{}
	for _, c := range now.Containers {
		inNetwork[c.Key] = slices.Contains(c.Networks, network) && !c.Stray
	}
	var entries []entry
	for _, c := range now.Containers {
		switch owner := (events.Key{Namespace: c.Namespace, ID: c.NetworkOf}); {
		case c.Stray:
		case inNetwork[owner]:
			e := newEntry(self, c, netip.Addr{})
			e.NetworkOf = containerID(self, owner)
			entries = append(entries, e)
		case inNetwork[c.Key]:
			e := newEntry(self, c, c.Addresses[network])
			if e.HasProcess() && !e.Address.IsValid() { // Docker, too, calls a container running only once it has its network.
				e.State = dockerapi.Created
			}
			entries = append(entries, e)
		}
	}
	if previous != nil {
		entries = append(entries, previous.unanswered(self, now)...)
	}
	return newReport(entries)
}

// unanswered returns the entries to keep because their engine has not answered. It drops an entry whose address is now
// leased to another container.
func (r *report) unanswered(self ipam.NodeID, now *inventory.Snapshot) (entries []entry) {
	for _, e := range r.Containers {
		isUnanswered := now.ContainerdErr != nil
		if e.Docker {
			isUnanswered = now.DockerErr != nil || now.DockerMayStart
		}
		lease, isLeased := now.Leases[e.Address]
		isReused := isLeased && containerID(self, lease.Owner) != e.ID
		if isUnanswered && !isReused {
			e.Stale = e.Address.IsValid() && !lease.Attached
			entries = append(entries, e)
		}
	}
	return entries
}

func newEntry(self ipam.NodeID, c inventory.Container, address netip.Addr) entry {
	e := entry{Docker: c.Namespace == dockerstate.Namespace, Container: dockerapi.Container{
		ID: containerID(self, c.Key), Name: c.Name, Image: c.Image, State: dockerState(c.State, address.IsValid()),
		Health: string(c.Health), ExitCode: c.ExitCode, Created: c.Created.UTC(), Since: c.Since.UTC(),
	}}
	if e.HasProcess() {
		e.Address = address
	}
	if c.Service != "" {
		e.Service = c.Project + "/" + c.Service
	}
	e.Labels = publicLabels(c.Labels)
	for _, text := range c.ExposedPorts {
		port := dockerapi.Port{Protocol: "tcp"}
		_, _ = fmt.Sscanf(text, "%d/%s", &port.Number, &port.Protocol) // The protocol is optional.
		if !invalidPort(port) {
			e.Ports = append(e.Ports, port)
		}
	}
	e.Ports = slices.Compact(e.Ports) // The image may expose 80/tcp, and compose 80.
	return e
}

// containerID returns the IDs of Docker and nerdctl unchanged. It hashes an ID of ctr with the node and the namespace,
// because that ID is a name that is unique only there.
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
		if attached { // The inventory also calls a container restarting for some seconds after its latest start.
			return dockerapi.Running
		}
		return dockerapi.Restarting
	}
	return dockerapi.Exited
}

// engineLabelPrefixes begin the labels in which engines record a container's mounts, commands and paths.
var engineLabelPrefixes = []string{"nerdctl/", "containerd.io/", "io.containerd.", "io.cri-containerd."}

// publicLabels returns the labels that may leave the node; nil if there are none.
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
