package membership

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// Diverged reports whether this node has stopped following the leader, because the leader lacks entries that this node
// has applied.
func (n *Member) Diverged() bool { return n.Store.QuickStats().DivergedFrom != "" }

// checkHistory adds the check "history" to `stellar status` on a diverged node and on its leader. The leader does not
// start the recovery by itself, because any worker could then force one.
func (n *Member) checkHistory(add AddCheck) {
	const endReclaim = "; when `stellar status` says that all nodes have claimed their subnets: `stellar cluster end-reclaim`"
	if leader := n.Store.QuickStats().DivergedFrom; leader != "" {
		name := n.NameOf(leader)
		add(cause.CheckHistory, api.Err,
			fmt.Sprintf("the cluster's state was rolled back: the leader %s lacks changes that this node has applied, so this node takes no new changes", name),
			cause.FixRecover().On("node "+name).Quoted()+endReclaim)
		return
	}
	var names []string
	for _, id := range n.Store.DivergedPeers() {
		names = append(names, n.NameOf(id))
	}
	if len(names) == 0 || !n.Leads() {
		return
	}
	slices.Sort(names)
	add(cause.CheckHistory, api.Err,
		"the cluster's state was rolled back: this leader lacks changes that other nodes have applied, so these nodes take no new changes: "+strings.Join(names, ", "),
		cause.FixRecover().Quoted()+endReclaim)
}
