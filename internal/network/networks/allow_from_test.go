package networks

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// levelMembers applies proposals to a state, and refuses those above the level of its oldest member.
type levelMembers struct {
	Members
	state *ipam.State
	level int
}

func newLevelMembers(t *testing.T, level int) *levelMembers {
	t.Helper()
	m := &levelMembers{state: ipam.New(), level: level}
	c := ipam.InitCluster{ClusterID: strings.Repeat("a", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22}
	if err := m.Propose(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *levelMembers) View(f func(*ipam.State)) { f(m.state) }

func (m *levelMembers) Propose(_ context.Context, c ipam.Command, more ...ipam.Command) error {
	data, err := ipam.Envelope{Commands: append([]ipam.Command{c}, more...)}.Encode()
	if err != nil {
		return err
	}
	if level, _, _ := ipam.EntryLevel(data); level > m.level {
		return membership.Outcome(raftstore.ErrOldMember)
	}
	out, err := m.state.Apply(m.state.Index()+1, data)
	if err != nil {
		return err
	}
	return out.Results[0].Err
}

func createStaging(internal bool, a ipam.AllowFrom) ipam.CreateNetwork {
	return ipam.CreateNetwork{Name: "staging", Prefix: netip.MustParsePrefix("10.99.0.0/16"), SubnetBits: 26, Namespaces: "default", Internal: internal, AllowFrom: a}
}

func wantNotice(t *testing.T, name, got, suffix string) {
	t.Helper()
	if !strings.HasSuffix(got, suffix) || (got == "") != (suffix == "") {
		t.Errorf("%s: notice %q, want one that ends in %q", name, got, suffix)
	}
}

func TestCreateAllowFrom(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name     string
		level    int
		internal bool
		in, want ipam.AllowFrom
		notice   string
	}{
		{"default", 3, false, "", ipam.AllowNone, ""},
		{"internal", 3, true, "", ipam.AllowNone, ""},
		{"named", 3, true, ipam.AllowAny, ipam.AllowAny, ""},
		{"old member", 2, false, "", ipam.AllowAny, "stellar network set staging --allow-from none"},
		{"old member, internal", 2, true, "", ipam.AllowAny, "stellar network set staging --allow-from none"},
	} {
		m := newLevelMembers(t, tt.level)
		notice, err := proposeCreate(t.Context(), m, createStaging(tt.internal, tt.in))
		if got := m.state.AllowFrom("staging"); err != nil || got != tt.want {
			t.Errorf("%s: got %s (%v), want %s", tt.name, got, err, tt.want)
		}
		wantNotice(t, tt.name, notice, tt.notice)
		m.level = ipam.Level
		if _, err := proposeCreate(t.Context(), m, createStaging(tt.internal, "")); err != nil || m.state.AllowFrom("staging") != tt.want {
			t.Errorf("%s, created again: got %s (%v)", tt.name, m.state.AllowFrom("staging"), err)
		}
	}
	m := newLevelMembers(t, 2)
	_, err := proposeCreate(t.Context(), m, createStaging(false, ipam.AllowPrivate))
	if _, created := m.state.Network("staging"); created || !errors.Is(err, raftstore.ErrOldMember) {
		t.Errorf("named sources with an old member: created %t, %v", created, err)
	}
}

func TestSetInternalAllowFrom(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                  string
		level                 int
		wasInternal, internal bool
		was, in, want         ipam.AllowFrom
		notice                string
	}{
		{"becomes internal", 3, false, true, ipam.AllowPrivate, "", ipam.AllowNone, "staging --allow-from private"},
		{"becomes internal with sources", 3, false, true, ipam.AllowAny, ipam.AllowPrivate, ipam.AllowPrivate, ""},
		{"becomes internal with an old member", 2, false, true, "", "", ipam.AllowAny, "staging --allow-from none"},
		{"stays internal", 3, true, true, ipam.AllowPrivate, "", ipam.AllowPrivate, "staging --allow-from none"},
		{"stops being internal", 3, true, false, ipam.AllowNone, "", ipam.AllowNone, ""},
		{"was never internal", 3, false, false, ipam.AllowNone, "", ipam.AllowNone, ""},
	} {
		m := newLevelMembers(t, tt.level)
		if err := m.Propose(t.Context(), createStaging(tt.wasInternal, tt.was)); err != nil {
			t.Fatal(err)
		}
		notice, err := proposeSet(t.Context(), m, ipam.SetNetwork{Name: "staging", Internal: &tt.internal, AllowFrom: tt.in})
		if got := m.state.AllowFrom("staging"); err != nil || got != tt.want || m.state.Access("staging").Internal != tt.internal {
			t.Errorf("%s: got %s (%v), want %s", tt.name, got, err, tt.want)
		}
		wantNotice(t, tt.name, notice, tt.notice)
	}
}

// TestProjectAllowFrom checks that a project's new networks are closed with either engine, also behind a router, and that
// existing networks keep their sources.
func TestProjectAllowFrom(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, state: state(t)}
	m, stop := c.start(t.TempDir())
	defer stop()
	backend := c.backend(m)
	up := func(docker bool, network string) {
		t.Helper()
		spec := shop(api.ProjectNetwork{Name: "opened"}, api.ProjectNetwork{Name: network})
		spec.Docker = docker
		if _, err := backend.UpProject(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
		c.View(func(s *ipam.State) {
			if got := s.AllowFrom(network); got != ipam.AllowNone {
				t.Errorf("%s accepts %s, want none", network, got)
			}
		})
	}
	propose := func(command ipam.Command) {
		t.Helper()
		if err := c.Propose(t.Context(), command); err != nil {
			t.Fatal(err)
		}
	}
	notes := func() (notes []string) {
		c.View(func(s *ipam.State) {
			notes = OpenToLAN(s, []string{ipam.DefaultNetwork, "opened", "of-docker", "opened"})
		})
		return notes
	}
	up(false, "of-nerdctl")
	propose(ipam.SetNetwork{Name: "opened", AllowFrom: ipam.AllowPrivate})
	up(true, "of-docker")
	wantNotice(t, "without a router", strings.Join(notes(), "\n"), "stellar network set opened --allow-from none")
	if got := notes(); len(got) != 1 {
		t.Errorf("got the notes %q, want one", got)
	}

	propose(ipam.Set{Key: ipam.SettingRouter + string(node), Value: "192.0.2.254"})
	up(true, "behind-router")
	wantNotice(t, "with a router", strings.Join(notes(), "\n"), "")
}

// withoutServerRole refuses what only a server may propose.
type withoutServerRole struct{ *levelMembers }

func (m withoutServerRole) Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error {
	if _, denied := c.(ipam.SetNetwork); denied {
		return api.Errorf(api.CodeDenied, "denied")
	}
	return m.levelMembers.Propose(ctx, c, more...)
}

// TestClosedProjectWithOldMember: while a member has level 4, a server closes the new networks itself, and another node says how to.
func TestClosedProjectWithOldMember(t *testing.T) {
	t.Parallel()
	c := ipam.UpProject{Node: node, Project: "shop", Namespace: "default", Closed: true, Networks: []ipam.ProjectNetwork{{Name: "front"}}}
	server := &levelMembers{state: state(t), level: 4}
	if notices, err := proposeUpProject(t.Context(), server, c); err != nil || notices != nil || server.state.AllowFrom("front") != ipam.AllowNone {
		t.Errorf("on a server, the network accepts %s: %q, %v", server.state.AllowFrom("front"), notices, err)
	}
	notices, err := proposeUpProject(t.Context(), withoutServerRole{&levelMembers{state: state(t), level: 4}}, c)
	if err != nil {
		t.Fatal(err)
	}
	wantNotice(t, "on a node", strings.Join(notices, "\n"), "stellar network set front --allow-from none")
}
