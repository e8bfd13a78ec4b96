package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/linux/resolvconf"
	"stellar.io/stellar/internal/network/dns/zone"
)

const (
	// These constants schedule the steps of a forwarded query, as percentages of its timeout.
	retransmitAfter = 40 // when a UDP query is retransmitted
	failoverAfter   = 60 // when the second server is queried
	thirdAfter      = 15 // the further delay before the third server is queried
	denialAfter     = 90 // when a negative answer is returned without waiting for earlier servers

	// reloadInterval is how often the host's resolv.conf is checked for changes.
	reloadInterval = time.Second

	maxMessage = 65535
)

var errNoServer = errors.New("the host has no upstream resolver other than Stellar's")

// resolver forwards queries to the name servers in the host's resolv.conf, trying them in order. It is safe for concurrent use.
type resolver struct {
	path string
	// own reports whether this DNS server itself listens on an address.
	own func(netip.Addr) bool
	// Tests override the upstream port, the query timeout and the dial function.
	port    uint16
	timeout time.Duration
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	// suspected is signalled when an upstream server needs a health probe. It has capacity 1.
	suspected chan struct{}

	mu      sync.Mutex // guards the fields below
	checked time.Time
	file    os.FileInfo
	servers []netip.AddrPort
	search  []string
	health  map[netip.AddrPort]upstreamHealth
	latest  []byte // the last query that was forwarded by UDP
	used    bool   // a query has been forwarded
}

func newResolver(path string, own func(netip.Addr) bool) *resolver {
	return &resolver{
		path: path, own: own, port: 53, timeout: forwardTime, dial: new(net.Dialer).DialContext,
		health: map[netip.AddrPort]upstreamHealth{}, suspected: make(chan struct{}, 1),
	}
}

func (r *resolver) percentOfTimeout(percent time.Duration) time.Duration {
	return r.timeout * percent / 100
}

// config returns the host's name servers and search domains. Unresponsive servers are moved to the end of the list.
func (r *resolver) config() (servers []netip.AddrPort, search []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.Sub(r.checked) >= reloadInterval {
		r.checked = now
		r.reread()
	}
	for _, s := range r.servers {
		if !r.own(s.Addr()) && !r.health[s].silent {
			servers = append(servers, s)
		}
	}
	for _, s := range r.servers { // Keep unresponsive servers as a last resort.
		if !r.own(s.Addr()) && !slices.Contains(servers, s) {
			servers = append(servers, s)
		}
	}
	return servers, r.search
}

// reread reloads resolv.conf if the file has changed. If the file is missing or unreadable, the previous configuration stays
// in effect. The caller holds r.mu.
func (r *resolver) reread() {
	info, err := os.Stat(r.path)
	if err != nil {
		return
	}
	sameFile := r.file != nil && os.SameFile(info, r.file)
	if sameFile && info.ModTime().Equal(r.file.ModTime()) && info.Size() == r.file.Size() {
		return
	}
	conf, err := resolvconf.Read(r.path)
	if err != nil {
		return
	}
	r.file = info
	r.servers, r.search = upstreams(conf, r.port)
	clear(r.health)
}

// upstreams returns the servers that libc would ask, and the canonical search domains.
func upstreams(conf resolvconf.Settings, port uint16) (servers []netip.AddrPort, search []string) {
	for _, addr := range conf.Servers[:min(len(conf.Servers), zone.MaxServers)] {
		servers = append(servers, netip.AddrPortFrom(addr.Unmap(), port))
	}
	for _, domain := range conf.Search {
		search = append(search, dns.CanonicalName(domain))
	}
	if len(servers) == 0 {
		servers = []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port)}
	}
	return servers, search
}

// exchange forwards a wire-format query to the host's name servers, and returns the reply unchanged. If no reply is usable,
// it returns the last reply received.
func (r *resolver) exchange(ctx context.Context, question []byte, network string) (reply []byte, err error) {
	servers, _ := r.config()
	r.noteQuery(question, network)
	return r.askInTurn(ctx, servers, func(ctx context.Context, server netip.AddrPort) ([]byte, error) {
		reply, err := r.ask(ctx, server, question, network)
		r.noteReply(server, question, network, reply)
		return reply, err
	})
}

// exchangeWith is like exchange, but uses the container's own name servers.
//
// Unlike exchange, it does not remember the query. Health probes replay remembered queries to the host's name servers,
// and those servers must not see this query.
func (r *resolver) exchangeWith(ctx context.Context, chosen []netip.Addr, question []byte, network string) ([]byte, error) {
	var servers []netip.AddrPort
	for _, a := range chosen {
		servers = append(servers, netip.AddrPortFrom(a, r.port))
	}
	return r.askInTurn(ctx, servers, func(ctx context.Context, server netip.AddrPort) ([]byte, error) {
		return r.ask(ctx, server, question, network)
	})
}

func (r *resolver) askInTurn(ctx context.Context, servers []netip.AddrPort, try func(context.Context, netip.AddrPort) ([]byte, error)) (reply []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	switch len(servers) {
	case 0:
		return nil, errNoServer
	case 1:
		reply, err = try(ctx, servers[0])
	default:
		reply, err = r.failover(ctx, servers, try)
	}
	if reply == nil {
		return nil, fmt.Errorf("upstream resolver: %w", err)
	}
	return reply, nil
}

// failover queries the servers in order. It moves on when a server fails or is slow, but still accepts a slow server's
// reply. A negative answer is held back while earlier servers are pending, because they may know private names.
func (r *resolver) failover(ctx context.Context, servers []netip.AddrPort, try func(context.Context, netip.AddrPort) ([]byte, error)) (reply []byte, err error) {
	type result struct {
		server int
		reply  []byte
		err    error
	}
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, len(servers))
	var pending []bool // whether each queried server has yet to reply
	var denial *result
	startNext := func() {
		if i := len(pending); i < len(servers) && denial == nil {
			pending = append(pending, true)
			attempts.Go(func() {
				reply, err := try(ctx, servers[i])
				results <- result{i, reply, err}
			})
		}
	}
	late, deadline := time.NewTimer(r.percentOfTimeout(failoverAfter)), time.After(r.percentOfTimeout(denialAfter))
	for startNext(); slices.Contains(pending, true); {
		select {
		case <-late.C:
			startNext()
			late.Reset(r.percentOfTimeout(thirdAfter))
		case <-deadline:
			deadline = nil
		case got := <-results:
			pending[got.server] = false
			switch {
			case !usable(got.reply):
				if err = cmp.Or(err, got.err); got.reply != nil {
					reply = got.reply
				}
				if got.server == len(pending)-1 {
					startNext()
				}
			case !negative(got.reply):
				return got.reply, nil
			case denial == nil || got.server < denial.server:
				denial = &got
			}
		}
		if denial != nil && (deadline == nil || !slices.Contains(pending[:denial.server], true)) {
			return denial.reply, nil
		}
	}
	return reply, err
}
