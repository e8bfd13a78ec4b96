// Package routers tells infrastructure routers which node holds each subnet. A router is a member that has no copy of
// the replicated state. Feed sends the subnets from a server, and Router receives them.
//
// The package runs in the agent. Start reading at router.go.
package routers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
)

// watchMin and watchMax bound the backoff delay after all servers have been tried.
const watchMin, watchMax = 50 * time.Millisecond, 5 * time.Second

// Router receives the cluster's subnets on an infrastructure router. It dials the servers and accepts no connections.
type Router struct {
	self    *membership.Self
	log     *slog.Logger
	tls     *pki.Store
	port    *peer.Port
	changed func()

	mu     sync.Mutex // guards what follows
	known  peerapi.Subnets
	server string // the connected server, or ""
	told   bool   // subnets were received since the start
	err    error  // why no server is connected
}

// Open returns the Router for a machine that has joined as a router. The changed callback runs whenever the subnets
// change, and must not block.
func Open(self *membership.Self, changed func()) (r *Router, err error) {
	r = &Router{self: self, log: self.Logger(), changed: changed}
	if err := atomicfile.ReadJSON(self.RouterPath(), &r.known); err != nil {
		return nil, err
	}
	if r.tls, err = self.UseTLS("delete router.json there, and join again"); err != nil {
		return nil, err
	}
	r.port, err = peer.NewCaller(peer.Config{TLS: r.tls, Logger: r.log, Candidates: self.Book})
	return r, err
}

// Run keeps the subnets and the certificate current until ctx ends.
func (r *Router) Run(ctx context.Context) error {
	defer r.port.Close()
	var renewing sync.WaitGroup
	defer renewing.Wait()
	renewing.Go(func() { _ = r.tls.RunRenewal(ctx, r.renew) }) // returns when ctx ends
	renewing.Go(func() { r.self.Book.Run(ctx, r.log, func() {}) })
	for attempt := 0; ctx.Err() == nil; attempt++ {
		for _, s := range r.shuffledServers() {
			began := time.Now()
			r.watch(ctx, s)
			if time.Since(began) > watchMax { // The stream worked for a while, so reset the backoff.
				attempt = 0
			}
		}
		chans.Sleep(ctx, backoff.Jitter(backoff.Delay(attempt, watchMin, watchMax), 1, 2))
	}
	return nil
}

// watch receives the subnets from one server until the stream ends.
func (r *Router) watch(ctx context.Context, s peerapi.MemberInfo) {
	err := r.dial(s).WatchSubnets(ctx, func(now peerapi.Subnets) { r.heard(s.Name, now) })
	if ctx.Err() != nil {
		return
	}
	r.mu.Lock()
	was := r.server
	r.server, r.err = "", err
	r.mu.Unlock()
	if was != "" {
		r.log.Warn("lost the subnet feed from a control node: keeping the routes and trying other control nodes", "server", was, "err", err)
	}
}

// heard updates the router with the subnets that a server has sent.
//
// It also saves them to disk, so that Open can restore them after a restart. A failed write is only logged, because the
// running router uses the copy in memory.
func (r *Router) heard(server string, now peerapi.Subnets) {
	r.mu.Lock()
	serverChanged := r.server != server
	r.known, r.server, r.told, r.err = now, server, true, nil
	r.mu.Unlock()
	r.changed()
	if serverChanged {
		r.log.Info("receiving subnets from a control node", "server", server, "subnets", len(now.Subnets))
	}
	if err := atomicfile.WriteJSON(r.self.RouterPath(), now); err != nil {
		r.log.Warn("cannot save the subnets", "err", err)
	}
}

// Subnets returns the last subnets received from a server. Until Told returns true, they come from disk and may be
// stale.
func (r *Router) Subnets() peerapi.Subnets {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known
}

// Told reports whether a server has sent the subnets since this process started.
func (r *Router) Told() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.told
}

func (r *Router) shuffledServers() []peerapi.MemberInfo {
	list := slices.Clone(r.Subnets().Servers)
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

func (r *Router) dial(s peerapi.MemberInfo) *peerapi.Client {
	return peerapi.NewClient(r.port.HTTPClient(s.ID), "https://"+s.Address, s.Name)
}

func (r *Router) renew(ctx context.Context, csr []byte) ([]byte, error) {
	if errors.Is(r.tls.Check(), pki.ErrNotYetValid) {
		var addresses []string
		for _, s := range r.shuffledServers() {
			addresses = append(addresses, s.Address)
		}
		return membership.RenewByProof(ctx, r.tls, addresses, csr)
	}
	err := errors.New("no control node is known")
	for _, s := range r.shuffledServers() {
		var chain [][]byte
		if chain, err = r.dial(s).RenewCertificate(ctx, csr); err == nil {
			return chain[0], nil
		}
	}
	return nil, err
}

// Report adds the checks of the server connection and the certificate to `stellar status`.
func (r *Router) Report(add membership.AddCheck) {
	r.mu.Lock()
	server, known, err := r.server, len(r.known.Subnets), r.err
	r.mu.Unlock()
	switch {
	case server != "":
		add(api.CheckLeader, api.OK, "")
		add(cause.CheckServers, api.OK, fmt.Sprintf("control node %s has sent %s", server, plural.Count(known, "subnet")))
	default:
		why := cmp.Or(err, errors.New("connecting to the control nodes"))
		add(api.CheckLeader, api.Warn, fmt.Sprintf("no updates from any control node; using the %d known subnets: %v", known, why))
	}
	r.self.CheckCertificate(add)
}

// ClusterID returns the cluster ID in the router's certificate.
func (r *Router) ClusterID() string { return r.self.ClusterID() }
