package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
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
	removedBy  string   // a member that reports the backup's server as removed
	addresses  []string // the known addresses of the backup's server
}

// findSurvivors sends read-only queries to the reachable members listed in a backup, using the certificate in tls. It
// also verifies that this machine's node-to-node port is free.
func (l *Local) findSurvivors(ctx context.Context, b *Backup, tls *pki.Store) (survivors, error) {
	cfg := peer.Config{Listen: l.self.ListenAddress(), TLS: tls}
	if cfg.Listen.Addr().IsUnspecified() {
		cfg.Advertise = l.self.Advertised()
	}
	port, err := peer.New(cfg)
	if err != nil {
		return survivors{}, api.Errorf(api.CodeConflict, "%w", err).WithHint(membership.PortTakenHint(l.self.ListenAddress()))
	}
	defer port.Close()
	s := &survey{port: port, backup: b, own: l.self.Advertised().String()}
	asking, cancel := context.WithTimeout(ctx, cmp.Or(l.SurveyTimeout, askTimeout))
	defer cancel()
	s.askOriginal(asking, b.Server.Address)
	for m := range b.state.Nodes() {
		f, _ := b.state.Facts(m.ID)
		isPeer := !m.Removed && m.ID != b.Node
		dialable := !f.Hidden && m.Role != ipam.RoleRouter
		if isPeer && dialable {
			s.tasks.Go(func() { s.askMember(asking, m) })
		}
	}
	s.tasks.Wait()
	if s.removedBy != "" {
		return survivors{}, api.Errorf(api.CodeConflict, "%s says that server %s was removed from the cluster after this backup", s.removedBy, b.Server.Name).
			WithHint("restore the backup of a server that is still a member, or join this machine as a new one")
	}
	return s.survivors, ctx.Err()
}

type survey struct {
	port   *peer.Port
	backup *Backup
	own    string // this machine's address
	tasks  sync.WaitGroup

	mu sync.Mutex // guards survivors
	survivors
}

func (s *survey) askMember(ctx context.Context, m ipam.Node) {
	if m.Address == s.own {
		return
	}
	answer, err := s.whoAmI(ctx, m.ID, m.Address)
	if errors.Is(err, ipam.ErrNodeRemoved) || err == nil && answer.Membership == peerapi.Removed {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.removedBy = m.Name
		return
	}
	if err != nil {
		return
	}
	c := client.NewRelay(client.Relay{HTTP: s.port.HTTPClient(m.ID), Base: "https://" + m.Address, Name: m.Name})
	if stats, err := c.RaftStats(ctx); err == nil && stats.State == "leader" {
		s.setLeader(m.Name, m.Address)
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
		if _, err := s.whoAmI(ctx, s.backup.Node, address); err == nil {
			s.setLeader(s.backup.Server.Name, address)
		}
	})
}

// whoAmI calls the WhoAmI RPC to ask a node whether the server being restored is still a member. The answer includes
// the node's generation number, and the highest plausible number is kept in s.generation.
func (s *survey) whoAmI(ctx context.Context, id ipam.NodeID, address string) (peerapi.Standing, error) {
	answer, err := peerapi.NewClient(s.port.HTTPClient(id), "https://"+address, id.Short()).WhoAmI(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && answer.Generation <= s.backup.Info.Generation+maxGenerationLead {
		s.generation = max(s.generation, answer.Generation)
	}
	return answer, err
}

func (s *survey) setLeader(name, address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leader = name + " at " + address
}
