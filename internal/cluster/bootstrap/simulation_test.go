package bootstrap

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// The simulation runs the real Applicant, Admission and Search on five simulated machines, of which the first three are
// listed. A cluster is a registry of its members, which is available while a control node with the cluster's state runs.
// Every message and every write takes a random time, so the faults hit each step of a founding and a join.

const (
	simMachines = 5
	simListed   = 3
	// sharedName has a DNS record for each listed machine.
	sharedName = "control.example.com:9640"
)

// simLayout is the content of the configuration.
type simLayout struct {
	entries []string
	founder string
}

var (
	byAddress      = simLayout{[]string{addressOf(0), addressOf(1), addressOf(2)}, addressOf(0)}
	byHostName     = simLayout{[]string{hostNameOf(0), hostNameOf(1), hostNameOf(2)}, hostNameOf(0)}
	bySharedName   = simLayout{[]string{sharedName, addressOf(0)}, addressOf(0)}
	onlySharedName = simLayout{[]string{sharedName}, sharedName}
)

func addressOf(i int) string  { return fmt.Sprintf("192.0.2.%d:9640", 10+i) }
func hostNameOf(i int) string { return fmt.Sprintf("m%d.example.com:9640", i) }

type simMember struct {
	node ipam.NodeID
	role string
}

type simMachine struct {
	index int
	name  string
	// These three fields are the machine's disk.
	node      ipam.NodeID
	cluster   string
	abandoned string

	records [simListed]bool // the DNS records that the machine's resolver has

	key     Key                // zero while the agent is stopped
	stop    context.CancelFunc // kills the agent
	respond Responder          // nil while the port is closed
	search  *Search            // nil unless the agent runs as a member
	cutOff  bool
	waiting string // the agent's last report
}

type simulation struct {
	t      *testing.T
	agents sync.WaitGroup

	mu     sync.Mutex // guards the fields below, and all machines
	rng    *rand.Rand
	layout simLayout
	// hasPartialName is true if sharedName may lack some records. No machine can then know the whole list.
	hasPartialName bool
	machines       []*simMachine
	clusters       map[string]map[string]simMember // by ID and name
	serial         uint64
	log            []string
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

func (s *simulation) machineAt(address string) *simMachine {
	return s.machines[slices.IndexFunc(s.machines, func(m *simMachine) bool { return address == addressOf(m.index) || address == hostNameOf(m.index) })]
}

func (m *simMachine) isListed() bool { return m.index < simListed }

func (s *simulation) isControl(m *simMachine) bool {
	return m.cluster != "" && s.clusters[m.cluster][m.name].role == api.RoleServer
}

func (s *simulation) controls(id string) (count int) {
	for member := range maps.Values(s.clusters[id]) {
		if member.role == api.RoleServer {
			count++
		}
	}
	return count
}

// simAgent is one start of a machine's agent. It implements Machine.
type simAgent struct {
	sim     *simulation
	machine *simMachine
	key     Key
	done    <-chan struct{} // closed when the agent is killed
}

func (a simAgent) alive() bool { return a.machine.key == a.key }

func (a simAgent) reaches(to *simMachine) bool {
	return a.alive() && (to == a.machine || !to.cutOff && !a.machine.cutOff)
}

func (a simAgent) list() List {
	return List{Entries: a.sim.layout.entries, Resolve: a.resolve, Ask: a.ask}
}

func (a simAgent) resolve(_ context.Context, entry string) (addresses []string, err error) {
	a.sim.locked(func() {
		for i, hasRecord := range a.machine.records {
			if entry == addressOf(i) || hasRecord && entry == hostNameOf(i) {
				addresses = append(addresses, entry)
			} else if hasRecord && entry == sharedName {
				addresses = append(addresses, addressOf(i))
			}
		}
	})
	if len(addresses) == 0 {
		return nil, errUnresolved
	}
	return addresses, nil
}

func (a simAgent) ask(ctx context.Context, address string, r Request) Answer {
	s, to, silence := a.sim, a.sim.machineAt(address), Answer{Address: address, Err: errSilent}
	var respond Responder
	answer := Answer{Address: address, At: netip.MustParseAddrPort("192.0.2.1:9640")}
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
	m.cluster = id
	for _, other := range s.machines[:simListed] {
		if other.cluster != "" && other.cluster != id && !s.hasPartialName {
			s.t.Errorf("%s is in %s, while %s keeps the state of %s", m.name, id, other.name, other.cluster)
		}
	}
	mayBeWorker := !m.isListed() || s.hasPartialName
	if isControl := s.isControl(m); isControl && !m.isListed() || !isControl && !mayBeWorker {
		s.t.Errorf("%s has the role %s", m.name, s.clusters[id][m.name].role)
	}
	a.serveAsMember()
}

func (a simAgent) census(id string) Census {
	s := a.sim
	s.mu.Lock()
	defer s.mu.Unlock()
	c := Census{Cluster: id, IsControl: s.isControl(a.machine), Voters: s.controls(id), Members: map[string]Member{}}
	for _, m := range s.machines {
		if member, ok := s.clusters[id][m.name]; ok {
			c.Members[m.name] = Member{Node: member.node, Address: addressOf(m.index), Votes: member.role == api.RoleServer, IsDead: member.node != m.node}
			c.HasWorker = c.HasWorker || member.role == api.RoleNode
		}
	}
	return c
}

func (a simAgent) standing(id string) Standing {
	s := a.sim
	s.mu.Lock()
	defer s.mu.Unlock()
	leads := func(m *simMachine) bool { return m.cluster == id && s.isControl(m) && m.search != nil && a.reaches(m) }
	return Standing{Caller: Caller{Name: a.machine.name, Cluster: id}, IsControl: s.isControl(a.machine), HasLeader: slices.ContainsFunc(s.machines, leads)}
}

func (a simAgent) identify(_ context.Context, address string) (occupant Occupant) {
	s, to := a.sim, a.sim.machineAt(address)
	s.locked(func() {
		switch {
		case !a.reaches(to) || to.respond == nil:
		case to.cluster != a.machine.cluster:
			occupant.IsStranger = true
		case !s.isControl(to):
			occupant.Worker = to.name
		}
	})
	return occupant
}

func (a simAgent) serveAsMember() {
	s, m, id := a.sim, a.machine, a.machine.cluster
	admission := &Admission{
		List: a.list(), Census: func() Census { return a.census(id) }, Release: func(ipam.NodeID) error { return nil },
		CreateToken: func(_ context.Context, role string) (api.Secret, error) { return api.Secret(id + " " + role), nil },
	}
	search := &Search{List: a.list(), Standing: func() Standing { return a.standing(id) }, Identify: a.identify}
	// A wait for a mutex does not let synctest's clock advance, so the requests for tokens queue at a channel.
	turn := make(chan struct{}, 1)
	m.search, m.respond = search, search.Observing(func(ctx context.Context, from Key, r Request) Reply {
		if r.Name != "" {
			turn <- struct{}{}
			defer func() { <-turn }()
		}
		return admission.Respond(ctx, from, r)
	})
	ctx, cancel := context.WithCancel(s.t.Context())
	s.agents.Go(func() { search.Run(ctx) })
	s.agents.Go(func() {
		<-a.done
		cancel()
	})
}

// simCommand is what an operator types on a machine without a cluster.
type simCommand int

const (
	typeNothing simCommand = iota
	typeReplace            // `cluster join --replace`
	typeInit               // `cluster init`
)

// start starts a machine's agent, which first runs the operator's command.
func (s *simulation) start(m *simMachine, command simCommand) {
	s.kill(m)
	binary.BigEndian.PutUint64(m.key[:], s.next())
	s.notef("%s starts", m.name)
	var ctx context.Context
	ctx, m.stop = context.WithCancel(s.t.Context())
	agent := simAgent{s, m, m.key, ctx.Done()}
	if m.cluster != "" {
		agent.serveAsMember()
		return
	}
	applicant := &Applicant{List: agent.list(), Founder: s.layout.founder, Abandoned: m.abandoned, Name: m.name, Node: m.node, Key: m.key, Machine: agent}
	s.agents.Go(func() {
		err := errSilent
		switch command {
		case typeReplace:
			_, err = applicant.Join(ctx, api.JoinSpec{Replace: m.name})
		case typeInit:
			err = agent.Found(ctx)
		case typeNothing:
		}
		if err != nil {
			applicant.Run(ctx, func() error { return nil }, func(err error) { s.locked(func() { m.waiting = Describe(err) }) })
		}
	})
}

func (s *simulation) kill(m *simMachine) {
	if m.stop != nil {
		m.stop()
	}
	m.key, m.respond, m.search, m.waiting = Key{}, nil, nil, ""
}

// reinstall empties a machine's disk, and boots the machine.
func (s *simulation) reinstall(m *simMachine, abandoned string) {
	s.notef("%s is wiped", m.name)
	m.cluster, m.node, m.abandoned = "", ipam.NodeID(fmt.Sprint("node-", s.next())), abandoned
	s.start(m, typeNothing)
}

// newSimulation returns machines that are off, and whose resolvers have all records.
func newSimulation(t *testing.T, seed uint64, layout simLayout) *simulation {
	s := &simulation{t: t, rng: rand.New(rand.NewPCG(seed, 0)), layout: layout, clusters: map[string]map[string]simMember{}}
	for i := range simMachines {
		node := ipam.NodeID(fmt.Sprint("node-", s.next()))
		s.machines = append(s.machines, &simMachine{index: i, name: fmt.Sprint("m", i), node: node, records: allRecords})
	}
	return s
}

var allRecords = [simListed]bool{true, true, true}

// boot starts all machines in a random order.
func (s *simulation) boot() {
	for _, i := range s.rng.Perm(len(s.machines)) {
		s.locked(func() { s.start(s.machines[i], typeNothing) })
		s.delay()
	}
}

// end stops all agents, and prints the log of a failed run.
func (s *simulation) end() {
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
