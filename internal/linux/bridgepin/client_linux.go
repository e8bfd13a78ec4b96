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

// These timeouts limit how long a restarted agent keeps the previous agent's pins.
//
// A client, such as a reverse proxy, keeps using the addresses that it has read until it reads them again. Docker may
// have given those addresses to other containers in the meantime. Only the old pins stop the client from reaching those
// containers by mistake.
const (
	// reconnectTimeout is how long to keep the old pins if a client does not reconnect. Traefik waits up to 90 seconds
	// between connection attempts.
	reconnectTimeout = 2 * time.Minute
	// reloadTime is how long to keep the previous agent's pins once a client has reconnected to the new agent. The
	// delay is needed because Traefik takes up to 2 seconds to apply the addresses that it has read.
	reloadTime = 5 * time.Second
)

// Clients keeps discovery clients from connecting to the wrong container. A discovery client is a container, such as a
// reverse proxy, that reads other containers' addresses from a discovery socket.
//
// While the agent is stopped, a client gets no updates, but Docker may give one of the addresses to a new container.
// Each address is therefore pinned: the firewall lets the client connect to it only through the original owner's bridge
// port. Other containers need no pins, because they get current addresses from Docker's DNS server.
//
// The methods are safe for concurrent use. The pins remain in effect after the process exits.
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

// NewClients returns a Clients for a network namespace, without changing any rules. `namespace` is a file descriptor,
// or -1 for the caller's namespace. The `apply` callback must replace all discovery pins in the node's ruleset.
func NewClients(namespace int, apply func([]noderules.DiscoveryPin) error) *Clients {
	return &Clients{namespace: namespace, apply: apply}
}

// Set records which bridge port currently owns each address, and updates the clients' firewall rules. It also forgets
// the clients that have stopped.
//
// For a short time after the agent restarts, the previous agent's pins take precedence over the given ones. Set returns
// true while such an old pin is in effect and names another container than the given pins. The caller must then call Set
// again soon, so that the old pin can expire.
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

// Add registers a container as a client of a discovery socket. pid identifies any process in the container. Until the
// container stops, its connections are checked against the pins that were passed to Set.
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

// load restores the clients and pins from the rules that the previous agent installed. After one successful call,
// further calls do nothing.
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
		c.byPort[p.Client].held = append(c.byPort[p.Client].held, Pin{Addr: p.Addr, Port: p.Port, Container: p.Container})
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
		held := slices.DeleteFunc(slices.Clone(client.held), c.hasSameOwner)
		holding = holding || len(held) > 0
		isHeld := map[netip.Addr]bool{}
		for _, p := range held {
			isHeld[p.Addr] = true
		}
		current := slices.DeleteFunc(slices.Clone(c.pins), func(p Pin) bool { return isHeld[p.Addr] })
		for _, p := range append(current, held...) {
			all = append(all, noderules.DiscoveryPin{Client: name, Addr: p.Addr, Port: p.Port, Container: p.Container})
		}
	}
	return holding, c.apply(all)
}

// hasSameOwner reports whether the address of an old pin still belongs to the same container, which may have restarted.
func (c *Clients) hasSameOwner(old Pin) bool {
	return slices.ContainsFunc(c.pins, func(p Pin) bool {
		sameContainer := old.Container != "" && p.Container == old.Container
		return p.Addr == old.Addr && (p.Port == old.Port || sameContainer)
	})
}
