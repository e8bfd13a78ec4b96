package server

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/quiet"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

const (
	// relayGrace is how long the server keeps the DNS sockets of a container that is missing from the zone. A new
	// container's socket may arrive shortly before the zone update that adds the container.
	relayGrace = 3 * time.Second
	// relaySweepInterval is the minimum time between two sweeps. A sweep closes the sockets of containers that are no
	// longer in the zone.
	relaySweepInterval = time.Second
	// drainTimeout bounds the wait for Docker's answers before a relay is removed. drainInterval is the polling interval.
	drainTimeout, drainInterval = 700 * time.Millisecond, 50 * time.Millisecond
)

// relays is the set of a server's DNS relays. A relay serves one Docker container: it answers queries for the cluster's
// names, and passes other queries to Docker's DNS server.
type relays struct {
	added chan struct{} // tells the run method that a relay was added
	// handedOver holds the relays that a new server has inherited. It is nil until this server has been replaced.
	handedOver atomic.Pointer[[]*relay]

	mu      sync.RWMutex // guards the fields below
	byOwner map[string]*relay
	byLease map[netip.Addr]*control.Relay // maps each Stellar address of a container to its configuration
	strays  []*control.Relay              // the containers whose addresses (StrayAddrs) are hidden from DNS answers
}

// neighbor finds a local container that shares a Docker network with the client. lease is the container's Stellar
// address in that network. neighbor returns the container's configuration and its Docker-assigned address in the same
// network, or nil if there is no such container.
func (rs *relays) neighbor(lease netip.Addr, client *control.Relay) (*control.Relay, netip.Addr) {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	if peer := rs.byLease[lease]; peer != nil {
		for _, link := range peer.Links {
			sameNetwork := func(own control.DockerLink) bool { return own.DockerNetwork == link.DockerNetwork }
			if link.Lease == lease && link.Addr.IsValid() && slices.ContainsFunc(client.Links, sameNetwork) {
				return peer, link.Addr
			}
		}
	}
	return nil, netip.Addr{}
}

// hasLostAddr reports whether the IPv4 address addr is gone from a container's network namespace. While the agent is
// stopped, this is the server's only way to learn that the container has stopped, and that Docker may have reassigned
// addr.
func (rs *relays) hasLostAddr(owner string, addr netip.Addr) (lost bool) {
	rs.mu.RLock()
	r := rs.byOwner[owner]
	rs.mu.RUnlock()
	if r == nil || !addr.Is4() {
		return false
	}
	// Test the address by setting IP_MULTICAST_IF on the relay's socket, which is in the container's namespace. The
	// call fails with EADDRNOTAVAIL if the address is not local there. Setting the option is harmless, because the
	// relay sends no multicast.
	_ = r.raw.Control(func(fd uintptr) { // Control fails only if the relay has just been closed.
		lost = errors.Is(unix.SetsockoptInet4Addr(int(fd), unix.IPPROTO_IP, unix.IP_MULTICAST_IF, addr.As4()), unix.EADDRNOTAVAIL)
	})
	return lost
}

// update replaces the configuration of an existing relay. It returns false if no relay has the same owner and network
// namespace as config.
func (rs *relays) update(config *control.Relay) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.byOwner[config.Owner]
	if r == nil || r.config.Load().Namespace != config.Namespace {
		return false
	}
	rs.unlink(r)
	rs.link(r, config)
	return true
}

// add starts a relay that answers a container's queries on socket, and closes the container's previous relay, if any.
// Once add returns, the container's queries reach the new relay.
func (rs *relays) add(ctx context.Context, s *Server, config *control.Relay, socket *net.UDPConn) {
	rs.register(s, config, socket).startReading(ctx)
}

// register is add without the reading of the socket.
func (rs *relays) register(s *Server, config *control.Relay, socket *net.UDPConn) *relay {
	raw, _ := socket.SyscallConn() // SyscallConn fails only for a nil socket.
	r := &relay{server: s, socket: socket, raw: raw, pending: map[uint16]pendingQuery{}, pinChecks: map[control.Pin]pinCheck{}}
	rs.mu.Lock()
	if old := rs.byOwner[config.Owner]; old != nil {
		rs.close(old)
	}
	rs.byOwner[config.Owner] = r
	rs.link(r, config)
	rs.mu.Unlock()
	r.heartbeat()
	chans.Notify(rs.added)
	return r
}

func (rs *relays) hasTCP(owner string) bool {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	r := rs.byOwner[owner]
	return r != nil && r.tcp.Load() != nil
}

// addTCP makes an existing relay serve TCP too. It closes the sockets if the relay is gone or already serves TCP.
func (rs *relays) addTCP(ctx context.Context, config *control.Relay, sockets *relayTCP) error {
	rs.mu.Lock()
	r := rs.byOwner[config.Owner]
	exists := r != nil && r.config.Load().Namespace == config.Namespace
	added := exists && r.tcp.CompareAndSwap(nil, sockets)
	rs.mu.Unlock()
	if !added {
		sockets.close()
		return errors.New("no relay needs the TCP sockets")
	}
	go r.serveTCP(context.WithoutCancel(ctx), sockets) // the goroutine ends when the sockets are closed
	r.heartbeat()
	return nil
}

// link stores the relay's configuration and adds it to the indexes. Callers of link, unlink and close must hold rs.mu.
func (rs *relays) link(r *relay, config *control.Relay) {
	r.config.Store(config)
	if len(config.StrayAddrs) > 0 {
		rs.strays = append(rs.strays, config)
	}
	for _, link := range config.Links {
		rs.byLease[link.Lease] = config
	}
}

func (rs *relays) unlink(r *relay) {
	config := r.config.Load()
	rs.strays = slices.DeleteFunc(rs.strays, func(stray *control.Relay) bool { return stray == config })
	for _, link := range config.Links {
		if rs.byLease[link.Lease] == config {
			delete(rs.byLease, link.Lease)
		}
	}
}

func (rs *relays) close(r *relay) {
	rs.unlink(r)
	delete(rs.byOwner, r.config.Load().Owner)
	_ = r.socket.Close() // Close cannot lose data on a UDP socket.
	if sockets := r.tcp.Load(); sockets != nil {
		sockets.close()
	}
}

func (rs *relays) all() []*relay {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	return slices.AppendSeq(make([]*relay, 0, len(rs.byOwner)), maps.Values(rs.byOwner))
}

// drop closes a relay, unless a newer relay has already replaced it.
func (rs *relays) drop(r *relay) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.byOwner[r.config.Load().Owner] == r {
		rs.close(r)
	}
}

// drain closes a container's relay once the queries that it has received are answered, or after drainTimeout.
func (rs *relays) drain(ctx context.Context, owner string) {
	rs.mu.RLock()
	r := rs.byOwner[owner]
	rs.mu.RUnlock()
	if r == nil {
		return
	}
	defer rs.drop(r)
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for chans.Sleep(ctx, drainInterval) { // The first pause lets the relay read the queries that wait in its socket.
		if !r.awaitsDocker() {
			return
		}
	}
}

// run sends the periodic heartbeats that keep each container's DNS queries redirected to this server. When ctx ends, it
// closes all relays; see linger for the delay in an upgrade.
func (rs *relays) run(ctx context.Context, s *Server) {
	var swept time.Time
	beat := func() (none bool) {
		list := rs.all()
		for _, r := range list {
			r.heartbeat()
		}
		if now := time.Now(); now.Sub(swept) >= relaySweepInterval {
			swept = now
			rs.sweep(list, s.zone, now)
			rs.checkPins(list, s.feeds.Load() > 0, now)
		}
		return len(list) == 0
	}
	for chans.Wait(ctx, rs.added) {
		// quiet.Every fails if it cannot create a timerfd. In that case, wait on a Go timer, send one round of
		// heartbeats, and try quiet.Every again.
		for quiet.Every(ctx, dnsrelay.HeartbeatInterval, beat) != nil && chans.Wait(ctx, chans.NextTick(dnsrelay.HeartbeatInterval)) {
			beat()
		}
	}
	rs.linger()
	for _, r := range rs.all() {
		rs.drop(r)
	}
}

// sweep closes the DNS sockets of containers that have left the zone. An open socket would prevent the kernel from
// freeing the container's network namespace.
func (rs *relays) sweep(list []*relay, z *zone.Zone, now time.Time) {
	for _, r := range list {
		switch config := r.config.Load(); {
		case z.Host(config.Client).Owner == config.Owner:
			r.missing = time.Time{}
		case r.missing.IsZero():
			r.missing = now
		case now.Sub(r.missing) > relayGrace:
			rs.drop(r)
		}
		r.expire(now)
	}
}
