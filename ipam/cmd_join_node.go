package ipam

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
)

// MaxHostRanges bounds how many ranges a host may have that lie in the network.
const MaxHostRanges = 256

// JoinNode makes a node a member and gives it a subnet, all or nothing: it uses
// the token up, registers the node (RegisterNode; the role is the token's unless
// a lesser one is given), reserves the whole subnets that the node's host uses
// for something else, and hands out a subnet of each network that is no project's. It answers Subnet and Epoch
// of the one in Network.
//
// With Replace the node takes the place of the member of that name: that one
// becomes a tombstone, its leases go, and its subnets are the new node's at their
// next epochs. The operator confirms that it is dead. With Resume the node is that
// member's machine, which has lost its store: unless its mode differs, the leases with
// their names, the clients, the facts, the role of relay, the router and a drain stay.
//
// The same node with the same token and key again gets the same answer, and
// nothing changes. A member that comes with a fresh token keeps its subnet and is
// brought up to date.
//
// It is refused with what RegisterNode and ClaimSubnet are refused with and
//   - ErrTokenInvalid, ErrTokenRevoked, ErrTokenExpired, ErrTokenUsed;
//   - ErrNodeNotFound when no member has the name of Replace, ErrNodeExists when a
//     member would replace another;
//   - ErrSubnetInUse when the host uses the subnet that the node would take over,
//     or one that another node has: their containers could not reach each other.
type JoinNode struct {
	RegisterNode
	TokenID    string
	SecretHash [32]byte // SHA-256 of the token's secret
	KeyHash    [32]byte // SHA-256 of the node's public key; a repeated join must have the same
	Now        int64    // the proposer's clock, seconds since the Unix epoch
	Network    string
	Replace    string // name of a member; empty: the node replaces none
	Resume     bool
	// HostRanges are the address blocks that the host uses, without those that
	// Stellar itself put there. Those outside the network do not matter.
	HostRanges []netip.Prefix
}

// joinPlan is what a JoinNode is going to do; it is made before anything changes.
type joinPlan struct {
	again  bool // held is the answer, nothing is to be done
	token  Token
	old    Node
	known  bool        // old is what the member was before
	gone   Node        // the replaced member; its ID is empty without one
	held   Subnet      // that the node holds or takes over
	blocks []SubnetKey // to be reserved
}

func (c JoinNode) apply(t *tx) Result {
	p, err := c.plan(t)
	if err != nil {
		return Result{Err: err}
	}
	if p.again {
		return Result{Subnet: p.held.Prefix, Epoch: p.held.Epoch}
	}
	if c.Role == 0 {
		c.Role = p.token.Role
	}
	var resumed inheritance
	resume := c.Resume && p.gone.ID != "" && p.gone.Mode == c.Mode
	if resume {
		resumed = t.inheritanceOf(p.gone)
	}
	taken := t.unseat(p.gone, resume)
	if err := c.register(t, p.old, p.known); err != nil {
		return Result{Err: err} // never: plan has looked
	}
	node, _ := t.nodes.get(c.Node)
	for _, b := range p.blocks {
		t.putReservation(Reservation{
			Network: b.Network, Prefix: b.Prefix, Kind: ReservedOperator, Reason: "used by the host of " + c.Name,
		})
	}
	for _, k := range taken {
		t.handOut(k, node)
	}
	sub, err := t.claim(c.Network, node)
	if err != nil {
		return Result{Err: err} // never: plan has looked
	}
	for _, n := range t.others() {
		if n.Project.Name == "" {
			_, _ = t.claim(n.Name, node) // a network that is full is passed over
		}
	}
	resumed.passTo(t, node.ID)
	if p.gone.ID != "" {
		t.passPins(p.gone.Name, node.Name)
	}
	if !p.token.Used() {
		p.token.UsedBy, p.token.KeyHash = node.ID, c.KeyHash
		t.putToken(p.token)
	}
	return Result{Subnet: sub.Prefix, Epoch: sub.Epoch}
}

// Judge says what would come of the command if s were to apply it now, and changes
// nothing: Err is what it would be refused with. done: the node has joined so already,
// and the result is its membership.
func (c JoinNode) Judge(s *State) (r Result, done bool) {
	p, err := c.plan(&tx{State: s})
	if err != nil {
		return Result{Err: err}, false
	}
	return Result{Subnet: p.held.Prefix, Epoch: p.held.Epoch}, p.again
}

// unseat turns a member into a tombstone and returns what it held.
func (t *tx) unseat(gone Node, keepLeases bool) []SubnetKey {
	if gone.ID == "" {
		return nil
	}
	var taken []SubnetKey
	for _, sub := range slices.Collect(t.SubnetsOf(gone.ID)) {
		if n, _ := t.networks.get(sub.Network); !keepLeases {
			t.dropLeases(n, sub)
		}
		taken = append(taken, sub.SubnetKey)
	}
	t.bury(gone)
	return taken
}

// inheritance is what ends with a member's record and passes to its next incarnation.
type inheritance struct {
	clients  []Client
	facts    Facts // without them the others would drop their tunnels to the node
	relay    bool
	router   string
	draining bool
	demoted  bool
}

func (t *tx) inheritanceOf(gone Node) inheritance {
	h := inheritance{router: t.Setting(SettingRouter + string(gone.ID)), draining: gone.Draining, demoted: t.Demoted(gone.ID)}
	h.facts, _ = t.Facts(gone.ID)
	h.relay = t.Setting(SettingRelay) == string(gone.ID)
	for c, l := range t.Clients() {
		if l.Node == gone.ID {
			h.clients = append(h.clients, c)
		}
	}
	return h
}

func (h inheritance) passTo(t *tx, id NodeID) {
	for _, c := range h.clients {
		t.putClient(c)
	}
	if h.facts.Node != "" {
		h.facts.Node = id
		t.putFacts(h.facts)
	}
	if h.relay {
		Set{SettingRelay, string(id)}.apply(t)
	}
	if h.router != "" {
		Set{SettingRouter + string(id), h.router}.apply(t)
	}
	if h.draining {
		DrainNode{id, true}.apply(t)
	}
	if h.demoted {
		t.setDemoted(id, true)
	}
}

func (c JoinNode) plan(t *tx) (p joinPlan, err error) {
	if err := c.validate(); err != nil {
		return p, err
	}
	n, err := t.inNetwork(c.Network)
	if err != nil {
		return p, err
	}
	if n.Project.Name != "" {
		return p, fmt.Errorf("%w: network %s belongs to a project", ErrInvalid, n.Name)
	}
	p.token, _ = t.tokens.get(c.TokenID) // the zero token admits no node
	again, err := t.admit(p.token, c.SecretHash, c.KeyHash, c.Node, c.Now)
	if err != nil {
		return p, err
	}
	if c.Role == RoleServer && p.token.Role != RoleServer {
		return p, fmt.Errorf("%w: it is for role %s", ErrTokenInvalid, p.token.Role)
	}
	p.held, _ = t.SubnetIn(c.Network, c.Node)
	if p.again = again && p.held.State != 0; p.again {
		return p, nil
	}
	if err := c.planNode(t, &p); err != nil {
		return p, err
	}
	if p.blocks, err = t.hostBlocks(c.HostRanges); err != nil {
		return p, err
	}
	if p.held.State == 0 {
		_, err = t.nextSubnet(n, p.blocks)
	}
	return p, err
}

// planNode finds out who the node was and whom it replaces.
func (c JoinNode) planNode(t *tx, p *joinPlan) (err error) {
	if c.Replace != "" {
		id, ok := t.byName[c.Replace]
		if !ok {
			return fmt.Errorf("%q, to be replaced: %w", c.Replace, ErrNodeNotFound)
		}
		if id != c.Node {
			p.gone, _ = t.nodes.get(id)
		}
	}
	if p.old, p.known, err = c.lookup(t, p.gone.ID); err != nil {
		return err
	}
	switch {
	case p.known && p.gone.ID != "":
		return fmt.Errorf("%s is a member and cannot replace %s: %w", c.Name, c.Replace, ErrNodeExists)
	case p.known && p.old.Mode != c.Mode:
		return t.modeInUse(c.Node)
	case p.gone.ID != "" && t.cluster.Reclaim:
		return fmt.Errorf("replace %s: %w", c.Replace, ErrReclaiming)
	case p.gone.ID != "":
		p.held, _ = t.SubnetIn(c.Network, p.gone.ID)
	}
	return nil
}

func (c JoinNode) validate() error {
	switch {
	case c.KeyHash == [32]byte{}:
		return fmt.Errorf("%w: join without a key", ErrInvalid)
	case c.SecretHash == [32]byte{}:
		return fmt.Errorf("%w: join without a secret", ErrInvalid)
	case c.Now <= 0:
		return fmt.Errorf("%w: join time %d", ErrInvalid, c.Now)
	case len(c.HostRanges) > MaxHostRanges:
		return fmt.Errorf("%w: %d host ranges, at most %d", ErrInvalid, len(c.HostRanges), MaxHostRanges)
	case slices.ContainsFunc(c.HostRanges, func(p netip.Prefix) bool { return !p.IsValid() }):
		return fmt.Errorf("%w: malformed host range", ErrInvalid)
	}
	return c.RegisterNode.validate()
}

// hostBlocks returns what is to be reserved of the ranges that a host uses: the
// whole subnets of each network that they touch and that are not reserved yet. A route
// to a part of a subnet would outdo the one to the subnet. It is refused with
// ErrSubnetInUse when a node has one of them.
func (t *tx) hostBlocks(ranges []netip.Prefix) ([]SubnetKey, error) {
	var blocks []SubnetKey
	for _, n := range t.networks.all() {
		for r, block := range n.touchedBy(ranges) {
			if t.foreign(n, block.Prefix) {
				continue
			}
			if sub, ok := t.usedIn(block); ok {
				return nil, fmt.Errorf("the host uses %s, and %s is %s by %s: %w",
					r, sub.Prefix, sub.State, t.nameOf(sub.Node), ErrSubnetInUse)
			}
			if _, ok := t.reserved(n.Name, block.Prefix); !ok {
				blocks = append(blocks, block)
			}
		}
	}
	return blocks, nil
}

// touchedBy yields each range with the whole subnets that it touches, once for each prefix.
func (n Network) touchedBy(ranges []netip.Prefix) iter.Seq2[netip.Prefix, SubnetKey] {
	return func(yield func(netip.Prefix, SubnetKey) bool) {
		for p := range n.prefixes() {
			for _, r := range ranges {
				block := p
				if r.Bits() > p.Bits() {
					block = netip.PrefixFrom(r.Addr(), min(r.Bits(), n.SubnetBits)).Masked()
				}
				if r.Overlaps(p) && !yield(r, SubnetKey{n.Name, block}) {
					return
				}
			}
		}
	}
}

// usedIn returns the first subnet in a block of whole ones that a node has.
func (t *tables) usedIn(block SubnetKey) (Subnet, bool) {
	for k, sub := range t.subnets.from(block) {
		if k.Network != block.Network || !block.Prefix.Contains(k.Prefix.Addr()) {
			break
		}
		if sub.State != SubnetFree {
			return sub, true
		}
	}
	return Subnet{}, false
}

// nameOf returns the name of a node, for people.
func (t *tx) nameOf(id NodeID) string {
	if n, ok := t.nodes.get(id); ok {
		return n.Name
	}
	return "an unknown node"
}
