package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
)

// ReclaimProgress shows which nodes still have to report their subnets and networks after a restore or recovery. This
// period is called the reclaim phase. All lists are sorted.
type ReclaimProgress struct {
	Active  bool
	Members int      // the number of members, excluding routers
	Waiting []string // members that have not finished reclaiming
	Unknown []string // members that some node remembers but the state lacks
	Refused []string // refused claims, with their reasons
	// ConflictFix says how to end a conflict between two nodes' claims. It is empty if there is no such conflict.
	ConflictFix string
}

// Complete reports whether all known nodes have successfully registered their subnets and networks again. The reclaim
// phase can then end safely.
func (p ReclaimProgress) Complete() bool { return len(p.Waiting)+len(p.Unknown)+len(p.Refused) == 0 }

// ReclaimProgress returns how far the nodes have got with reporting their subnets after a restore or recovery. Call it
// on the leader, because only the leader receives those reports. On other nodes, the Waiting list contains every
// member.
func (rc *Reclaimer) ReclaimProgress() (p ReclaimProgress) {
	heard := rc.claims.heard(rc.member.Incarnation())
	rc.member.Store.View(func(s *ipam.State) {
		_, p.Active = s.Generation()
		for m := range s.Nodes() {
			if m.Removed || m.Role == ipam.RoleRouter {
				continue
			}
			p.Members++
			if c, ok := heard[m.ID]; !ok || c.err != nil || c.Pending {
				p.Waiting = append(p.Waiting, m.Name)
			}
		}
		for id, c := range heard {
			m, _ := s.Node(id)
			switch {
			case c.err != nil:
				p.Refused = append(p.Refused, fmt.Sprintf("%s (%s) claims %s: %v", c.name, id.Short(), subnetText(c.Subnet), c.err))
				p.ConflictFix = "remove one of the two nodes: `stellar node rm --force NAME`, or " + hint.AsRoot("stellar agent reset").On("the claimant").Quoted()
			case c.Problem != "" && p.Active && !m.Removed:
				p.Refused = append(p.Refused, c.name+" "+c.Problem)
			}
			for name := range strings.FieldsSeq(c.UnknownMembers) {
				if _, known := s.NodeByName(name); !known {
					p.Unknown = append(p.Unknown, name)
				}
			}
		}
	})
	slices.Sort(p.Waiting)
	slices.Sort(p.Refused)
	p.Unknown = slices.Compact(slices.Sorted(slices.Values(p.Unknown)))
	return p
}

// lostClientsShown is how long `stellar status` lists lost clients after a node has reported them.
const lostClientsShown = time.Hour

// lostClients returns the sorted names of the clients that were added after the backup and are therefore missing from
// the state. Only the leader knows them.
func (rc *Reclaimer) lostClients() (names []string) {
	heard := rc.claims.heard(rc.member.Incarnation())
	rc.member.Store.View(func(s *ipam.State) {
		for _, c := range heard {
			for name := range strings.FieldsSeq(c.MissingClients) {
				if _, _, back := s.Client(name); !back && time.Since(c.at) < lostClientsShown {
					names = append(names, name)
				}
			}
		}
	})
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// checkReclaim adds a status check that shows which nodes have yet to report their subnets after a recovery. Only the
// leader knows this, so other nodes copy the check from the leader's status.
func (rc *Reclaimer) checkReclaim(ctx context.Context, add membership.AddCheck) {
	if !rc.member.Leads() {
		if !rc.member.Reclaiming() {
			return
		}
		r, answered := membership.AskLeader(ctx, rc.member, (*client.Client).Status)
		if c, ok := r.Check(cause.CheckReclaim); answered && ok {
			problem, fix := c.Reason, ""
			if c.State == api.Err { // Only a refused claim has a fix.
				problem, fix = c.Parts()
			}
			add(cause.CheckReclaim, c.State, problem, fix)
		}
		return
	}
	if lost := rc.lostClients(); len(lost) > 0 {
		add(cause.CheckClientsLost, api.Warn, "these clients are newer than the backup and cut off: "+strings.Join(lost, ", ")+
			"; restore a newer snapshot, or add each again: stellar client add NAME")
	}
	const finish = "no new subnet is allocated until `stellar cluster end-reclaim`"
	generation := rc.member.Incarnation().Generation
	switch p := rc.ReclaimProgress(); {
	case len(p.Refused) > 0:
		add(cause.CheckReclaim, api.Err, fmt.Sprintf("generation %d: %s", generation, strings.Join(p.Refused, "; ")), p.ConflictFix)
	case !p.Active:
	case !p.Complete():
		missing := p.Waiting
		for _, name := range p.Unknown {
			missing = append(missing, name+" (joined after the backup)")
		}
		add(cause.CheckReclaim, api.Warn, fmt.Sprintf("generation %d: %d of %d nodes have claimed their subnets, missing: %s; %s",
			generation, p.Members-len(p.Waiting), p.Members+len(p.Unknown), strings.Join(missing, ", "), finish))
	default:
		add(cause.CheckReclaim, api.Warn, fmt.Sprintf("generation %d: %s; %s", generation, allClaimed(p.Members), finish))
	}
}

func allClaimed(members int) string {
	if members == 1 {
		return "the only node has claimed its subnet"
	}
	return fmt.Sprintf("all %d nodes have claimed their subnets", members)
}
