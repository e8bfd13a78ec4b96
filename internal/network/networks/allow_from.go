package networks

import (
	"context"
	"errors"
	"fmt"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// proposeCreate proposes c, with the default sources if it names none and the network is new.
// While a member is too old for them it creates the network without, and returns a notice.
func proposeCreate(ctx context.Context, m Members, c ipam.CreateNetwork) (notice string, err error) {
	exists := false
	m.View(func(s *ipam.State) { _, exists = s.Network(c.Name) })
	if c.AllowFrom != "" || exists {
		return "", m.Propose(ctx, c)
	}
	restricted := c
	restricted.AllowFrom = ipam.DefaultAllowFrom(c.Internal)
	if err := m.Propose(ctx, restricted); !errors.Is(err, raftstore.ErrOldMember) {
		return "", err
	}
	return oldMemberNotice(c.Name, restricted.AllowFrom), m.Propose(ctx, c)
}

// proposeSet proposes c. If c names no sources, a network that becomes internal gets AllowNone,
// as a new internal one does; nothing widens the sources implicitly. The notice says what a
// change of Internal means for them.
func proposeSet(ctx context.Context, m Members, c ipam.SetNetwork) (notice string, err error) {
	if c.AllowFrom != "" || c.Internal == nil {
		return "", m.Propose(ctx, c)
	}
	var sources ipam.AllowFrom
	var wasInternal bool
	m.View(func(s *ipam.State) { sources, wasInternal = s.AllowFrom(c.Name), s.Access(c.Name).Internal })
	switch internal := *c.Internal; {
	case internal && !wasInternal && sources != ipam.AllowNone:
		closed := c
		closed.AllowFrom = ipam.AllowNone
		if err := m.Propose(ctx, closed); !errors.Is(err, raftstore.ErrOldMember) {
			return fmt.Sprintf("An internal network accepts no connections from outside the cluster: --allow-from is now none. To allow them again: %s",
				setCommand(c.Name, sources)), err
		}
		notice = oldMemberNotice(c.Name, ipam.AllowNone)
	case internal && sources != ipam.AllowNone:
		notice = fmt.Sprintf("--allow-from stays %s. To refuse connections from outside the cluster: %s", sources, setCommand(c.Name, ipam.AllowNone))
	case !internal && wasInternal && sources == ipam.AllowNone:
		notice = "--allow-from stays none. To allow connections from private addresses: " + setCommand(c.Name, ipam.AllowPrivate)
	}
	return notice, m.Propose(ctx, c)
}

func oldMemberNotice(network string, wanted ipam.AllowFrom) string {
	return fmt.Sprintf("Network %s accepts connections from any source: a node is too old for --allow-from (`stellar node ls` shows the versions). After the upgrade, run: %s",
		network, setCommand(network, wanted))
}

func setCommand(network string, a ipam.AllowFrom) string {
	return fmt.Sprintf("stellar network set %s --allow-from %s", network, a)
}
