package ipam

import (
	"fmt"
	"strings"
)

// These constants limit the replicated tables, and are documented in docs/internals/limits.md. State.Admit checks them before a
// command is proposed. Applying a command never checks them, so a log or snapshot that exceeds a limit still loads
// completely.
const (
	MaxNetworks         = 1_000   // networks other than the default network
	MaxProjectNetworks  = 256     // project networks per node
	MaxPlacements       = 512     // compose projects per node
	MaxGrants           = 10_000  // grants between networks
	MaxSourcePrefixes   = 10_000  // AllowFrom prefixes, summed over all networks
	MaxRecords          = 10_000  // DNS records (see SettingName)
	MaxRecordValues     = 50_000  // addresses and targets in all records
	MaxPortForwards     = 256     // forwards per cluster; a port range counts as one forward
	MaxExits            = 1_000   // exits, including the exits of removed networks
	MaxClients          = 1_000   // WireGuard clients per cluster
	MaxNodes            = 4_096   // members, routers included
	MaxNodeIncarnations = 100_000 // current and removed members
	MaxSubnets          = 32_768  // held or quarantined subnets, summed over all networks
	MaxReservations     = 10_000  // reservations of kind ReservedOperator
	MaxTokens           = 10_000  // join tokens; a token counts until a day after it expires
)

// limit describes the maximum size of one table.
type limit struct {
	what   string
	max    int
	remedy string
	count  func(*State) int
}

var (
	networkLimit = &limit{"networks", MaxNetworks, "remove one with `stellar network rm`", func(s *State) int { return s.networks.len() - 1 }}
	grantLimit   = &limit{"grants", MaxGrants, "remove one with `stellar network deny`", func(s *State) int { return s.grants.len() }}
	recordLimit  = &limit{"DNS records", MaxRecords, "remove one with `stellar dns rm`", (*State).countRecords}
	valueLimit   = &limit{"addresses in DNS records", MaxRecordValues, "remove a record with `stellar dns rm`", (*State).countRecordValues}
	clientLimit  = &limit{"clients", MaxClients, "remove one with `stellar client rm`", func(s *State) int { return s.clients.len() }}
	nodeLimit    = &limit{"nodes and routers", MaxNodes, "remove one with `stellar node rm`", func(s *State) int { return len(s.byName) }}
	subnetLimit  = &limit{"subnets", MaxSubnets, "each node has a subnet in each network, so remove a network or a node", func(s *State) int { return len(s.usage) }}

	portForwardLimit = &limit{"forwarded ports", MaxPortForwards, "remove one with `stellar port rm`", func(s *State) int { return len(s.portForwards()) }}
	exitLimit        = &limit{"exits", MaxExits, "remove one with `stellar network set NAME --exit none`", func(s *State) int { return len(s.Exits()) }}
	sourceLimit      = &limit{"allow-from prefixes", MaxSourcePrefixes, "shorten a list with `stellar network set NAME --allow-from SOURCES`", (*State).countSourcePrefixes}
	incarnationLimit = &limit{"nodes that ever joined", MaxNodeIncarnations, "removed nodes stay on record, so start a new cluster", func(s *State) int { return s.nodes.len() }}
	reservationLimit = &limit{"reservations", MaxReservations, "remove one with `stellar ipam release`", (*State).countReservations}
	tokenLimit       = &limit{"join tokens", MaxTokens, "a token counts until a day after it expires", func(s *State) int { return s.tokens.len() }}
)

// growth is the number of rows that commands add to a table.
type growth struct {
	limit *limit
	rows  int
}

// grower is a command that can add rows to a size-limited table. ClaimHeld is deliberately not a grower: a node must be
// able to keep a subnet that it already uses, even if the table is full.
type grower interface {
	// growth returns how many rows the command would add to each table of s. It does not modify s.
	growth(s *State) []growth
}

// Grows reports whether any command in e can add rows to a size-limited table. If so, the commands must be checked with
// State.Admit before they are proposed.
func (e Envelope) Grows() bool {
	for _, c := range e.Commands {
		if _, ok := c.(grower); ok {
			return true
		}
	}
	return false
}

// Admit checks commands against the table limits. It returns ErrLimit if they would exceed a limit, and ErrInvalid if
// they would create a network with a reserved name. Commands that add no rows are accepted even if a table is already
// over its limit.
//
// Each command's new rows are counted relative to s, as if the preceding commands had not been applied.
func (s *State) Admit(commands ...Command) error {
	var order []*limit
	added := map[*limit]int{}
	for _, c := range commands {
		if c, ok := c.(CreateNetwork); ok {
			if _, exists := s.networks.get(c.Name); !exists && ReservedNetworkName(c.Name) != "" {
				return CheckNewNetworkName(c.Name)
			}
		}
		g, ok := c.(grower)
		if !ok {
			continue
		}
		for _, g := range g.growth(s) {
			if _, seen := added[g.limit]; !seen {
				order = append(order, g.limit)
			}
			added[g.limit] += max(g.rows, 0)
		}
	}
	if err := s.admitProjects(commands); err != nil {
		return err
	}
	added[subnetLimit] += added[networkLimit] * added[nodeLimit] // Each new node also needs a subnet in each new network.
	for _, l := range order {
		if added[l] == 0 {
			continue
		}
		have := l.count(s)
		if l == tokenLimit {
			have -= s.prunedBy(commands)
		}
		if have+added[l] > l.max {
			return fmt.Errorf("%w: too many %s: %d (maximum %d); %s", ErrLimit, l.what, have+added[l], l.max, l.remedy)
		}
	}
	return nil
}

// admitProjects checks the per-node limits MaxProjectNetworks and MaxPlacements. The first limit keeps a single node
// from exhausting MaxNetworks.
func (s *State) admitProjects(commands []Command) error {
	added, placed := map[NodeID]int{}, map[NodeID]int{}
	for _, c := range commands {
		if set, ok := c.(SetPlacement); ok && !set.empty() {
			if _, exists := s.placements.get(set.key()); !exists {
				placed[set.Node]++
				if len(s.placementsOf(set.Node))+placed[set.Node] > MaxPlacements {
					return fmt.Errorf("%w: too many compose projects on one node (maximum %d)", ErrLimit, MaxPlacements)
				}
			}
		}
		up, ok := c.(UpProject)
		if !ok {
			continue
		}
		_, joined := up.joins(s)
		added[up.Node] += joined
		if total := len(s.projectNetworksOf(up.Node)) + added[up.Node]; joined > 0 && total > MaxProjectNetworks {
			return fmt.Errorf("%w: too many project networks on one node: %d (maximum %d); remove a project with `stellar compose down`", ErrLimit, total, MaxProjectNetworks)
		}
	}
	return nil
}

func (c CreateNetwork) growth(s *State) []growth {
	exit := Exit{c.Name, c.Exit}.growth(s)
	if _, exists := s.networks.get(c.Name); exists {
		return []growth{exit}
	}
	return []growth{{networkLimit, 1}, {subnetLimit, len((&tx{State: s}).members())}, {sourceLimit, c.AllowFrom.countPrefixes()}, exit}
}

func (c SetNetwork) growth(s *State) []growth {
	return []growth{{sourceLimit, c.AllowFrom.countPrefixes() - s.AllowFrom(c.Name).countPrefixes()}, Exit{c.Name, c.exitOr("")}.growth(s)}
}

func (e Exit) growth(s *State) growth {
	if e.Node == "" || s.Exit(e.Network) != "" {
		return growth{exitLimit, 0}
	}
	return growth{exitLimit, 1}
}

func (c AllowNetwork) growth(s *State) []growth {
	if _, exists := s.grants.get(c.Grant); exists {
		return nil
	}
	return []growth{{grantLimit, 1}}
}

func (c Set) growth(s *State) []growth {
	if !strings.HasPrefix(c.Key, SettingName) || c.Value == "" {
		return nil // Other settings need no limit, because they exist once per cluster or per node.
	}
	old := s.Setting(c.Key)
	values := growth{valueLimit, countFields(c.Value) - countFields(old)}
	if old != "" {
		return []growth{values}
	}
	return []growth{{recordLimit, 1}, values}
}

func (c AddClient) growth(s *State) []growth {
	if _, exists := s.clients.get(c.Name); exists {
		return nil
	}
	return []growth{{clientLimit, 1}}
}

func (c CreateToken) growth(s *State) []growth {
	if _, exists := s.tokens.get(c.ID); exists {
		return nil
	}
	return []growth{{tokenLimit, 1}}
}

func (c ReserveAddress) growth(s *State) []growth {
	if _, exists := s.reservations.get(reservationKey{c.Network, c.Prefix, ReservedOperator}); exists {
		return nil
	}
	return []growth{{reservationLimit, 1}}
}

// growth counts a new node against MaxNodes and MaxNodeIncarnations. JoinRouter embeds RegisterNode, so routers are
// counted here too.
func (c RegisterNode) growth(s *State) []growth {
	if _, known := s.nodes.get(c.Node); known {
		return nil
	}
	return []growth{{nodeLimit, 1}, {incarnationLimit, 1}}
}

func (c JoinNode) growth(s *State) []growth {
	p, err := c.plan(&tx{State: s})
	switch {
	case err != nil:
		return c.RegisterNode.growth(s)
	case p.again || p.known:
		return nil // a member can always renew its certificate
	case p.gone.ID != "":
		return []growth{{incarnationLimit, 1}, {reservationLimit, len(p.blocks)}}
	}
	return append(c.RegisterNode.growth(s), growth{subnetLimit, s.countOperatorNetworks()}, growth{reservationLimit, len(p.blocks)})
}

// growth counts a new subnet against MaxSubnets. A claim in the default network is exempt, because a member needs that
// subnet to start.
func (c ClaimSubnet) growth(s *State) []growth {
	n, exists := s.networks.get(c.Network)
	if _, holds := s.SubnetIn(c.Network, c.Node); holds || !exists || n.First() {
		return nil
	}
	return []growth{{subnetLimit, 1}}
}

// prunedBy returns how many expired tokens the commands would delete. Expired tokens are deleted when a new token is created.
func (s *State) prunedBy(commands []Command) int {
	for _, c := range commands {
		if c, ok := c.(CreateToken); ok && len(c.growth(s)) > 0 {
			return len(s.expiredTokens(c.Now))
		}
	}
	return 0
}

// countPrefixes returns the number of explicit prefixes in a. Keywords do not count, so the limit never prevents
// setting "none" or "private".
func (a AllowFrom) countPrefixes() int { return strings.Count(string(a), "/") }

func (s *State) countSourcePrefixes() (n int) {
	for _, a := range s.allowFrom.all() {
		n += a.countPrefixes()
	}
	return n
}

func (s *State) countOperatorNetworks() (count int) {
	for _, n := range s.networks.all() {
		if n.Project.Name == "" {
			count++
		}
	}
	return count
}

func (s *State) countRecords() (n int) {
	for range s.Names() {
		n++
	}
	return n
}

func (s *State) countRecordValues() (n int) {
	for _, value := range s.Names() {
		n += countFields(value)
	}
	return n
}

func (s *State) countReservations() (n int) {
	for k := range s.reservations.all() {
		if k.Kind == ReservedOperator {
			n++
		}
	}
	return n
}

func countFields(s string) (n int) {
	for range strings.FieldsSeq(s) {
		n++
	}
	return n
}
