package cluster

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/bootstrap"
	"stellar.io/stellar/internal/cluster/joining"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/cluster/recovery"
	"stellar.io/stellar/ipam"
)

// tokenTimeout lets a control node without a leader give that reason before the applicant's request times out.
const tokenTimeout = 5 * time.Second

// listedMember uses the list of control nodes in a member's configuration: it admits machines by the secret, looks for its
// cluster at those addresses, and reports where the list and the cluster disagree.
type listedMember struct {
	member    *membership.Member
	admitter  *joining.Admitter
	client    *bootstrap.Client
	admission *bootstrap.Admission
	search    *bootstrap.Search
}

func newListedMember(member *membership.Member, admitter *joining.Admitter, watcher *recovery.Watcher, client *bootstrap.Client) *listedMember {
	l := &listedMember{member: member, admitter: admitter, client: client}
	list := client.List(member.Config().Cluster.Entries())
	l.admission = &bootstrap.Admission{List: list, Census: l.census, CreateToken: l.createToken, Release: watcher.ExcuseFromReclaim}
	l.search = &bootstrap.Search{List: list, Standing: l.standing, Identify: l.identify}
	return l
}

// handler adds the admission by secret to the handler for joining machines.
func (l *listedMember) handler(others http.Handler) http.Handler {
	return withBootstrap(others, l.member.Port, bootstrap.SecretFile(l.member.Config().Cluster.SecretFile), l.search.Observing(l.admission.Respond))
}

func (l *listedMember) census() bootstrap.Census {
	own, _ := l.member.TLS.Identity()
	voters, peers := l.member.Voters(), l.member.Monitored()
	c := bootstrap.Census{
		Cluster: own.Cluster, IsControl: own.Role == pki.RoleServer && l.member.CutOff() == nil,
		Voters: len(voters), Members: map[string]bootstrap.Member{},
	}
	l.member.Store.View(func(s *ipam.State) {
		for n := range s.Nodes() {
			if !n.Removed {
				c.Members[n.Name] = bootstrap.Member{Node: n.ID, Address: n.Address, Votes: slices.Contains(voters, n.Name), IsDead: membership.IsSilent(peers.Of(n.ID))}
				c.HasWorker = c.HasWorker || n.Role == ipam.RoleNode
			}
		}
	})
	return c
}

var errNoLeader = api.Errorf(api.CodeNoLeader, "the cluster has no leader").WithHint("if this lasts, `stellar status` on that node shows the cause")

func (l *listedMember) createToken(ctx context.Context, role string) (api.Secret, error) {
	if l.member.Store.QuickStats().Leader == "" {
		return "", errNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	token, err := l.admitter.CreateToken(ctx, api.TokenSpec{Role: role, TTL: bootstrap.TokenLife})
	switch api.CodeOf(err) {
	case api.CodeNoLeader, api.CodeUnknownOutcome, api.CodeTimeout: // A token that nobody has received does no harm.
		return "", errNoLeader
	}
	return token, err
}

func (l *listedMember) standing() bootstrap.Standing {
	own, _ := l.member.TLS.Identity()
	return bootstrap.Standing{
		Caller:    bootstrap.Caller{Name: own.Name, Cluster: own.Cluster},
		IsControl: own.Role == pki.RoleServer, HasLeader: l.member.Store.QuickStats().Leader != "", IsRemoved: l.member.Removed() != nil,
	}
}

// identify implements bootstrap.Search.Identify. Without a leader, it also remembers the address for the member that
// answers there.
func (l *listedMember) identify(ctx context.Context, address string) (occupant bootstrap.Occupant) {
	other, err := l.member.Port.Identify(ctx, l.client.Dialable(ctx, address))
	if err != nil {
		occupant.IsStranger = errors.Is(err, pki.ErrUntrusted) || errors.Is(err, pki.ErrOtherCluster)
		return occupant
	}
	if other.Role == pki.RoleNode {
		occupant.Worker = other.Name
	}
	if other.Node != l.member.Identity().ID && l.member.Store.QuickStats().Leader == "" {
		l.member.Book.Typed(other.Node, address, other.Role == pki.RoleServer)
		if err := l.member.Book.Save(); err != nil {
			l.member.Logger().Debug("cannot save the address of a listed control node", "address", address, "err", err)
		}
	}
	return occupant
}

// report adds a check to `stellar status` if the list and the cluster disagree.
func (l *listedMember) report(add membership.AddCheck) {
	if problem, fix := l.search.Rival(); problem != "" {
		add(cause.CheckClusterJoin, api.Err, problem, fix)
	}
	if worker := l.search.ListedWorker(); worker != "" {
		add(cause.CheckListedWorker, api.Warn, "cluster.join lists "+worker+" as a control node, but it is a worker node",
			"on a control node: "+hint.AsRoot("stellar raft promote "+worker).Elsewhere().Quoted())
	}
}
