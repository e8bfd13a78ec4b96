package networks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/raftstore/holder"
)

const (
	// dockerFile is beside Config.File, and has the networks of Docker that `stellar compose` has asked for.
	dockerFile = "docker-networks.json"
	// dockerRetry is the time between two attempts while a network of Docker is not as it should be.
	dockerRetry   = 5 * time.Second
	dockerTimeout = 30 * time.Second
)

// dockerKeeper keeps the networks of Docker that are this node's parts of networks. It creates them, also after
// `docker network prune`, and removes those that are no parts any more once no container is in them.
type dockerKeeper struct {
	m      *Manager
	daemon dockerDaemon
	wake   chan struct{}

	asked    atomic.Pointer[map[string]dockerRequest] // by Docker's name; never modified
	problems atomic.Pointer[map[string]string]        // of the last round, by Docker's name

	mu sync.Mutex // allows one change of Docker's networks, or of asked, at a time
}

// dockerRequest is the last request for a network, with the obstacle that was found.
type dockerRequest struct {
	api.DockerNetworkSpec
	// Refused: Docker could not create the network. Another attempt would restart its containers for nothing.
	Refused bool `json:"refused,omitempty"`
}

func newDockerKeeper(m *Manager) *dockerKeeper {
	k := &dockerKeeper{m: m, daemon: dockerDaemon{m.cfg.Docker}, wake: make(chan struct{}, 1)}
	asked := map[string]dockerRequest{}
	if err := atomicfile.ReadJSON(k.file(), &asked); err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.cfg.Logger.Warn("cannot read which networks of Docker this node keeps; the next `stellar compose up` tells it again", "err", err)
	}
	k.asked.Store(&asked)
	k.problems.Store(&map[string]string{})
	return k
}

func (k *dockerKeeper) file() string { return filepath.Join(filepath.Dir(k.m.cfg.File), dockerFile) }

// DockerChanged has Docker's networks compared with the plan. It never blocks.
func (m *Manager) DockerChanged() { chans.Notify(m.docker.wake) }

// store replaces the requests, on disk first. The caller holds the lock.
func (k *dockerKeeper) store(change func(map[string]dockerRequest)) error {
	asked := map[string]dockerRequest{}
	maps.Copy(asked, *k.asked.Load())
	if change(asked); len(asked)+len(*k.asked.Load()) == 0 || reflect.DeepEqual(asked, *k.asked.Load()) {
		return nil
	}
	if err := atomicfile.WriteJSON(k.file(), asked); err != nil {
		return err
	}
	k.asked.Store(&asked)
	return nil
}

// wanted returns, by Docker's name, the networks that are to be parts.
func (k *dockerKeeper) wanted(p *Plan) map[string]api.DockerNetworkSpec {
	specs := map[string]api.DockerNetworkSpec{}
	for name, r := range *k.asked.Load() {
		if r.Obstacle == "" && p.network(r.Network).dockerObstacle() == "" {
			specs[name] = r.DockerNetworkSpec
		}
	}
	for _, n := range p.Networks {
		if n.Docker && n.dockerObstacle() == "" {
			maps.DeleteFunc(specs, func(_ string, s api.DockerNetworkSpec) bool { return s.Network == n.Name })
			specs[n.Name] = api.DockerNetworkSpec{Name: n.Name, Network: n.Name}
		}
	}
	return specs
}

// halves reports whether Docker has, or is to get, half of this node's subnet of a network.
func (k *dockerKeeper) halves(n Network) bool {
	if k.daemon.API == nil || n.First() || n.dockerObstacle() != "" {
		return false
	}
	for _, r := range *k.asked.Load() {
		if r.Network == n.Name && r.Obstacle == "" {
			return true
		}
	}
	return n.Docker || slices.Contains(slices.Collect(maps.Values(k.m.cfg.DockerBridges())), n.Name)
}

// run works until ctx ends.
func (k *dockerKeeper) run(ctx context.Context) {
	for k.daemon.API != nil && ctx.Err() == nil {
		var retry <-chan time.Time
		if !k.round(ctx) {
			retry = chans.NextTick(dockerRetry)
		}
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-retry:
		}
	}
}

// round makes Docker's networks what they should be, and reports whether they are. It calls no dockerd that is stopped.
func (k *dockerKeeper) round(ctx context.Context) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, dockerTimeout)
	defer cancel()
	k.mu.Lock()
	defer k.mu.Unlock()
	plan, problems := k.m.plan.Load(), map[string]string{}
	defer k.problems.Store(&problems)
	err := k.store(func(asked map[string]dockerRequest) {
		maps.DeleteFunc(asked, func(_ string, r dockerRequest) bool { return !plan.network(r.Network).Subnet.Prefix.IsValid() })
	})
	wanted, bridges := k.wanted(plan), k.m.cfg.DockerBridges()
	if idle := len(wanted)+len(bridges) == 0; idle || k.daemon.DaemonPID() == "" {
		return idle && err == nil
	}
	have, listErr := k.daemon.networks(ctx)
	if listErr != nil {
		return false // dockerd is starting or stopping
	}
	for name, spec := range wanted {
		if err := k.keep(ctx, spec, plan.network(spec.Network), have); err != nil {
			problems[name] = fmt.Sprintf("Docker's network %s does not reach other machines: %v", name, err)
		}
	}
	for name, d := range have {
		if _, isWanted := wanted[name]; isWanted || !d.isOurs() || bridges[dockerstate.BridgeName(name)] != "" {
			continue
		}
		if removed, _ := k.daemon.removeUnused(ctx, name); !removed { // the next round tries again
			problems[name] = fmt.Sprintf("Docker's network %s is no part of network %s any more, and its containers reach no other machine: "+
				"type `stellar compose up -d` in their project, or remove them", name, d.Labels[dockerLabel])
		}
	}
	return len(problems) == 0 && err == nil
}

// keep creates one wanted network, in place of an outdated one of ours that no container uses.
func (k *dockerKeeper) keep(ctx context.Context, spec api.DockerNetworkSpec, n Network, have map[string]dockerNetwork) error {
	want := dockerNetworkFor(spec, n)
	if d, exists := have[spec.Name]; exists {
		if d.satisfies(want) {
			return nil
		}
		removed, err := false, error(nil)
		if d.isOurs() {
			removed, err = k.daemon.removeUnused(ctx, spec.Name)
		}
		if !removed {
			return cmp.Or(err, fmt.Errorf("it has other settings than network %s needs; type `stellar compose up -d` in a project that uses it, "+
				"or remove its containers and then `docker network rm %s`", n.Name, spec.Name))
		}
	}
	obstacle, err := k.obstacle(ctx, n, nil)
	if obstacle != "" || err != nil {
		return cmp.Or(err, errors.New(obstacle))
	}
	return k.daemon.create(ctx, want)
}

// obstacle says what, besides the plan, keeps Docker from getting half of n's subnet. The containers in moving will be restarted.
func (k *dockerKeeper) obstacle(ctx context.Context, n Network, moving []string) (string, error) {
	_, half := dockerstate.Halves(n.Subnet.Prefix)
	for deadline := time.Now().Add(releaseTimeout); ; { // a container may just have been stopped
		leases := k.m.All()
		i := slices.IndexFunc(leases, func(l holder.Lease) bool { return half.Contains(l.Addr) && !slices.Contains(moving, l.Owner.ID) })
		if i < 0 {
			return k.daemon.obstacle(ctx)
		}
		if time.Now().After(deadline) || !chans.Sleep(ctx, releasePoll) {
			return fmt.Sprintf("another container has %s, in the half of this machine's subnet that Docker needs", leases[i].Addr), nil
		}
	}
}

// await runs a round, and returns the problem of the network with this name; "" for none.
func (k *dockerKeeper) await(ctx context.Context, name string) string {
	if k.daemon.API != nil {
		k.round(ctx)
	}
	return (*k.problems.Load())[name]
}

// problemAt returns the problem of the network with the flag Docker that was last changed at an index. It returns "" if there is
// none, or if ctx ends first; the round then goes on.
func (k *dockerKeeper) problemAt(ctx context.Context, index uint64) string {
	networks := k.m.plan.Load().Networks
	i := slices.IndexFunc(networks, func(n Network) bool { return n.Docker && n.Access.Changed == index })
	if i < 0 {
		return ""
	}
	found := make(chan string, 1)
	go func() { found <- k.await(context.WithoutCancel(ctx), networks[i].Name) }()
	select {
	case problem := <-found:
		return problem
	case <-ctx.Done():
		return ""
	}
}

// checks returns the problems of the last round.
func (k *dockerKeeper) checks() []api.Check {
	problems := slices.Sorted(maps.Values(*k.problems.Load()))
	if len(problems) == 0 {
		return nil
	}
	return []api.Check{{Name: cause.DockerNetwork, State: api.Warn, Reason: strings.Join(problems[:min(len(problems), maxListed)], "; ")}}
}
