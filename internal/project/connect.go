package project

import (
	"maps"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/ipam"
)

// Connection describes what `stellar docker connect` would do to one project.
type Connection struct {
	// Change updates this machine's record. It is zero if the command connects none of the project's own networks.
	Change api.PlacementChange
	// Strays lists the running containers that would lose their names. The caller must refuse the command if there is one.
	Strays []Stray
	// Replicas lists the services that run here and are assigned to other machines. Clients will reach both.
	Replicas []string
	// Elsewhere lists the services that are assigned only to other machines, and whose containers here are stopped.
	Elsewhere []string
	// Unclaimed lists the services that stay without a machine, because their containers are stopped and keep data.
	Unclaimed []string
	Homes     map[string][]string // the other machines to which each service is assigned
}

// Stray is a running container that would become a stray copy.
type Stray struct {
	Service string
	Homes   []string // the machines to which the service is assigned
	// Container is the name of a container on this machine. For another machine's container, Node is set instead.
	Container, Node string
}

// Connect predicts the effect of `stellar docker connect` on the project. p must come from ForCommand. The argument
// lists all local containers of the project, each with the Stellar networks to which the command adds it.
func (p Project) Connect(containers []Container) (c Connection) {
	before := p.stored
	attached := p.attached(containers)
	after := attached
	if p.command.OwnNetworks {
		replace := p.RecordPredatesSplit()
		if replace {
			p.Own.Services = nil
		}
		c.Change = p.FirstRecord(containers)
		c.Change.Replace = replace
		after = attached.withChange(c.Change)
	}
	for _, container := range containers {
		if after.takesNames(container, before) {
			c.Strays = append(c.Strays, Stray{Service: container.Service, Container: container.Name, Homes: after.homesOf(container.Container)})
		}
	}
	// Other machines see the attached containers before they see the record, and they remember a stray copy.
	c.Strays = slices.Concat(c.Strays, after.straysElsewhere(before), attached.straysElsewhere(before))
	c.describeServices(after, containers)
	return c
}

// attached returns the project as it is once the running containers have their interfaces.
func (p Project) attached(containers []Container) Project {
	own := p.Own
	own.Up = own.Up || p.command.OwnNetworks
	for _, c := range containers {
		if !c.Stopped && len(c.Networks) > 0 {
			own.Running = sortedSet(append(slices.Clone(own.Running), c.Service))
		}
	}
	if !own.Recorded {
		own.Services = own.Running
	}
	return Of(own, p.namesakes)
}

// withChange returns the project as it is once this machine has saved a change of its record.
func (p Project) withChange(change api.PlacementChange) Project {
	record := p.Own
	if !record.Recorded {
		record.Services = nil // The list is only inferred from the running containers.
	}
	own := Changed(record, change)
	own.Node, own.NodeID, own.Local = p.Own.Node, p.Own.NodeID, p.Own.Local
	own.Up, own.Running, own.Networks = p.Own.Up, p.Own.Running, p.Own.Networks
	return Of(own, p.namesakes)
}

// takesNames reports whether a local container would lose names that it has now. A container that is a stray copy
// already still has its names in each Docker network that is not connected yet.
func (p Project) takesNames(c Container, before api.Placement) bool {
	if c.Stopped || !isStray(p.Own, p.namesakes, c.Container) {
		return false
	}
	becomesStray := c.InCluster && !isStray(before, p.namesakes, c.Container)
	return len(c.Networks) > 0 || becomesStray
}

// homesOf returns the machines whose claims make a container a stray copy, under its service's name or a former name.
func (p Project) homesOf(c workload.Container) (nodes []string) {
	p = p.AcceptingJoin()
	for _, name := range append(p.formerNames(c), c.Service) {
		nodes = append(nodes, p.HomeOf(name)...)
	}
	return sortedSet(nodes)
}

// straysElsewhere returns the running services of other machines that become stray copies when this machine's placement
// changes from before to p.Own. That happens to a machine without a record, once it finds two other members.
func (p Project) straysElsewhere(before api.Placement) (strays []Stray) {
	machinesBefore, machinesAfter := append(slices.Clone(p.namesakes), before), append(slices.Clone(p.namesakes), p.Own)
	for _, other := range p.namesakes {
		for _, service := range other.Running {
			// The mounts of another machine's containers are unknown, so assume that each container keeps data.
			c := workload.Container{Service: service, WritableMounts: []string{"/"}}
			if isStray(other, machinesAfter, c) && !isStray(other, machinesBefore, c) {
				strays = append(strays, Stray{Service: service, Node: other.Node, Homes: Of(other, machinesAfter).homesOf(c)})
			}
		}
	}
	return strays
}

// isStray reports whether the agent of a machine would take a container for a stray copy.
func isStray(machine api.Placement, all []api.Placement, c workload.Container) bool {
	return Of(machine, all).AcceptingJoin().ContainerVerdict(c) == workload.Stray
}

// describeServices fills in Replicas, Elsewhere, Unclaimed and Homes. It skips containers that stay outside the cluster.
func (c *Connection) describeServices(after Project, containers []Container) {
	var services, running []string
	for _, container := range containers {
		if len(container.Networks) == 0 && !container.InCluster {
			continue
		}
		services = append(services, container.Service)
		if !container.Stopped {
			running = append(running, container.Service)
		}
	}
	c.Homes = map[string][]string{}
	for _, service := range sortedSet(services) {
		c.Homes[service] = after.HomeOf(service)
		switch {
		case slices.Contains(running, service) && len(c.Homes[service]) > 0:
			c.Replicas = append(c.Replicas, service)
		case after.OnlyElsewhere(service):
			c.Elsewhere = append(c.Elsewhere, service)
		case slices.Contains(c.Change.Volumes, service) && !after.Has(service):
			c.Unclaimed = append(c.Unclaimed, service)
		}
	}
}

// AfterJoining returns the split projects as they are once a node has joined the given projects.
func (s Splits) AfterJoining(node ipam.NodeID, projects ...string) Splits {
	after := Splits{}
	maps.Copy(after, s)
	for _, name := range projects {
		after[name] = slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(s[name]), node))))
	}
	return after
}

// JoinedBy returns the projects that the changes of a node's records mark as joined.
func JoinedBy(changes []api.PlacementChange) (projects []string) {
	for _, c := range changes {
		if c.Joined {
			projects = append(projects, c.Project)
		}
	}
	return projects
}
