package bridgepin

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
)

// A reverse proxy still uses its old backend addresses after the agent restarts, so the new agent holds the previous
// agent's pins for a while.
const (
	// reconnectTimeout ends the hold for a client that sends no request. Traefik waits up to 90 seconds between attempts.
	reconnectTimeout = 2 * time.Minute
	// reloadTime is how long the hold lasts after a client's first request. Traefik delays a reload by up to 2 seconds.
	reloadTime = 5 * time.Second
)

// Clients pins addresses for the containers that have read them from a discovery socket. Such a container keeps the
// addresses while the agent is stopped, whereas other containers ask Docker's DNS server and need no pins.
//
// The methods are safe for concurrent use. The pins stay when the process ends.
type Clients struct {
	namespace int
	apply     func([]noderules.DiscoveryPin) error

	mu     sync.Mutex         // guards the fields below, and orders the calls of apply
	pins   []Pin              // from the latest Set
	byPort map[string]*client // nil until the previous agent's pins are read
}

type client struct {
	held      []Pin // the previous agent's pins
	heldUntil time.Time
}

// NewClients returns the Clients of the network namespace with this descriptor; -1 is the caller's namespace.
// It changes nothing. apply must replace all discovery pins in the node's ruleset.
func NewClients(namespace int, apply func([]noderules.DiscoveryPin) error) *Clients {
	return &Clients{namespace: namespace, apply: apply}
}

// Set replaces the pins of all clients, and forgets the clients that have stopped. If holding is
// true, an outdated pin of the previous agent is still in force, and the caller must call Set again soon.
func (c *Clients) Set(pins []Pin, now time.Time) (holding bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pins = pins
	if err := c.load(now); err != nil {
		return false, err
	}
	if len(c.byPort) == 0 {
		return c.write(now)
	}
	err = withPorts(c.namespace, func(_ *nlx.Conn, ports []nlx.Link) (err error) {
		maps.DeleteFunc(c.byPort, func(name string, _ *client) bool {
			return !slices.ContainsFunc(ports, func(l nlx.Link) bool { return l.Name == name })
		})
		holding, err = c.write(now)
		return err
	})
	return holding, err
}

// Add applies the pins to the container of a process, until that container stops.
func (c *Clients) Add(pid int, now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.load(now); err != nil {
		return err
	}
	return withPorts(c.namespace, func(conn *nlx.Conn, ports []nlx.Link) error {
		nsid, err := conn.GetNetNsIdByPid(pid)
		if err != nil {
			return fmt.Errorf("find the network namespace of process %d: %w", pid, err)
		}
		for _, port := range ports {
			switch known := c.byPort[port.Name]; {
			case port.NetNsID != nsid:
			case known == nil:
				c.byPort[port.Name] = &client{}
			case known.heldUntil.Sub(now) > reloadTime:
				known.heldUntil = now.Add(reloadTime)
			}
		}
		_, err = c.write(now)
		return err
	})
}

// load adopts the clients and the pins of the previous agent, once.
func (c *Clients) load(now time.Time) error {
	if c.byPort != nil {
		return nil
	}
	installed, err := noderules.ReadInstalled(c.namespace, noderules.Host{})
	if err != nil {
		return fmt.Errorf("read the previous agent's pins: %w", err)
	}
	c.byPort = map[string]*client{}
	for _, p := range installed.DiscoveryPins {
		if c.byPort[p.Client] == nil {
			c.byPort[p.Client] = &client{heldUntil: now.Add(reconnectTimeout)}
		}
		c.byPort[p.Client].held = append(c.byPort[p.Client].held, Pin{p.Addr, p.Port})
	}
	return nil
}

func (c *Clients) write(now time.Time) (holding bool, err error) {
	var all []noderules.DiscoveryPin
	for _, name := range slices.Sorted(maps.Keys(c.byPort)) {
		client := c.byPort[name]
		if now.After(client.heldUntil) {
			client.held = nil
		}
		isHeld := map[netip.Addr]bool{}
		for _, p := range client.held {
			isHeld[p.Addr] = true
			holding = holding || !slices.Contains(c.pins, p)
		}
		current := slices.DeleteFunc(slices.Clone(c.pins), func(p Pin) bool { return isHeld[p.Addr] })
		for _, p := range append(current, client.held...) {
			all = append(all, noderules.DiscoveryPin{Client: name, Addr: p.Addr, Port: p.Port})
		}
	}
	return holding, c.apply(all)
}
