package networks

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// loneMembers applies each proposal to a state at once.
type loneMembers struct {
	Members
	state *ipam.State
}

func newLoneMembers(t *testing.T) *loneMembers {
	t.Helper()
	m := &loneMembers{state: ipam.New()}
	c := ipam.InitCluster{ClusterID: strings.Repeat("a", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22}
	if err := m.Propose(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *loneMembers) View(f func(*ipam.State)) { f(m.state) }

func (m *loneMembers) Propose(_ context.Context, c ipam.Command, more ...ipam.Command) error {
	data, err := ipam.Envelope{Commands: append([]ipam.Command{c}, more...)}.Encode()
	if err != nil {
		return err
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
		internal bool
		in, want ipam.AllowFrom
	}{
		{"default", false, "", ipam.AllowNone},
		{"internal", true, "", ipam.AllowNone},
		{"named", true, ipam.AllowAny, ipam.AllowAny},
	} {
		m := newLoneMembers(t)
		err := proposeCreate(t.Context(), m, createStaging(tt.internal, tt.in))
		if got := m.state.AllowFrom("staging"); err != nil || got != tt.want {
			t.Errorf("%s: got %s (%v), want %s", tt.name, got, err, tt.want)
		}
		if err := proposeCreate(t.Context(), m, createStaging(tt.internal, "")); err != nil || m.state.AllowFrom("staging") != tt.want {
			t.Errorf("%s, created again: got %s (%v)", tt.name, m.state.AllowFrom("staging"), err)
		}
	}
}

func TestSetInternalAllowFrom(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                  string
		wasInternal, internal bool
		was, in, want         ipam.AllowFrom
		notice                string
	}{
		{"becomes internal", false, true, ipam.AllowPrivate, "", ipam.AllowNone, "staging --allow-from private"},
		{"becomes internal with sources", false, true, ipam.AllowAny, ipam.AllowPrivate, ipam.AllowPrivate, ""},
		{"stays internal", true, true, ipam.AllowPrivate, "", ipam.AllowPrivate, "staging --allow-from none"},
		{"stops being internal", true, false, ipam.AllowNone, "", ipam.AllowNone, ""},
		{"was never internal", false, false, ipam.AllowNone, "", ipam.AllowNone, ""},
	} {
		m := newLoneMembers(t)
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

// TestProjectAllowFrom checks that a project's new networks are closed, also behind a router, and that
// existing networks keep their sources.
func TestProjectAllowFrom(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, state: state(t)}
	m, stop := c.start(t.TempDir())
	defer stop()
	backend := c.backend(m)
	up := func(network string) {
		t.Helper()
		spec := shop(api.ProjectNetwork{Name: "opened"}, api.ProjectNetwork{Name: network})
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
			notes = OpenToLAN(s, []string{ipam.DefaultNetwork, "opened", "second", "opened"})
		})
		return notes
	}
	up("first")
	propose(ipam.SetNetwork{Name: "opened", AllowFrom: ipam.AllowPrivate})
	up("second")
	wantNotice(t, "without a router", strings.Join(notes(), "\n"), "stellar network set opened --allow-from none")
	if got := notes(); len(got) != 1 {
		t.Errorf("got the notes %q, want one", got)
	}

	propose(ipam.Set{Key: ipam.SettingRouter + string(node), Value: "192.0.2.254"})
	up("behind-router")
	wantNotice(t, "with a router", strings.Join(notes(), "\n"), "")
}
