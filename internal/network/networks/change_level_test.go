package networks

import (
	"context"
	"net/netip"
	"testing"

	"stellar.io/stellar/ipam"
)

// laggingMembers applies proposals to the leader's state. Its replica catches up with each proposal, and not before.
type laggingMembers struct {
	Members
	t               *testing.T
	leader, replica *ipam.State
	level           int // the highest level of any proposal
}

func (m *laggingMembers) View(read func(*ipam.State)) { read(m.replica) }

func (m *laggingMembers) Propose(_ context.Context, c ipam.Command, _ ...ipam.Command) error {
	data, err := ipam.Envelope{Commands: []ipam.Command{c}}.Encode()
	if err != nil {
		return err
	}
	level, _, err := ipam.EntryLevel(data)
	apply(m.t, m.leader, c)
	m.level, m.replica = max(m.level, level), m.leader
	return err
}

func TestRepeatedDefaultsRaiseNoLevel(t *testing.T) {
	t.Parallel()
	mail := ipam.CreateNetwork{Name: "mail", Prefix: netip.MustParsePrefix("10.99.0.0/16"), SubnetBits: 26, Namespaces: "*"}
	defaults := ipam.SetNetwork{Name: mail.Name, Exit: new(""), Discovery: new(false), AllowFrom: ipam.AllowAny}
	m := &laggingMembers{t: t, leader: state(t, mail), replica: state(t, mail)}
	if _, err := proposeSet(t.Context(), m, defaults); err != nil || m.level >= ipam.AllowFromLevel {
		t.Errorf("a command that changes nothing has level %d: %v", m.level, err)
	}

	m.replica = state(t, mail)
	apply(t, m.leader, ipam.SetNetwork{Name: mail.Name, Exit: new("a")})
	if _, err := proposeSet(t.Context(), m, defaults); err != nil || m.leader.Exit(mail.Name) != "" {
		t.Errorf("an exit that the replica did not know yet is %q: %v", m.leader.Exit(mail.Name), err)
	}
}
