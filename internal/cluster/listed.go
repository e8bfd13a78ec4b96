package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/bootstrap"
	"stellar.io/stellar/internal/cluster/joining"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

const (
	// searchInterval is how often a member without a leader tries the listed addresses.
	searchInterval = 10 * time.Second
	// tokenTimeout lets a control node without a leader give that reason before the applicant's request times out.
	tokenTimeout = 5 * time.Second
)

// listedMember uses the list of control nodes in a member's configuration: it admits machines by the secret,
// and looks for its cluster at those addresses.
type listedMember struct {
	member   *membership.Member
	admitter *joining.Admitter
	client   *bootstrap.Client

	foreign atomic.Pointer[bootstrap.Answer] // of a listed machine in another cluster, at the last search
}

// handler adds the admission by secret to the handler for joining machines.
func (l *listedMember) handler(others http.Handler) http.Handler {
	c := l.member.Config().Cluster
	admission := &bootstrap.Admission{Entries: c.Entries(), Ask: l.client.Ask, Census: l.census, CreateToken: l.createToken}
	return withBootstrap(others, l.member.Port, bootstrap.SecretFile(c.SecretFile), admission.Respond)
}

func (l *listedMember) census() bootstrap.Census {
	own, _ := l.member.TLS.Identity()
	c := bootstrap.Census{
		Cluster: own.Cluster, IsControl: own.Role == pki.RoleServer && l.member.CutOff() == nil,
		Voters: len(l.member.Voters()), Names: map[string]ipam.NodeID{},
	}
	l.member.Store.View(func(s *ipam.State) {
		for n := range s.Nodes() {
			if !n.Removed {
				c.Names[n.Name], c.HasWorker = n.ID, c.HasWorker || n.Role == ipam.RoleNode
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

// search tries the listed addresses whenever this member knows no leader, until ctx ends.
func (l *listedMember) search(ctx context.Context) error {
	for chans.Wait(ctx, chans.NextTick(searchInterval)) {
		var foreign *bootstrap.Answer
		if l.member.Store.QuickStats().Leader == "" {
			for _, entry := range l.member.Config().Cluster.Entries() {
				if answer, isForeign := l.try(ctx, entry); isForeign {
					foreign = &answer
				}
			}
		}
		l.foreign.Store(foreign)
	}
	return nil
}

// try remembers the entry as an address of the member that answers there. It also reports whether a machine of another
// cluster answers instead.
func (l *listedMember) try(ctx context.Context, entry string) (answer bootstrap.Answer, isForeign bool) {
	other, err := l.member.Port.Identify(ctx, entry)
	if errors.Is(err, pki.ErrUntrusted) || errors.Is(err, pki.ErrOtherCluster) {
		answer = l.client.Ask(ctx, entry, bootstrap.Request{}) // A machine without a cluster has an unknown certificate too.
		return answer, answer.Cluster != "" && answer.Cluster != l.member.ClusterID()
	}
	if err == nil && other.Node != l.member.Identity().ID {
		l.member.Book.Typed(other.Node, entry, other.Role == pki.RoleServer)
		if err := l.member.Book.Save(); err != nil {
			l.member.Logger().Debug("cannot save the address of a listed control node", "address", entry, "err", err)
		}
	}
	return answer, false
}

// report adds a check to `stellar status` if a listed machine is in another cluster.
func (l *listedMember) report(add membership.AddCheck) {
	if a := l.foreign.Load(); a != nil {
		add(cause.CheckClusterJoin, api.Err, fmt.Sprintf("the listed control node %s is in another cluster, %.12s", a.Entry, a.Cluster),
			"if other control nodes still have this cluster, reset that node; if all were reinstalled, restore a backup there: "+
				hint.AsRoot("stellar cluster restore FILE").Elsewhere().Quoted()+
				"; if there is no backup, move this machine to the new cluster: "+hint.AsRoot("stellar agent reset", "stellar cluster join").Quoted())
	}
}
