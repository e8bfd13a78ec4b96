package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// maxGenerationLead is the largest plausible gap between a backup's generation and a surviving node's generation.
// Higher generations are ignored.
const maxGenerationLead = 1000

// survivors describes what is left of a cluster. RestoreServer collects this information from the running members
// before it restores a backup.
type survivors struct {
	generation uint64   // the highest reported generation
	leader     string   // a running leader, or the backup's own server if it runs, or ""
	removed    bool     // whether a member reports the backup's server as removed
	refusal    string   // why a member refuses the server's successor, or ""
	addresses  []string // the known addresses of the backup's server
}

// findSurvivors sends read-only queries to the reachable members listed in a backup, as the node id of the given
// generation. It also verifies that this machine's node-to-node port is free.
func (l *Local) findSurvivors(ctx context.Context, b *Backup, id membership.Identity, generation uint64) (survivors, error) {
	tls, err := b.stageKeys(l.self.Path(stagingDir), id)
	if err != nil {
		return survivors{}, stagingError(err)
	}
	cfg := peer.Config{Listen: l.self.ListenAddress(), TLS: tls, Generation: func() uint64 { return generation }}
	if cfg.Listen.Addr().IsUnspecified() {
		cfg.Advertise = l.self.Advertised()
	}
	port, err := peer.New(cfg)
	if err != nil {
		return survivors{}, api.Errorf(api.CodeConflict, "%w", err).WithHint(membership.PortTakenHint(l.self.ListenAddress()))
	}
	defer port.Close()
	s := &survey{port: port, backup: b, own: l.self.Advertised().String(), isSuccessor: id.ID != b.Node}
	asking, cancel := context.WithTimeout(ctx, cmp.Or(l.SurveyTimeout, askTimeout))
	defer cancel()
	if !s.isSuccessor {
		s.askOriginal(asking, b.Server.Address)
	}
	for m := range b.state.Nodes() {
		f, _ := b.state.Facts(m.ID)
		isPeer := !m.Removed && m.ID != b.Node
		dialable := !f.Hidden && m.Role != ipam.RoleRouter
		if isPeer && dialable {
			s.tasks.Go(func() { s.askMember(asking, m) })
		}
	}
	s.tasks.Wait()
	return s.survivors, ctx.Err()
}

type survey struct {
	port   *peer.Port
	backup *Backup
	own    string // this machine's address
	tasks  sync.WaitGroup

	isSuccessor bool // the queries come from a new ID

	mu sync.Mutex // guards survivors
	survivors
}

func (s *survey) askMember(ctx context.Context, m ipam.Node) {
	if m.Address == s.own {
		return
	}
	if s.whoAmI(ctx, m.ID, m.Address) != nil {
		return
	}
	c := client.NewRelay(client.Relay{HTTP: s.port.HTTPClient(m.ID), Base: "https://" + m.Address, Name: m.Name})
	switch stats, err := c.RaftStats(ctx); {
	case err == nil && stats.State == "leader":
		s.setLeader(m.Name, m.Address)
	case api.CodeOf(err) == api.CodeNoLeader && s.isSuccessor: // This code refuses an unknown node, which only a member with a leader does.
		s.setRefusal(fmt.Sprintf("%v: the leader of %s", peer.ErrControlNodeLeft, m.Name))
	}
	peers, _ := c.RaftPeers(ctx) // fails while the member is starting
	for _, p := range peers {
		if p.ID == string(s.backup.Node) {
			s.askOriginal(ctx, peer.HostPort(p.Address))
		}
	}
}

// askOriginal checks in the background whether the original server, which made the backup, is still running at the
// given address. If the server answers, it is recorded in s.leader.
func (s *survey) askOriginal(ctx context.Context, address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if address == "" || address == s.own || slices.Contains(s.addresses, address) {
		return
	}
	s.addresses = append(s.addresses, address)
	s.tasks.Go(func() {
		if s.whoAmI(ctx, s.backup.Node, address) == nil {
			s.setLeader(s.backup.Server.Name, address)
		}
	})
}

// whoAmI calls the WhoAmI RPC to ask a node whether the server being restored is still a member, and records the answer.
// Both an answer and a refusal include the node's generation number. The highest plausible one is kept in s.generation.
func (s *survey) whoAmI(ctx context.Context, id ipam.NodeID, address string) error {
	answer, err := peerapi.NewClient(s.port.HTTPClient(id), "https://"+address, id.Short()).WhoAmI(ctx)
	if refused, ok := errors.AsType[*peer.RefusedError](err); ok {
		answer.Generation = membership.IncarnationOf(refused.Generation).Generation
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if answer.Generation <= s.backup.Info.Generation+maxGenerationLead {
		s.generation = max(s.generation, answer.Generation)
	}
	s.removed = s.removed || errors.Is(err, ipam.ErrNodeRemoved) || answer.Membership == peerapi.Removed
	s.refusal = cmp.Or(controlNodeRefusal(err), s.refusal)
	return err
}

func (s *survey) setRefusal(refusal string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusal = cmp.Or(s.refusal, refusal)
}

func (s *survey) setLeader(name, address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leader = name + " at " + address
}
