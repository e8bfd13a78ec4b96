package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
)

// routerFile is inside the data directory of an infrastructure router that has joined, and has
// what it was last told.
const routerFile = "router.json"

// Pauses between two rounds over all servers while none of them tells the subnets.
const watchMin, watchMax = 50 * time.Millisecond, 5 * time.Second

func (n *Self) routerPath() string { return filepath.Join(n.opts.Config.DataDir, routerFile) }

// loadRouter finds out whether this machine is an infrastructure router, as configured or by
// its data directory, and whether it has joined. member: the directory has a node's store.
func (n *Self) loadRouter(member bool) (joined bool, err error) {
	var known peerapi.Subnets
	err = atomicfile.ReadJSON(n.routerPath(), &known)
	joined = !errors.Is(err, fs.ErrNotExist)
	if err != nil && joined {
		return true, fmt.Errorf("%s cannot be read: delete it, and join again: %w", n.routerPath(), err)
	}
	configured := n.opts.Config.Role == config.RoleRouter
	if configured && member {
		return false, fmt.Errorf("%s is that of a node with containers, which cannot be a router (--router, role in the configuration): stellar cluster leave, then start with an empty data directory", n.opts.Config.DataDir)
	}
	n.router = configured || joined
	return joined, nil
}

// IsRouter reports whether this machine is an infrastructure router.
func (n *Self) IsRouter() bool { return n.router }

// addressFor is what this machine says of its address to a server that it joins at. A router may
// have no way out, and is known by the address that it calls from.
func (n *Self) addressFor(server string) string {
	own := n.member().Address
	if own != "" || !n.router {
		return own
	}
	c, err := net.Dial("udp", server) // sends nothing
	if err != nil {
		return ""
	}
	defer c.Close()
	at, _ := netip.ParseAddrPort(c.LocalAddr().String())
	return netip.AddrPortFrom(at.Addr(), defaultPort).String()
}

// joinAsRouter makes this machine a router of the cluster, or one again: it has nothing to lose.
func (n *Self) joinAsRouter(ctx context.Context, token pki.Token, s api.JoinSpec) (api.Joined, error) {
	tls, request := n.certs.Load(), (*pki.Store).Request
	if tls == nil {
		var err error
		if tls, err = n.openTLS(); err != nil {
			return api.Joined{}, err
		}
		request = (*pki.Store).Repeat
	}
	answer, err := n.askToJoin(ctx, tls, func(id pki.Identity) ([]byte, error) { return request(tls, id) }, token, s, nil)
	if err != nil {
		return api.Joined{}, err
	}
	known := peerapi.Subnets{Network: answer.NetworkPrefix}
	for _, m := range answer.Members {
		if m.Role == api.RoleServer {
			known.Servers = append(known.Servers, m)
		}
	}
	if err := atomicfile.WriteJSON(n.routerPath(), known); err != nil {
		return api.Joined{}, fmt.Errorf("join: %w", err)
	}
	n.log.Info("joined as a router", "cluster", answer.Cluster)
	select {
	case <-n.Initialized:
	default:
		close(n.Initialized)
	}
	return n.joined(answer), nil
}

// Router is this machine as an infrastructure router of its cluster. It calls servers and is
// called by nobody.
type Router struct {
	*Self
	tls     *pki.Store
	port    *peer.Port
	changed func()

	mu     sync.Mutex // guards what follows
	known  peerapi.Subnets
	server string // that tells the subnets; "": none does
	told   bool   // since the start
	err    error  // why none does
}

// OpenRouter returns this machine's part in the cluster that it has joined. changed is called
// when the subnets have changed; it must not block.
func (n *Self) OpenRouter(changed func()) (*Router, error) {
	r := &Router{Self: n, changed: changed}
	if err := atomicfile.ReadJSON(n.routerPath(), &r.known); err != nil {
		return nil, err
	}
	var err error
	if r.tls, err = n.openTLS(); err != nil {
		return nil, err
	}
	if _, ok := r.tls.Identity(); !ok {
		return nil, errors.New("the cluster's certificates are missing from the data directory: delete router.json there, and join again")
	}
	n.certs.Store(r.tls)
	r.port, err = peer.NewCaller(peer.Config{TLS: r.tls, Logger: n.log, Candidates: n.book})
	return r, err
}

// Run keeps the subnets and the certificate current until ctx ends.
func (r *Router) Run(ctx context.Context) error {
	defer r.port.Close()
	var renewing sync.WaitGroup
	defer renewing.Wait()
	renewing.Go(func() { _ = r.tls.RunRenewal(ctx, r.renew) }) // it ends with ctx
	renewing.Go(func() { r.book.Run(ctx, r.log, func() {}) })
	for attempt := 0; ctx.Err() == nil; attempt++ {
		for _, s := range r.servers() {
			began := time.Now()
			r.watch(ctx, s)
			if time.Since(began) > watchMax { // it has told for a while
				attempt = 0
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(backoff.Jitter(backoff.Delay(attempt, watchMin, watchMax), 1, 2)):
		}
	}
	return nil
}

// watch has one server tell the subnets for as long as it does.
func (r *Router) watch(ctx context.Context, s peerapi.MemberInfo) {
	err := r.client(s).WatchSubnets(ctx, func(now peerapi.Subnets) { r.heard(s.Name, now) })
	if ctx.Err() != nil {
		return
	}
	r.mu.Lock()
	was := r.server
	r.server, r.err = "", err
	r.mu.Unlock()
	if was != "" {
		r.log.Warn("a server tells the subnets no more: the routes stay, others are asked", "server", was, "err", err)
	}
}

// heard notes what a server has told. A file that cannot be written keeps nothing from working:
// it is for the next start.
func (r *Router) heard(server string, now peerapi.Subnets) {
	r.mu.Lock()
	news := r.server != server
	r.known, r.server, r.told, r.err = now, server, true, nil
	r.mu.Unlock()
	r.changed()
	if news {
		r.log.Info("a server tells where the nodes' subnets are", "server", server, "subnets", len(now.Subnets))
	}
	if err := atomicfile.WriteJSON(r.routerPath(), now); err != nil {
		r.log.Warn("the subnets were not stored", "err", err)
	}
}

// Subnets returns what is known. It is current unless no server has told it since the start.
func (r *Router) Subnets() peerapi.Subnets {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known
}

// Told reports whether a server has told the subnets since the start.
func (r *Router) Told() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.told
}

func (r *Router) servers() []peerapi.MemberInfo {
	list := slices.Clone(r.Subnets().Servers)
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

func (r *Router) client(s peerapi.MemberInfo) *peerapi.Client {
	return peerapi.NewClient(r.port.HTTPClient(s.ID), "https://"+s.Address, s.Name)
}

func (r *Router) renew(ctx context.Context, csr []byte) ([]byte, error) {
	if errors.Is(r.tls.Check(), pki.ErrNotYetValid) {
		var addresses []string
		for _, s := range r.servers() {
			addresses = append(addresses, s.Address)
		}
		return renewByProof(ctx, r.tls, addresses, csr)
	}
	err := errors.New("no server is known")
	for _, s := range r.servers() {
		var chain [][]byte
		if chain, err = r.client(s).RenewCertificate(ctx, csr); err == nil {
			return chain[0], nil
		}
	}
	return nil, err
}

// Report says how well this machine knows the cluster, for `stellar status`.
func (r *Router) Report(add addCheck) {
	r.mu.Lock()
	server, known, err := r.server, len(r.known.Subnets), r.err
	r.mu.Unlock()
	switch {
	case server != "":
		add(api.CheckLeader, api.OK, "")
		add("servers", api.OK, fmt.Sprintf("%s tells this router of %d subnets", server, known))
	default:
		why := cmp.Or(err, errors.New("they are being asked"))
		add(api.CheckLeader, api.Warn, fmt.Sprintf("no server tells this router of changes, it goes on with the %d subnets that it knows: %v", known, why))
	}
	r.checkCertificate(add)
}

// ClusterID is that of the certificate.
func (r *Router) ClusterID() string {
	id, _ := r.tls.Identity()
	return id.Cluster
}
