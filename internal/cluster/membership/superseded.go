package membership

import (
	"context"
	"errors"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
)

// A restored server has the node id of its original, which may still run or be switched on again.
// Only the generation tells them apart. The restored server dials its former addresses, so that
// the original sees its own id with a higher generation and fences itself. Until then, members
// refuse the original's Raft connections.

// supersededError fences an original for good, as a removal does.
type supersededError struct{}

func (supersededError) Error() string {
	return "this server was restored from a backup on another machine"
}
func (supersededError) Is(target error) bool { return target == errRemoved }

var (
	errSuperseded  error = supersededError{}
	errStaleLeader       = errors.New("the leader has a later generation than this caller with its id")
)

// The former addresses are dialled every fenceInterval for fenceEagerly after a start, then every
// fenceSlowInterval, and not after fenceFor since the restore: they may be a stranger's by then.
const (
	fenceInterval, fenceSlowInterval = 3 * time.Second, time.Minute
	fenceEagerly, fenceFor           = 10 * time.Minute, 30 * 24 * time.Hour
)

// fenceOriginal dials the former addresses of a restored server.
func (n *Member) fenceOriginal(ctx context.Context) error {
	record, _ := n.restored.get()
	if n.Port == nil || len(record.Former) == 0 {
		return nil
	}
	start := time.Now()
	for interval := restorePollInterval; time.Since(record.Time) < fenceFor && sleep(ctx, interval); {
		for _, address := range record.Former {
			dialling, cancel := context.WithTimeout(ctx, askTimeout)
			_ = n.Port.Reaches(dialling, n.id.ID, address) // the greeting is the message
			cancel()
		}
		if interval = fenceInterval; time.Since(start) > fenceEagerly {
			interval = fenceSlowInterval
		}
	}
	return nil
}

// admitGeneration refuses every connection of a superseded server, and on other members its Raft
// connections: its log would overwrite theirs. A real leader is never behind its followers.
func (n *Member) admitGeneration(other peer.Peer) error {
	if other.Node == n.id.ID && other.Inbound && other.Protocol == peer.API {
		if own := n.era(); own.generation > 0 && eraOf(other.Generation).generation > own.generation {
			n.superseded.Store(true)
		}
	}
	if n.superseded.Load() || errors.Is(n.fence.get(), errSuperseded) {
		return errors.New(errSuperseded.Error()) // not a removal of the caller
	}
	if !other.Inbound || other.Protocol != peer.Raft {
		return nil
	}
	if own := n.era(); own.life == 0 || eraOf(other.Generation).compare(own) >= 0 {
		return nil
	}
	if s := n.Store.Stats(); s.Leader == other.Node || s.Voters == 1 && n.votes(other.Node) {
		return errStaleLeader
	}
	return nil
}

// supersededBy reports whether a member's answer shows that another machine leads with this
// node's id: nobody else raises the generation of a cluster whose only voter stays a member.
func (n *Member) supersededBy(s peerapi.Standing) bool {
	stats := n.Store.Stats()
	own := n.lived()
	return s.Membership == peerapi.Member && stats.State == "leader" && stats.Voters == 1 && own.generation > 0 && s.Generation > own.generation
}
