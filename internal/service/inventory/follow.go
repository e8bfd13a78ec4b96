package inventory

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/service"
)

const (
	// After a scan, Follow pauses for as long as the scan took, within these bounds. The pause coalesces events.
	minScanPause, maxScanPause = 20 * time.Millisecond, 250 * time.Millisecond
	// A stopping container can lose its IP addresses before Docker or containerd reports the exit.
	// exitDelay limits how long Follow waits for that report.
	exitDelay = 300 * time.Millisecond
	// rescanInterval is the time between periodic scans. They detect changes that cause no event, such as
	// `nerdctl pause`.
	rescanInterval = 30 * time.Second
	// engineRetry is the time between scans while Docker or containerd does not answer.
	engineRetry = 2 * time.Second
	// bootTime is the longest expected delay between the agent's start and dockerd's start during a boot.
	bootTime = 5 * time.Minute
)

// Snapshot holds this node's containers with all their labels. It is immutable.
type Snapshot struct {
	// Containers lists all containers of each engine that answered. If an engine failed, none of its containers are
	// listed, and DockerErr or ContainerdErr is set.
	Containers               []Container
	DockerErr, ContainerdErr error
	// Outsiders are Docker's containers that belong to none of Stellar's networks and projects.
	Outsiders []Container
	// Connections maps the name of each connected Docker network to its Stellar network.
	Connections map[string]string
	// DockerMayStart means that Docker has not been found yet, but the machine may still be booting.
	// The flag is always false once Follow has run for bootTime.
	DockerMayStart bool
	// Leases maps each IP address that this node has allocated to the container that holds the address. The map is
	// filled even if neither Docker nor containerd answers.
	Leases map[netip.Addr]Lease
}

// Lease identifies the container to which an IP address is allocated.
type Lease struct {
	Owner    events.Key
	Attached bool
}

// ContainersChanged makes Follow scan again. It does not block.
func (inv *Inventory) ContainersChanged() { chans.Notify(inv.changed) }

// Follow publishes snapshots of this node's containers until ctx ends. The first snapshot comes after the agent has
// loaded its containers. Every possible change then triggers another snapshot.
//
// Follow returns immediately if the node is still starting. Calls must not overlap.
func (inv *Inventory) Follow(ctx context.Context, publish func(*Snapshot)) {
	p, err := inv.parts()
	if err != nil || !chans.Wait(ctx, p.Agent.Settled()) {
		return
	}
	docker := followedDocker{&inv.docker, p.DockerEvents}
	started := time.Now()
	for previous := new(Snapshot); ; {
		begin := time.Now()
		now := inv.takeSnapshot(ctx, p, docker)
		pause := min(max(time.Since(begin), minScanPause), maxScanPause)
		for now.awaitsExit(previous) && time.Since(begin) < exitDelay && chans.Sleep(ctx, pause) {
			now = inv.takeSnapshot(ctx, p, docker)
		}
		if ctx.Err() != nil {
			return
		}
		now.DockerMayStart = now.DockerMayStart && time.Since(started) < bootTime
		publish(now)
		previous = now
		interval := rescanInterval
		if now.DockerErr != nil || now.ContainerdErr != nil {
			interval = engineRetry
		}
		chans.Sleep(ctx, pause)
		select {
		case <-ctx.Done():
			return
		case <-inv.changed:
		case <-chans.TickWithin(interval):
		}
	}
}

func (inv *Inventory) takeSnapshot(ctx context.Context, p *service.Parts, docker dockerSource) *Snapshot {
	s := inv.newScan(p, func(string) bool { return true })
	now := &Snapshot{Leases: map[netip.Addr]Lease{}, Connections: s.connections}
	for _, l := range p.Networks.All() {
		now.Leases[l.Addr] = Lease{events.Key{Namespace: l.Owner.Namespace, ID: l.Owner.ID}, l.Attached}
	}
	now.Containers, now.ContainerdErr = s.labelledContainerdContainers(ctx)
	if !docker.isInstalled() && !s.hasDockerNetworks() {
		now.DockerMayStart = true
		return now
	}
	ofDocker, err := s.dockerContainers(ctx, docker)
	now.DockerErr = err
	if err == nil {
		now.Containers = append(now.Containers, ofDocker...)
		now.Outsiders = s.outsiders
	}
	return now
}

// labelledContainerdContainers returns the result of containerdContainers with each container's full set of labels. If
// any containerd call fails, it returns only the error.
func (s *scan) labelledContainerdContainers(ctx context.Context) (labelled []Container, err error) {
	list, err := s.containerdContainers(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range list {
		switch c.Labels, err = s.Containerd.AllLabels(ctx, c.Key); {
		case err == nil:
			labelled = append(labelled, c)
		case !errors.Is(err, events.ErrNotFound):
			return nil, err
		}
	}
	return labelled, nil
}

// awaitsExit reports whether any container seems about to exit. Such a container is still listed as running, but has
// lost its IP addresses since the previous snapshot.
func (s *Snapshot) awaitsExit(previous *Snapshot) bool {
	wasAttached := map[events.Key]bool{}
	for _, c := range previous.Containers {
		wasAttached[c.Key] = len(c.Addresses) > 0
	}
	return slices.ContainsFunc(s.Containers, func(c Container) bool {
		return c.State == api.ServiceRunning && len(c.Addresses) == 0 && wasAttached[c.Key]
	})
}
