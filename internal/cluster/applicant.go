package cluster

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"net/netip"
	"os"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/bootstrap"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
)

// FormerMemberFile is a marker that a reset leaves in the data directory. It keeps the agent from joining by itself the
// cluster that the machine has just left. It has the content of recovery.ResetFile: if that names a cluster, the agent
// joins any other listed cluster.
const FormerMemberFile = "former-member"

// loadApplicant prepares the machine for the cluster that its configuration lists, if it lists one.
func (l *Local) loadApplicant() (err error) {
	c := l.Config().Cluster
	if len(c.Join) == 0 {
		return nil
	}
	if l.listed, err = bootstrap.NewClient(bootstrap.SecretFile(c.SecretFile), l.LocalAddress); err != nil {
		return err
	}
	abandoned, _ := os.ReadFile(l.Path(FormerMemberFile)) // An unreadable marker counts as an empty one.
	l.applicant = &bootstrap.Applicant{
		List: l.listed.List(c.Entries()), Founder: c.FounderEntry(), Abandoned: string(abandoned),
		Name: l.Identity().Name, Node: l.Identity().ID, Key: l.listed.Key(), Machine: applicantMachine{l},
	}
	return nil
}

// JoinsByItself reports whether the configuration lists a cluster, and this machine has never been a member or has given
// up one of two rival clusters.
func (l *Local) JoinsByItself() bool {
	if l.applicant == nil {
		return false
	}
	_, err := os.Lstat(l.Path(FormerMemberFile))
	return errors.Is(err, fs.ErrNotExist) || l.applicant.Abandoned != ""
}

// Apply founds or joins the listed cluster; see bootstrap.Applicant.Run. It also returns if a command has made this machine a
// member of any cluster. Each attempt begins with a call of checkKernel.
func (l *Local) Apply(ctx context.Context, checkKernel func() error, report func(error)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-l.Initialized:
			cancel()
		case <-ctx.Done():
		}
	}()
	check := func() error {
		if err := l.checkName(); err != nil {
			return err
		}
		return checkKernel()
	}
	l.applicant.Run(ctx, check, func(reason error) {
		if !l.HasCluster() {
			report(reason)
		}
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applicantPort.close()
}

// checkName returns an error while the node lacks a name of its own. A template's host is called localhost until DHCP or
// cloud-init names it.
func (l *Local) checkName() error {
	if err := l.FollowHostName(); err != nil {
		return err
	}
	name := l.Identity().Name
	if label, _, _ := strings.Cut(name, "."); !strings.EqualFold(label, "localhost") {
		return nil
	}
	fix := hint.AsRoot("hostnamectl set-hostname NAME")
	if l.Config().NodeName != "" {
		fix = hint.SetConfig("node-name", "NAME")
	}
	return api.Errorf(api.CodeNotInitialized, "waiting for a host name other than %s, because a node cannot be renamed later", name).WithHint(fix.Quoted())
}

// joinListed is Join without an address.
func (l *Local) joinListed(ctx context.Context, s api.JoinSpec) (api.Joined, error) {
	switch {
	case l.applicant == nil:
		return api.Joined{}, api.Errorf(api.CodeInvalid, "no address is given, and the configuration has no cluster.join").
			WithHint("name a control node: `stellar cluster join --ssh USER@SERVER`")
	case l.HasCluster():
		return l.Joiner.Membership(s)
	}
	if err := l.FollowHostName(); err != nil { // The request for a token has the name too.
		return api.Joined{}, err
	}
	return l.applicant.Join(ctx, s)
}

// applicantMachine implements bootstrap.Machine.
type applicantMachine struct{ *Local }

func (m applicantMachine) Listen(ctx context.Context, respond bootstrap.Responder) error {
	secret := bootstrap.SecretFile(m.Config().Cluster.SecretFile)
	if err := secret.Check(); err != nil {
		return err
	}
	m.PreferListed(ctx, m.Config().Cluster.Entries())
	m.mu.Lock()
	defer m.mu.Unlock()
	at := m.ListenAddress()
	switch {
	case m.staged || m.HasCluster():
		return errRestarting
	case m.applicantPort.listensAt(at):
		return nil
	case !at.IsValid():
		return m.NoAddressError()
	}
	m.applicantPort.close()
	tls, err := m.OpenTLS()
	if err != nil {
		return err
	}
	port, err := peer.New(peer.Config{
		Listen: at, Advertise: m.LocalAddress(), TLS: tls, Certificate: &m.listed.Certificate, Logger: m.Logger(),
		Admit: func(peer.Peer) error { return peer.ErrNotServed },
	})
	if err != nil {
		return api.Errorf(api.CodeConflict, "%v", err).WithHint(membership.PortTakenHint(at))
	}
	port.HandleJoin(withBootstrap(http.NotFoundHandler(), port, secret, respond))
	m.applicantPort = runApplicantPort(ctx, port, at)
	return nil
}

func (m applicantMachine) Found(ctx context.Context) error {
	network := m.Config().Cluster.NetworkPrefix()
	return m.Init(ctx, api.ClusterSpec{Network: network, AutoNetwork: !network.IsValid()})
}

func (m applicantMachine) Join(ctx context.Context, s api.JoinSpec, reached netip.AddrPort) (api.Joined, error) {
	if err := m.beginAdmission(); err != nil {
		return api.Joined{}, err
	}
	defer m.mu.Unlock()
	return m.Joiner.JoinBySecret(ctx, s, reached)
}

// withBootstrap adds the requests by secret to a handler for joining machines.
func withBootstrap(others http.Handler, port *peer.Port, secret bootstrap.SecretFile, respond bootstrap.Responder) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST "+bootstrap.Path, bootstrap.Handler(port, secret, respond))
	mux.Handle("/", others)
	return mux
}
