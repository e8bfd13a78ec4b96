package names

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/resolvconf"
)

const (
	// serverTime is how long one server may take. Resolvers in containers ask again after
	// 5 s: two servers have had their turn by then.
	serverTime = 2 * time.Second
	// lookEvery is how often the host's resolv.conf is compared.
	lookEvery = time.Second
	// silentAfter unanswered questions in a row a server is left out for silentTime, if
	// there is another. One slow name must not send private ones to a public server.
	silentAfter = 5
	silentTime  = 5 * time.Second

	maxServers = 3 // as in every libc
	maxMessage = 65535
)

var errNoServer = errors.New("the host has no resolver but this one")

// resolver asks whom the host asks: the servers of its resolv.conf, in their order, one
// after the other. Its methods may be called from any goroutine.
type resolver struct {
	path string
	// own reports whether an address is where we listen ourselves.
	own func(netip.Addr) bool
	// The servers' port and the timeout for one server; tests change them.
	port    uint16
	timeout time.Duration

	mu      sync.Mutex // guards what follows
	looked  time.Time
	file    os.FileInfo
	servers []netip.AddrPort
	search  []string
	missed  map[netip.AddrPort]int // questions in a row without an answer
	until   map[netip.AddrPort]time.Time
}

func newResolver(path string, own func(netip.Addr) bool) *resolver {
	return &resolver{
		path: path, own: own, port: 53, timeout: serverTime,
		missed: map[netip.AddrPort]int{}, until: map[netip.AddrPort]time.Time{},
	}
}

// config returns the servers to ask, in order, and the domains that the host searches.
func (r *resolver) config() (servers []netip.AddrPort, search []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.Sub(r.looked) >= lookEvery {
		r.looked = now
		r.reread()
	}
	for _, s := range r.servers {
		if !r.own(s.Addr()) && time.Now().After(r.until[s]) {
			servers = append(servers, s)
		}
	}
	for _, s := range r.servers { // better late than never
		if !r.own(s.Addr()) && !slices.Contains(servers, s) {
			servers = append(servers, s)
		}
	}
	return servers, r.search
}

// reread takes over the file if it is another one than before. While it is missing or
// being written, what was read last holds. The caller has locked r.
func (r *resolver) reread() {
	info, err := os.Stat(r.path)
	if err != nil || r.file != nil && os.SameFile(info, r.file) && info.ModTime().Equal(r.file.ModTime()) && info.Size() == r.file.Size() {
		return
	}
	conf, err := resolvconf.Read(r.path)
	if err != nil {
		return
	}
	r.file = info
	r.servers, r.search = upstreams(conf, r.port)
	clear(r.missed)
	clear(r.until)
}

// upstreams returns the servers that libc would ask, and the canonical search domains.
func upstreams(conf resolvconf.Settings, port uint16) (servers []netip.AddrPort, search []string) {
	for _, addr := range conf.Servers[:min(len(conf.Servers), maxServers)] {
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

// answered notes how a server has behaved.
func (r *resolver) answered(s netip.AddrPort, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.missed, s)
		delete(r.until, s)
		return
	}
	if r.missed[s]++; r.missed[s] >= silentAfter {
		r.until[s] = time.Now().Add(silentTime)
	}
}

// exchange passes a question on as it is, and returns the answer as it is. A server that
// fails, or will not answer, is followed by the next; the last one's word counts.
func (r *resolver) exchange(ctx context.Context, question []byte, network string) (reply []byte, err error) {
	servers, _ := r.config()
	if len(servers) == 0 {
		return nil, errNoServer
	}
	if len(servers) == 1 && network == "udp" {
		servers = append(servers, servers[0]) // a packet may get lost
	}
	for _, s := range servers {
		got, e := r.ask(ctx, s, question, network)
		r.answered(s, e)
		if e != nil {
			err = cmp.Or(err, e)
			continue
		}
		reply = got
		if code := int(got[3] & 15); code != dns.RcodeServerFailure && code != dns.RcodeRefused && code != dns.RcodeNotImplemented {
			break
		}
	}
	if reply == nil {
		return nil, fmt.Errorf("the host's resolver: %w", err)
	}
	return reply, nil
}

// buffers are for what comes by UDP.
var buffers = sync.Pool{New: func() any { b := make([]byte, maxMessage); return &b }}

// ask asks one server, by a port and an id that nobody can guess.
func (r *resolver) ask(ctx context.Context, server netip.AddrPort, question []byte, network string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, network, server.String())
	if err != nil {
		return nil, err
	}
	defer c.Close()
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return nil, err
	}
	sent := slices.Clone(question)
	binary.BigEndian.PutUint16(sent, uint16(rand.Uint32()))
	if network == "tcp" {
		if _, err := c.Write(binary.BigEndian.AppendUint16(nil, uint16(len(sent)))); err != nil {
			return nil, err
		}
	}
	if _, err := c.Write(sent); err != nil {
		return nil, err
	}
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	for {
		n, err := receive(c, *buffer, network)
		if err != nil {
			return nil, err
		}
		if got := (*buffer)[:n]; answers(got, sent) {
			got = slices.Clone(got)
			copy(got, question[:2])
			return got, nil
		}
	}
}

func receive(c net.Conn, b []byte, network string) (int, error) {
	if network == "udp" {
		return c.Read(b)
	}
	if _, err := io.ReadFull(c, b[:2]); err != nil {
		return 0, err
	}
	return io.ReadFull(c, b[:binary.BigEndian.Uint16(b)])
}

// answers reports whether got has the id and, if any, the question of sent.
func answers(got, sent []byte) bool {
	const head = 12
	if len(got) < head || got[0] != sent[0] || got[1] != sent[1] || got[2]&0x80 == 0 {
		return false
	}
	if binary.BigEndian.Uint16(got[4:]) == 0 {
		return true // some say nothing but that they will not
	}
	end := questionEnd(sent)
	return end > 0 && len(got) >= end && strings.EqualFold(string(got[head:end]), string(sent[head:end]))
}

// questionEnd returns where the first question of a message ends, 0 if it has none.
func questionEnd(m []byte) int {
	for i := 12; i < len(m); i += 1 + int(m[i]) {
		if m[i] >= 0xc0 {
			return 0
		}
		if m[i] == 0 {
			if i+5 > len(m) {
				return 0
			}
			return i + 5
		}
	}
	return 0
}
