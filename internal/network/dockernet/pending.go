package dockernet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// pendingTimeout is short, because `stellar status` must answer while dockerd hangs.
const pendingTimeout = time.Second

// Pending returns an error if any of the given Stellar networks is missing from a running dockerd.
//
// It queries dockerd directly, because the result of the last maintenance round may be stale. Since that round, the
// node may have joined a cluster, dockerd may have started, or the user may have pruned networks.
func (k *Keeper) Pending(ctx context.Context, names []string) error {
	isLeftToUser := func(name string) bool { return k.Connects(name) && !k.connections.all()[name].Automatic }
	names = slices.DeleteFunc(slices.Clone(names), isLeftToUser)
	names = slices.DeleteFunc(names, k.confirmed.has)
	ignoresDocker := slices.Contains(k.cfg.IgnoredNamespaces, dockerstate.Namespace)
	if len(names) == 0 || ignoresDocker || !k.daemon.processExists() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pendingTimeout)
	defer cancel()
	var existing []network
	if err := k.daemon.Get(ctx, "/networks", "", &existing); err != nil {
		return fmt.Errorf("dockerd runs, but does not list its networks: %w", err)
	}
	for _, name := range names {
		if i := slices.IndexFunc(existing, func(n network) bool { return n.Name == name }); i >= 0 {
			k.confirmed.add(existing[i])
			continue
		}
		if problem := (*k.problems.Load())[name].message; problem != "" {
			return errors.New(problem)
		}
		k.Changed()
		return fmt.Errorf("the agent has not created Docker's network %s yet", name)
	}
	return nil
}

// confirmedNetworks caches which networks are known to exist in Docker. An entry is valid as long as the network's
// bridge exists.
//
// The cache avoids connecting to dockerd for every status call and metrics scrape. If dockerd is being stopped, such a
// connection would restart it through socket activation.
type confirmedNetworks struct {
	mu      sync.Mutex
	bridges map[string]net.Interface // by the network's name
}

func (c *confirmedNetworks) add(n network) {
	bridge, err := net.InterfaceByName(n.bridgeName())
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bridges == nil {
		c.bridges = map[string]net.Interface{}
	}
	c.bridges[n.Name] = *bridge
}

func (c *confirmedNetworks) has(name string) bool {
	c.mu.Lock()
	confirmed, known := c.bridges[name]
	c.mu.Unlock()
	if !known {
		return false
	}
	bridge, err := net.InterfaceByName(confirmed.Name)
	return err == nil && bridge.Index == confirmed.Index
}

// processExists reports whether dockerd runs. A dockerd that was killed leaves its pid file behind.
func (d daemon) processExists() bool {
	pid := strings.TrimSpace(d.DaemonPID())
	if pid == "" {
		return false
	}
	_, err := os.Stat("/proc/" + pid)
	return err == nil
}
