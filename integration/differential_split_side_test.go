package integration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// A split differential test takes the same steps on one host with plain Docker, and on two machines with Docker and Stellar:
// a server with ufw, and one behind a NAT. Each machine has managed or connected networks. After the first `stellar compose up`,
// all steps are Docker's commands.

// splitDifferencesHeading precedes the manual's table of differences.
const splitDifferencesHeading = "### Differences from one Docker host"

// The resolvers on the internet's router. The hosts use the first.
const hostResolver, otherResolver = "192.0.2.254", "192.0.2.253"

// splitSide is a project on one machine without Stellar, or on two with it.
type splitSide struct {
	splitSetup
	t          *testing.T
	machines   []*engineSide
	place      map[string]int // each service's machine
	outside    []*testx.NetNS // a client in each machine's LAN
	addresses  []string       // of each machine there
	queries    *queryLog
	transcript []string
}

// splitSetup is what varies between the runs of a split differential test.
type splitSetup struct {
	name string // names the subtest
	seed uint64 // draws the machine of each group of services
	// fastPath is the number of machines with the fast path. With any, both machines are on one link, because it covers no tunnel.
	fastPath int
	// connected selects the machines whose networks are connected instead of managed.
	connected [2]bool
}

// splitDifferential runs the steps once on one Docker host, and once on two machines for each setup. The parameter
// packages selects the version of Docker.
func splitDifferential(t *testing.T, packages string, setups []splitSetup, file string, groups [][]string, steps func(*splitSide)) {
	t.Helper()
	setups = append([]splitSetup{{name: "one-host"}}, setups...)
	image, transcripts := debianPrograms(t), make([][]string, len(setups))
	t.Run("sides", func(t *testing.T) {
		for i, setup := range setups {
			t.Run(setup.name, func(t *testing.T) {
				t.Parallel()
				machines := 2
				if i == 0 {
					machines = 1
				}
				s := newSplitSide(t, packages, machines, setup, file, image)
				s.draw(setup.seed, groups)
				defer func() {
					transcripts[i] = s.transcript
					if t.Failed() {
						t.Logf("%+v: %v\n%s", setup, s.place, strings.Join(s.transcript, "\n"))
						for _, m := range s.machines {
							t.Logf("logs on %s: %v", m.name, m.run("", "logs", "--tail", "5"))
						}
					}
				}()
				s.start()
				steps(s)
				if len(s.machines) > 1 {
					s.wantFastPathUsed(setup.fastPath)
					s.wantNetworkKinds()
				}
			})
		}
	})
	for i := 1; i < len(setups); i++ {
		if diff := cmp.Diff(transcripts[0], transcripts[i]); diff != "" {
			t.Errorf("differences that the manual does not list (-one-host +%s):\n%s", setups[i].name, diff)
		}
	}
}

// debianPrograms is an image for the programs of this machine, whose /usr a container has to mount.
func debianPrograms(t *testing.T) testx.Image {
	t.Helper()
	need.Programs(t, "nginx", "redis-server", "nft", "setpriv")
	need.Files(t, "/usr/lib/postgresql")
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	img := imageWith(t, "docker.io/library/debian:latest", "redis-cli")
	img.Files = slices.DeleteFunc(slices.Clone(img.Files), func(f testx.File) bool { return f.Path == "etc/passwd" || f.Path == "etc/group" })
	img = withFile(img, "etc/passwd", "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/:/bin/sh\n")
	img = withFile(withFile(img, "etc/group", "root:x:0:\npostgres:x:70:\n"), "etc/nginx.conf", nginxMain)
	return withFile(img, "bin/debian", "#!/bin/sh\nPATH="+strings.Join(servers, ":")+":/usr/sbin:/usr/bin:/bin exec \"$@\"\n")
}

func newSplitSide(t *testing.T, packages string, machines int, setup splitSetup, file string, image testx.Image) *splitSide {
	in := newLab(t)
	site := in.newSite(10)
	s := &splitSide{splitSetup: setup, t: t, outside: []*testx.NetNS{in.lan.Outside, site.router}, addresses: []string{"192.0.2.1", "192.168.1.12"}, queries: serveResolvers(t, in)}
	places := []func(*node) *node{func(m *node) *node { return m.atPublic(1) }, func(m *node) *node { return m.atSite(site, 12) }}
	if setup.fastPath > 0 {
		places[0], s.outside[0], s.addresses[0] = func(m *node) *node { return m.atSite(site, 11) }, site.router, "192.168.1.11"
	}
	for i, place := range places[:machines] {
		o := nodeOptions{docker: packages, images: []testx.Image{image}}
		if i < setup.fastPath {
			o.config = fastPathConfig
		}
		b := place(in.newNode(o))
		b.useResolver(hostResolver)
		s.machines = append(s.machines, &engineSide{composeDir: b.project("p", file), t: t})
	}
	if machines > 1 {
		server, home := s.machines[0].node, s.machines[1].node
		server.installFirewalls().sh("ufw allow 9640; ufw --force enable")
		server.initCluster()
		home.startAgent()
		home.joinAt(server, s.addresses[0])
	}
	return s
}

// wantFastPathUsed checks that the first machines have a working fast path, which knows the other machine and has carried packets.
func (s *splitSide) wantFastPathUsed(machines int) {
	for _, m := range s.machines[:machines] {
		check, packets := m.fastPath()
		s.t.Logf("fast path of %s: %s", m.name, check.Reason)
		if check.State != api.OK || packets == 0 || strings.Contains(check.Reason, " 0 subnets") {
			s.t.Errorf("the fast path of %s is %s: %s", m.name, check.State, check.Reason)
		}
	}
}

// useResolver writes the machine's private /etc/resolv.conf.
func (b *node) useResolver(address string) {
	b.t.Helper()
	if r := b.output(b.command("/etc", "sh", "-ec", "rm -f resolv.conf; echo nameserver "+address+" >resolv.conf")); r.code != 0 {
		b.t.Fatal(r)
	}
}

// draw gives each machine at least one group.
func (s *splitSide) draw(seed uint64, groups [][]string) {
	r := rand.New(rand.NewPCG(seed, 0))
	s.place = map[string]int{}
	for position, i := range r.Perm(len(groups)) {
		machine := position
		if position >= 2 {
			machine = r.IntN(2)
		}
		for _, service := range groups[i] {
			s.place[service] = machine % len(s.machines)
		}
	}
}

// start is the only step that types a command of Stellar.
func (s *splitSide) start() {
	if len(s.machines) == 1 {
		s.machines[0].must("up -d")
		return
	}
	for i := range s.machines {
		if s.connected[i] {
			s.startConnected(i)
		} else {
			s.stellarUp(i)
		}
	}
}

// stellarUp runs `stellar compose up` for the services of a machine. The command must not warn.
func (s *splitSide) stellarUp(machine int) {
	m := s.machines[machine]
	args := append([]string{"up", "-d", "--no-deps", "--join=" + fmt.Sprint(machine > 0)}, s.servicesOn(machine)...)
	if r := m.compose(args...); strings.Contains(r.stderr, "warning:") {
		s.t.Errorf("the first up on %s: %v", m.name, r)
	}
}

// servicesOn returns the sorted names of a machine's services.
func (s *splitSide) servicesOn(machine int) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.place)), func(service string) bool { return s.place[service] != machine })
}

// at returns the machine of a service.
func (s *splitSide) at(service string) *engineSide { return s.machines[s.place[service]] }

// apart reports whether two services are on different machines.
func (s *splitSide) apart(a, b string) bool { return s.place[a] != s.place[b] }

// settle forgets what has happened to the containers so far.
func (s *splitSide) settle() {
	for _, m := range s.machines {
		m.changes()
	}
}

// everywhere types a command of compose on each machine, and records what that has done to the containers.
func (s *splitSide) everywhere(command string) {
	s.t.Helper()
	s.record(command, s.machines...)
}

func (s *splitSide) record(command string, machines ...*engineSide) {
	s.t.Helper()
	var changes []string
	for _, m := range machines {
		r := m.run("", strings.Fields(command)...)
		if r.code != 0 || strings.Contains(r.stderr, "level=warning") {
			s.t.Fatalf("docker compose %s on %s: %v", command, m.name, r)
		}
		changes = append(changes, m.changes()...)
	}
	s.transcript = append(s.transcript, fmt.Sprint(command, ": ", slices.Sorted(slices.Values(changes))))
}

// edit replaces a text in the compose file of each machine.
func (s *splitSide) edit(old, replacement string) {
	s.t.Helper()
	for _, m := range s.machines {
		m.edit(old, replacement)
	}
}

// sh returns what a script prints in a service's container.
func (s *splitSide) sh(service, script string) string {
	return s.at(service).sh("p-"+service+"-1", script)
}

// answers waits until a script in a service's container prints what it does under Docker.
func (s *splitSide) answers(service, script, want string) {
	s.t.Helper()
	s.at(service).answers("p-"+service+"-1", script, want)
}

// shows waits until a client outside gets a page from the port that a service publishes.
func (s *splitSide) shows(service, portAndPath, want string) {
	s.t.Helper()
	i := s.place[service]
	s.at(service).sees(service+" at port "+portAndPath, want, func() string {
		out, _ := s.outside[i].Output("timeout", "3", "busybox", "wget", "-qO-", "http://"+s.addresses[i]+":"+portAndPath) // the text is compared
		return strings.TrimSpace(out)
	})
}

// listed returns what two services on one machine see, or what those on different ones do. The manual must list that difference.
func (s *splitSide) listed(row string, apart bool, together, split string) string {
	s.t.Helper()
	wantListed(s.t, "docs/containers.md", splitDifferencesHeading, row)
	if apart {
		return split
	}
	return together
}

// queryLog is what the resolvers were asked.
type queryLog struct {
	mu   sync.Mutex
	seen map[string]bool // such as "192.0.2.254 A www.test."
}

// take returns the queries since its last call whose names contain a text.
func (l *queryLog) take(text string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer clear(l.seen)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.seen)), func(query string) bool { return !strings.Contains(query, text) })
}

// serveResolvers starts both resolvers. Each answers the names under test. with its own address, and denies all others.
func serveResolvers(t *testing.T, in *lab) *queryLog {
	t.Helper()
	log := &queryLog{seen: map[string]bool{}}
	in.lan.Outside.Run(t, "ip", "address", "add", otherResolver+"/32", "dev", "lo")
	for _, address := range []string{hostResolver, otherResolver} {
		var conn net.PacketConn
		var listener net.Listener
		if err := in.lan.Outside.Do(func() (err error) {
			if conn, err = net.ListenPacket("udp4", address+":53"); err == nil {
				listener, err = net.Listen("tcp4", address+":53")
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = conn.Close(), listener.Close() }) // nothing is buffered
		handler := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
			reply, q := new(dns.Msg).SetReply(query), query.Question[0]
			log.mu.Lock()
			log.seen[address+" "+dns.TypeToString[q.Qtype]+" "+q.Name] = true
			log.mu.Unlock()
			reply.RecursionAvailable = true
			switch {
			case !strings.HasSuffix(q.Name, ".test."):
				reply.Rcode = dns.RcodeNameError
			case q.Qtype == dns.TypeA:
				reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(address)}}
			}
			_ = w.WriteMsg(reply) // the client reports a lost answer
		})
		for _, server := range []*dns.Server{{PacketConn: conn, Handler: handler}, {Listener: listener, Handler: handler}} {
			go func() { _ = server.ActivateAndServe() }() // ends with the socket
		}
	}
	return log
}

// resolve is a script that prints a name's IPv4 addresses, by glibc.
func resolve(name string) string {
	return "echo $(timeout 8 /usr/bin/getent ahostsv4 " + name + " | awk '/STREAM/ {print $1}' | sort)"
}
