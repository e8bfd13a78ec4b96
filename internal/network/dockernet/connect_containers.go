package dockernet

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// Container is a container that a connection affects, running or not.
type Container struct {
	// Project and Service are empty unless compose has created the container for a service. Networks lists the Stellar
	// networks to which the connection adds the container.
	workload.Container
	Name         string
	ServiceLabel string // the value of the label stellar.io/service
	Stopped      bool
	InCluster    bool // the container is in a Stellar network already
	// Names holds the names that Docker resolves to the container, in lower case, for each entry of Networks.
	Names map[string][]string
}

// AffectedContainers returns the containers of the candidates' networks, and all other containers of the same compose
// projects. It changes nothing.
func (k *Keeper) AffectedContainers(ctx context.Context, call api.DockerConnection, candidates []Candidate) (list []Container, err error) {
	h, err := k.observeFor(ctx, call.HostNetworkID)
	if err != nil {
		return nil, err
	}
	var projects []string
	for _, candidate := range candidates {
		projects = append(projects, candidate.Project)
		for _, c := range h.members(h.networks[candidate.Name]) {
			projects = append(projects, c.labels[composeProjectLabel])
		}
	}
	connections := k.Connections()
	for _, c := range h.containers {
		affected := h.affectedBy(candidates, c)
		inProject := affected.Project != "" && slices.Contains(projects, affected.Project)
		if !inProject && len(affected.Networks) == 0 {
			continue
		}
		details, err := k.daemon.readDetails(ctx, c.id)
		if statusOf(err) == http.StatusNotFound { // The container has just been removed.
			continue
		}
		if err != nil {
			return nil, k.errDaemon(err)
		}
		affected.InCluster, affected.WritableMounts = h.isInCluster(c, connections), details.writableMounts()
		for _, candidate := range candidates {
			if slices.Contains(affected.Networks, candidate.Network) {
				affected.Names[candidate.Network] = details.namesOf(c, h.endpointKey(c, h.networks[candidate.Name]))
			}
		}
		list = append(list, affected)
	}
	return list, nil
}

// affectedBy returns the fields of a Container that Docker's list of containers provides.
func (h host) affectedBy(candidates []Candidate, c container) Container {
	out := Container{Name: c.name, ServiceLabel: c.labels[labelspec.Service], Stopped: !c.running, Names: map[string][]string{}}
	out.ID = c.id
	// Check the one-off label, because a container can inherit the project and service labels from an image that compose built.
	if strings.EqualFold(c.labels["com.docker.compose.oneoff"], "false") && !dockerstate.IsOneOff(c.labels) {
		out.Project, out.Service = c.labels[composeProjectLabel], c.labels["com.docker.compose.service"]
	}
	for _, candidate := range candidates {
		isMember := h.endpointKey(c, h.networks[candidate.Name]) != ""
		if candidate.Changed && isMember && !h.declinesStellar(c) {
			out.Networks = append(out.Networks, candidate.Network)
		}
	}
	return out
}

// declinesStellar reports whether a label keeps the container out of all Stellar networks.
func (h host) declinesStellar(c container) bool {
	return labelspec.Declines(c.labels[labelspec.Network], h.stellarNetworks)
}

// isInCluster reports whether a label, a managed network or a connected network puts a container into a Stellar network.
func (h host) isInCluster(c container, connections map[string]string) bool {
	if c.labels[labelspec.Network] != "" {
		return !h.declinesStellar(c)
	}
	for name, n := range h.networks {
		spansMachines := n.isManaged() || connections[name] != ""
		if spansMachines && h.endpointKey(c, n) != "" {
			return true
		}
	}
	return false
}

// containerDetails is dockerd's description of a container.
type containerDetails dockerstate.Inspected

func (d daemon) readDetails(ctx context.Context, id string) (containerDetails, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	c, err := d.Inspect(ctx, id)
	return containerDetails(c), err
}

// writableMounts returns the sources of the volumes and bind mounts that keep data.
func (d containerDetails) writableMounts() (sources []string) {
	for _, m := range d.Mounts {
		mount := workload.Mount{Source: cmp.Or(m.Source, m.Name), Target: m.Destination, ReadOnly: !m.RW}
		isStored := m.Type == "volume" || m.Type == "bind"
		if isStored && workload.KeepsData(mount) {
			sources = append(sources, mount.Source)
		}
	}
	return sources
}

// namesOf returns the name, the host name and the aliases of container c in one network, sorted. It omits the short ID.
func (d containerDetails) namesOf(c container, endpointKey string) (names []string) {
	for _, name := range append([]string{c.name, d.Config.Hostname}, d.NetworkSettings.Networks[endpointKey].Aliases...) {
		const shortIDLength = 12
		isShortID := len(name) == shortIDLength && strings.HasPrefix(c.id, name)
		if name != "" && !isShortID {
			names = append(names, strings.ToLower(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
