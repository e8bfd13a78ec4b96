package cluster

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startCopy starts a copy of a stopped node's data directory at a new address. The copy registers that address.
func (s *served) startCopy(t *testing.T) *served {
	t.Helper()
	l, err := peer.Listen(t.Context(), netip.MustParseAddrPort("127.0.0.1:0"))
	noError(t, err)
	cfg := *s.Config()
	cfg.DataDir, cfg.Listen = t.TempDir(), hostport.At(netip.MustParseAddrPort(l.Addr().String()))
	noError(t, os.CopyFS(cfg.DataDir, os.DirFS(s.Config().DataDir)))
	noError(t, os.Chmod(cfg.DataDir+"/"+membership.TLSDir, 0o700))
	noError(t, os.Chmod(cfg.DataDir+"/"+membership.TLSDir+"/node.key", 0o600))
	c := &served{Local: mustLoad(t, cfg), address: l.Addr().String(), ca: s.ca}
	c.KeepListener(netip.MustParseAddrPort(l.Addr().String()), l)
	c.p, err = c.Open(t.Context(), func([]ipam.Delta) {})
	noError(t, err)
	c.run(t)
	_, _, _ = c.p.AwaitSubnet(c.running) // A fence may end the wait.
	return c
}

// awaitFence waits until the node has ended as a duplicate, and returns its message.
func (s *served) awaitFence(t *testing.T) string {
	t.Helper()
	s.await(t, "the fence", func() bool { return s.running.Err() != nil })
	err := s.stop()
	if !errors.Is(err, membership.ErrDuplicate) {
		t.Fatalf("the node has ended with %v", err)
	}
	return err.Error()
}

// TestLaterCopyIsFenced: neither copy finds the other at its former address, as when a clone boots before its original.
func TestLaterCopyIsFenced(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	b := serveNode(t, "b", a)
	noError(t, b.stop())
	first := b.startCopy(t)
	second := b.startCopy(t)

	message := second.awaitFence(t)
	if !strings.Contains(message, first.address) || !strings.Contains(message, second.address) {
		t.Errorf("the message lacks %s or %s: %s", first.address, second.address, message)
	}
	a.await(t, "the first copy's address", func() bool { return a.p.Node(b.Identity().ID).Address == first.address })
	noError(t, first.running.Err())

	noError(t, first.stop())
	if _, err := Load(options(*second.Config()), idle{}); !errors.Is(err, membership.ErrDuplicate) {
		t.Errorf("a restart of the fenced copy: %v", err)
	}
	_, err := membership.BindToMachine(second.Config().DataDir)
	noError(t, err)
	mustLoad(t, *second.Config())
}

// bareAgent is only a node-to-node port. It shows a start value and receives reports, but compares nothing itself.
type bareAgent struct {
	*peer.Port
	sighted  chan peer.Sighting // the first handshake
	reported chan struct{}
	proven   atomic.Bool // a report has carried a valid proof
}

// startBareAgent starts a bareAgent that greets s.
func (s *served) startBareAgent(t *testing.T, id ipam.NodeID, role ipam.Role, generation uint64) *bareAgent {
	t.Helper()
	b := s.newBareAgent(t, id, role, generation, peer.NewStart())
	noError(t, b.Reaches(t.Context(), s.Identity().ID, s.address))
	return b
}

// newBareAgent starts a bareAgent in the cluster of s. A server gets the CA's key.
func (s *served) newBareAgent(t *testing.T, id ipam.NodeID, role ipam.Role, generation uint64, start peer.Start) *bareAgent {
	t.Helper()
	identity := pki.Identity{Cluster: lone.Cluster, Node: id, Name: "bare", Role: role}
	store, err := pki.Open(t.TempDir()+"/tls", pki.Options{})
	noError(t, err)
	request, err := store.Request(identity)
	noError(t, err)
	der, err := s.ca.Sign(request, identity, time.Now(), pki.LeafLife)
	noError(t, err)
	roots, err := pki.ParseCerts(s.ca.CertPEM())
	noError(t, err)
	noError(t, store.Install(der, roots))
	if role == ipam.RoleServer {
		noError(t, store.SaveCA(s.ca))
	}

	b := &bareAgent{sighted: make(chan peer.Sighting, 1), reported: make(chan struct{}, 1)}
	b.Port, err = peer.New(peer.Config{
		Listen: netip.MustParseAddrPort("127.0.0.1:0"), TLS: store, Start: start,
		Generation: func() uint64 { return generation }, Own: func() []string { return []string{b.Advertise().String()} },
		OnSighting: func(seen peer.Sighting) {
			if seen.CopyProven {
				b.proven.Store(true)
			}
			if len(seen.OlderCopy) > 0 {
				chans.Notify(b.reported)
			}
			select {
			case b.sighted <- seen:
			default:
			}
		},
	})
	noError(t, err)
	b.HandleAPI(http.NotFoundHandler())
	go func() { _ = b.Run(t.Context()) }() // Run always returns nil.
	return b
}

// TestThirdNodeReportsCopy: a node that sees both copies tells the later one, with the older one's proof. A later
// generation is no copy.
func TestThirdNodeReportsCopy(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	id, generation := ipam.NodeID(membership.RandomID()), a.p.Greeting()
	// An unknown server of a later generation would be refused as the successor of a removed node.
	noError(t, a.p.Ensure(t.Context(), ipam.RegisterNode{Node: id, Name: "copied", MachineID: membership.RandomID(), Mode: ipam.ModeBridge}))
	first := a.startBareAgent(t, id, ipam.RoleServer, generation)
	restored := a.startBareAgent(t, id, ipam.RoleServer, generation+1)
	time.Sleep(2 * time.Millisecond) // Starts are ordered to the millisecond.
	later := a.startBareAgent(t, id, ipam.RoleServer, generation)
	for range 2 { // The second report proves that a whole comparison has ended.
		a.await(t, "a report", func() bool { return chans.Closed(later.reported) })
	}
	a.await(t, "a report with a proof", later.proven.Load)
	if len(first.reported)+len(restored.reported) > 0 {
		t.Errorf("reports: %d to the first copy, %d to the restored one", len(first.reported), len(restored.reported))
	}
}

// TestOnlyControlNodeIsBelieved: a node verifies a worker's report, so a worker cannot stop other nodes.
func TestOnlyControlNodeIsBelieved(t *testing.T) {
	t.Parallel()
	a := serveNode(t, "a", nil)
	b := serveNode(t, "b", a)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	alleged := peer.Sighting{Addresses: []netip.AddrPort{netip.MustParseAddrPort(l.Addr().String())}}
	verified := make(chan struct{})
	go func() {
		if c, err := l.Accept(); err == nil {
			_ = c.Close()
			close(verified)
		}
	}()
	defer func() { _ = l.Close() }()

	worker := b.startBareAgent(t, ipam.NodeID(membership.RandomID()), ipam.RoleNode, a.p.Greeting())
	victim := <-worker.sighted
	noError(t, worker.ReportCopy(t.Context(), victim, alleged, strings.Repeat("0", 32)))
	b.await(t, "a call to the alleged copy", func() bool { return chans.Closed(verified) })
	noError(t, b.running.Err())

	_ = a.p.Port.ReportCopy(t.Context(), victim, alleged, "") // The fenced node may end before it answers.
	b.awaitFence(t)
}

// TestWorkerCarriesProof: a worker's report fences a control node if the older copy has issued a proof. The report names
// the later copy's own address, as it does for two copies at one IP address.
func TestWorkerCarriesProof(t *testing.T) {
	t.Parallel()
	earlier := peer.NewStart()
	time.Sleep(2 * time.Millisecond) // Starts are ordered to the millisecond.
	a := serveNode(t, "a", nil)
	older := a.newBareAgent(t, a.Identity().ID, ipam.RoleServer, a.p.Greeting(), earlier)
	worker := a.startBareAgent(t, ipam.NodeID(membership.RandomID()), ipam.RoleNode, a.p.Greeting())
	later := <-worker.sighted

	proof, err := worker.Revisit(t.Context(), older.OwnSighting(), later.Start)
	noError(t, err)
	_ = worker.ReportCopy(t.Context(), later, later, proof) // The fenced node may end before it answers.
	a.awaitFence(t)
}
