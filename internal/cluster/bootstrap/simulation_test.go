package bootstrap

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// The simulation runs the real Applicant and Admission on five simulated machines. A cluster is a registry of its members,
// which is available while a control node with the cluster's state runs. Every message and every write takes a random time,
// so the faults hit each step of a founding and a join.

var listedEntries = []string{"m0:9640", "m1:9640", "m2:9640"}

type simMember struct {
	node ipam.NodeID
	role string
}

type simMachine struct {
	name string
	// These two fields are the machine's disk.
	node    ipam.NodeID
	cluster string

	key     Key                // zero while the agent is stopped
	stop    context.CancelFunc // kills the agent
	respond Responder          // nil while the port is closed
	cutOff  bool
	waiting string // the agent's last report
}

type simulation struct {
	t      *testing.T
	agents sync.WaitGroup

	mu       sync.Mutex // guards the fields below, and all machines
	rng      *rand.Rand
	machines []*simMachine
	clusters map[string]map[string]simMember // by ID and name
	serial   uint64
	log      []string
}

func (s *simulation) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *simulation) notef(format string, args ...any) {
	s.log = append(s.log, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
}

func (s *simulation) next() uint64 {
	s.serial++
	return s.serial
}

// delay passes the time of one message or write, which is sometimes long.
func (s *simulation) delay() {
	var d time.Duration
	s.locked(func() { d = time.Duration(s.rng.Int64N(int64(5*time.Millisecond) << s.rng.IntN(10))) })
	time.Sleep(d)
}

func (s *simulation) machineAt(entry string) *simMachine {
	return s.machines[slices.Index(listedEntries, entry)]
}

func (s *simulation) isListed(m *simMachine) bool {
	return slices.Contains(listedEntries, m.name+":9640")
}

// simAgent is one start of a machine's agent. It implements Machine.
type simAgent struct {
	sim     *simulation
	machine *simMachine
	key     Key
}

func (a simAgent) alive() bool { return a.machine.key == a.key }

func (a simAgent) reaches(to *simMachine) bool {
	return a.alive() && (to == a.machine || !to.cutOff && !a.machine.cutOff)
}

func (a simAgent) ask(ctx context.Context, entry string, r Request) Answer {
	s, to, silence := a.sim, a.sim.machineAt(entry), Answer{Entry: entry, Err: errSilent}
	var respond Responder
	answer := Answer{Entry: entry, At: netip.MustParseAddrPort("192.0.2.1:9640")}
	s.delay()
	s.locked(func() {
		if a.reaches(to) {
			respond, answer.Key = to.respond, to.key
		}
	})
	if respond == nil {
		return silence
	}
	answer.Reply = respond(ctx, a.key, r)
	s.delay()
	return answer
}

func (a simAgent) Listen(_ context.Context, respond Responder) (err error) {
	a.sim.locked(func() {
		err = errSilent
		if a.alive() && a.machine.cluster == "" {
			a.machine.respond, err = respond, nil
		}
	})
	return err
}

func (a simAgent) closePort() {
	a.sim.locked(func() {
		if a.alive() {
			a.machine.respond = nil
		}
	})
}

func (a simAgent) Found(context.Context) (err error) {
	s, m := a.sim, a.machine
	a.closePort()
	s.delay()
	s.locked(func() {
		err = errSilent
		if !a.alive() {
			return
		}
		id := fmt.Sprint("cluster-", s.next())
		s.clusters[id], err = map[string]simMember{m.name: {m.node, api.RoleServer}}, nil
		a.store(id)
	})
	return err
}

func (a simAgent) Join(_ context.Context, spec api.JoinSpec, _ netip.AddrPort) (_ api.Joined, err error) {
	s, m, server := a.sim, a.machine, a.sim.machineAt(spec.Address)
	id, role, _ := strings.Cut(spec.Token.Reveal(), " ")
	a.closePort()
	s.delay()
	s.locked(func() {
		old, known := s.clusters[id][m.name]
		switch isServing := server.respond != nil && server.cluster == id; {
		case !a.reaches(server) || !isServing:
			err = api.Errorf(api.CodeUnreachable, "no member of the token's cluster answers")
		case known && old.node != m.node && spec.Replace == "":
			err = api.Errorf(api.CodeConflict, "the name is taken")
		default:
			s.clusters[id][m.name] = simMember{m.node, role}
		}
	})
	s.delay()
	s.locked(func() {
		if err == nil && a.alive() {
			a.store(id)
		}
	})
	return api.Joined{}, err
}

// store makes the machine a member, and checks the invariants.
func (a simAgent) store(id string) {
	s, m := a.sim, a.machine
	s.notef("%s stores %s", m.name, id)
	for _, other := range s.machines {
		if other.cluster != "" && other.cluster != id {
			s.t.Errorf("%s is in %s, while %s keeps the state of %s", m.name, id, other.name, other.cluster)
		}
	}
	if role := s.clusters[id][m.name].role; s.isListed(m) != (role == api.RoleServer) {
		s.t.Errorf("%s has the role %s", m.name, role)
	}
	m.cluster = id
	a.serveAsMember()
}

func (a simAgent) serveAsMember() {
	s, m, id := a.sim, a.machine, a.machine.cluster
	admission := &Admission{
		Entries: listedEntries, Ask: a.ask,
		Census: func() Census {
			c := Census{Cluster: id, IsControl: s.isListed(m), Voters: 1, Names: map[string]ipam.NodeID{}}
			s.locked(func() {
				for name, member := range s.clusters[id] {
					c.Names[name], c.HasWorker = member.node, c.HasWorker || member.role == api.RoleNode
				}
			})
			return c
		},
		CreateToken: func(_ context.Context, role string) (api.Secret, error) { return api.Secret(id + " " + role), nil },
	}
	// A wait for a mutex does not let synctest's clock advance, so the requests for tokens queue at a channel.
	turn := make(chan struct{}, 1)
	m.respond = func(ctx context.Context, from Key, r Request) Reply {
		if r.Name != "" {
			turn <- struct{}{}
			defer func() { <-turn }()
		}
		return admission.Respond(ctx, from, r)
	}
}

// start starts a machine's agent. With replace, the agent acts as `cluster join --replace` does.
func (s *simulation) start(m *simMachine, replace bool) {
	s.kill(m)
	binary.BigEndian.PutUint64(m.key[:], s.next())
	s.notef("%s starts", m.name)
	agent := simAgent{s, m, m.key}
	if m.cluster != "" {
		agent.serveAsMember()
		return
	}
	var ctx context.Context
	ctx, m.stop = context.WithCancel(s.t.Context())
	applicant := &Applicant{Entries: listedEntries, Founder: listedEntries[0], Name: m.name, Node: m.node, Key: m.key, Ask: agent.ask, Machine: agent}
	s.agents.Go(func() {
		if replace {
			if _, err := applicant.Join(ctx, api.JoinSpec{Replace: m.name}); err == nil {
				return
			}
		}
		applicant.Run(ctx, func(err error) { s.locked(func() { m.waiting = Describe(err) }) })
	})
}

func (s *simulation) kill(m *simMachine) {
	if m.stop != nil {
		m.stop()
	}
	m.key, m.respond, m.waiting = Key{}, nil, ""
}

// wipe empties a machine's disk. It spares the last listed machine with the state of a cluster that has admitted a worker
// node, because nothing can keep a founder from founding again after that loss.
func (s *simulation) wipe(m *simMachine) {
	holders := 0
	for _, other := range s.machines[:len(listedEntries)] {
		if other.cluster != "" {
			holders++
		}
	}
	if isLast := s.isListed(m) && m.cluster != "" && holders == 1; isLast && s.mayHaveWorker(m.cluster) {
		return
	}
	s.notef("%s is wiped", m.name)
	s.kill(m)
	m.cluster, m.node = "", ipam.NodeID(fmt.Sprint("node-", s.next()))
}

// mayHaveWorker reports whether all listed machines have joined the cluster at some time.
func (s *simulation) mayHaveWorker(id string) bool {
	servers := 0
	for member := range maps.Values(s.clusters[id]) {
		if member.role == api.RoleServer {
			servers++
		}
	}
	return servers == len(listedEntries)
}

func (s *simulation) injectFault() {
	switch m := s.machines[s.rng.IntN(len(s.machines))]; s.rng.IntN(8) {
	case 0:
		s.notef("%s is killed", m.name)
		s.kill(m)
	case 1:
		m.cutOff = !m.cutOff
		s.notef("%s is cut off: %t", m.name, m.cutOff)
	case 2, 3:
		s.wipe(m)
		s.start(m, false)
	default:
		m.cutOff = false
		if m.key == (Key{}) {
			s.start(m, false)
		}
	}
}

// settle ends all faults, and types `cluster join --replace` on each machine that asks for it.
func (s *simulation) settle() error {
	var waiting []error
	for _, m := range s.machines {
		m.cutOff = false
		if mustReplace := strings.Contains(m.waiting, "--replace"); m.key == (Key{}) || m.cluster == "" && mustReplace {
			s.start(m, mustReplace)
		}
		if m.cluster == "" {
			waiting = append(waiting, fmt.Errorf("%s: %s", m.name, m.waiting))
		}
	}
	return errors.Join(waiting...)
}

func (s *simulation) run() {
	for i := range 5 {
		s.machines = append(s.machines, &simMachine{name: fmt.Sprint("m", i), node: ipam.NodeID(fmt.Sprint("node-", s.next()))})
	}
	for _, i := range s.rng.Perm(len(s.machines)) {
		s.locked(func() { s.start(s.machines[i], false) })
		s.delay()
	}
	for range 60 {
		s.locked(s.injectFault)
		s.delay()
	}
	err := errors.New("not settled")
	for end := time.Now().Add(30 * time.Minute); err != nil && time.Now().Before(end); time.Sleep(time.Minute) {
		s.locked(func() { err = s.settle() })
	}
	if err != nil {
		s.t.Errorf("no single cluster after the faults:\n%v", err)
	}
	s.locked(func() {
		for _, m := range s.machines {
			s.kill(m)
		}
	})
	s.agents.Wait()
	if s.t.Failed() {
		s.t.Log(strings.Join(s.log, "\n"))
	}
}

// TestOneClusterThroughFaults checks that there are never two clusters, that the list alone decides the roles, and that all
// machines end up in the cluster.
func TestOneClusterThroughFaults(t *testing.T) {
	t.Parallel()
	refounded := 0
	for seed := range uint64(simulatedSeeds) {
		synctest.Test(t, func(t *testing.T) {
			s := &simulation{t: t, rng: rand.New(rand.NewPCG(seed, 0)), clusters: map[string]map[string]simMember{}}
			s.run()
			if len(s.clusters) > 1 {
				refounded++
			}
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if refounded == 0 {
		t.Error("no seed has wiped a cluster during its founding")
	}
	t.Logf("%d seeds, %d with a second founding after the loss of all state", simulatedSeeds, refounded)
}

const simulatedSeeds = 400
