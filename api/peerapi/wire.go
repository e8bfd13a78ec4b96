package peerapi

import (
	"net/netip"

	"google.golang.org/protobuf/types/known/timestamppb"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
	"stellar.io/stellar/ipam"
)

var memberships = map[Membership]peerv1.Membership{
	Member:  peerv1.Membership_MEMBERSHIP_MEMBER,
	Removed: peerv1.Membership_MEMBERSHIP_REMOVED,
	Unknown: peerv1.Membership_MEMBERSHIP_UNKNOWN,
}

func standingToPB(s Standing) *peerv1.WhoAmIResponse {
	return &peerv1.WhoAmIResponse{
		Membership: memberships[s.Membership], Generation: s.Generation, Subnet: prefixText(s.Subnet),
		EpochGeneration: s.Epoch.Generation, EpochCounter: s.Epoch.Counter, Draining: s.Draining, Index: s.Index, Life: s.Life,
	}
}

// standingFromPB takes a membership that this version does not know for Unknown.
func standingFromPB(m *peerv1.WhoAmIResponse) Standing {
	s := Standing{
		Membership: Unknown, Generation: m.GetGeneration(), Epoch: ipam.Epoch{Generation: m.GetEpochGeneration(), Counter: m.GetEpochCounter()},
		Draining: m.GetDraining(), Index: m.GetIndex(), Life: m.GetLife(),
	}
	s.Subnet, _ = netip.ParsePrefix(m.GetSubnet())
	for k, v := range memberships {
		if v == m.GetMembership() {
			s.Membership = k
		}
	}
	return s
}

func claimToPB(c Claim) *peerv1.ClaimRequest {
	return &peerv1.ClaimRequest{
		Name: c.Name, MachineId: c.MachineID, Address: c.Address, Version: c.Version, Mode: c.Mode.String(),
		Subnet: prefixText(c.Subnet), EpochGeneration: c.Epoch.Generation, EpochCounter: c.Epoch.Counter, Empty: c.Empty,
		Pending: c.Pending, Problem: c.Problem, UnknownMembers: c.UnknownMembers, MissingClients: c.MissingClients,
		RecipientRemoved: c.RecipientRemoved,
	}
}

func claimFromPB(m *peerv1.ClaimRequest) (c Claim, err error) {
	c = Claim{
		Name: m.GetName(), MachineID: m.GetMachineId(), Address: m.GetAddress(), Version: m.GetVersion(),
		Epoch: ipam.Epoch{Generation: m.GetEpochGeneration(), Counter: m.GetEpochCounter()}, Empty: m.GetEmpty(),
		Pending: m.GetPending(), Problem: m.GetProblem(), UnknownMembers: m.GetUnknownMembers(), MissingClients: m.GetMissingClients(),
		RecipientRemoved: m.GetRecipientRemoved(),
	}
	if size := max(len(c.Problem), len(c.UnknownMembers), len(c.MissingClients)); size > MaxClaimText {
		return c, api.Errorf(api.CodeInvalid, "text in a claim is too long: %d bytes (maximum %d)", size, MaxClaimText)
	}
	if c.Mode, err = parseMode(m.GetMode()); err != nil || m.GetSubnet() == "" {
		return c, err
	}
	if c.Subnet, err = netip.ParsePrefix(m.GetSubnet()); err != nil {
		return c, api.Errorf(api.CodeInvalid, "%q is not a subnet", m.GetSubnet())
	}
	return c, nil
}

func claimAnswerToPB(a ClaimAnswer) *peerv1.ClaimResponse {
	return &peerv1.ClaimResponse{
		Generation: a.Generation, Life: a.Life, Accepted: a.Accepted, Leader: string(a.Leader), LeaderAddress: a.LeaderAddress,
	}
}

func claimAnswerFromPB(m *peerv1.ClaimResponse) ClaimAnswer {
	return ClaimAnswer{
		Generation: m.GetGeneration(), Life: m.GetLife(), Accepted: m.GetAccepted(),
		Leader: ipam.NodeID(m.GetLeader()), LeaderAddress: m.GetLeaderAddress(),
	}
}

// modeRouter is the mode of an infrastructure router that joins. Servers that know of none
// refuse it, as every mode that is new to them.
const modeRouter = "router"

func parseMode(text string) (ipam.Mode, error) {
	for _, m := range []ipam.Mode{ipam.ModeBridge, ipam.ModeRouted} {
		if text == m.String() {
			return m, nil
		}
	}
	return 0, api.Errorf(api.CodeInvalid, "unknown mode %q", text).WithHint("upgrade the cluster first")
}

func joinToPB(r JoinRequest) *peerv1.JoinRequest {
	m := &peerv1.JoinRequest{
		TokenId: r.TokenID, Secret: r.Secret[:], Csr: r.CSR, Replace: r.Replace, Former: string(r.Former), Follow: r.Follow, Certificate: r.Certificate, Proof: r.Proof,
		Node: &peerv1.NodeFacts{
			Id: string(r.Node), Name: r.Name, MachineId: r.MachineID, Address: r.Address, Version: r.Version, Mode: r.Mode.String(), ModeImplied: r.ModeImplied,
		},
	}
	if r.Router {
		m.Node.Mode = modeRouter
	}
	if !r.Time.IsZero() {
		m.Time = timestamppb.New(r.Time)
	}
	if r.From.IsValid() {
		m.From = r.From.String()
	}
	m.Node.InUse, m.Callback = inUseToPB(r.InUse), r.Callback
	m.Node.HostRanges = wire.Each(r.HostRanges, netip.Prefix.String)
	return m
}

// joinFromPB refuses what cannot be read; no error repeats the secret.
func joinFromPB(m *peerv1.JoinRequest) (JoinRequest, error) {
	if err := checkJoinSize(m); err != nil {
		return JoinRequest{}, err
	}
	n := m.GetNode()
	r := JoinRequest{
		TokenID: m.GetTokenId(), CSR: m.GetCsr(), Node: ipam.NodeID(n.GetId()), Name: n.GetName(), MachineID: n.GetMachineId(),
		Address: n.GetAddress(), Version: n.GetVersion(), ModeImplied: n.GetModeImplied(), Replace: m.GetReplace(), Former: ipam.NodeID(m.GetFormer()), Follow: m.GetFollow(),
		Certificate: m.GetCertificate(), Proof: m.GetProof(), Callback: m.GetCallback(),
	}
	if len(m.GetSecret()) != len(r.Secret) {
		return JoinRequest{}, api.Errorf(api.CodeInvalid, "the token's secret has %d bytes, not %d", len(m.GetSecret()), len(r.Secret))
	}
	copy(r.Secret[:], m.GetSecret())
	if !r.Node.Valid() {
		return JoinRequest{}, api.Errorf(api.CodeInvalid, "invalid node ID %q", n.GetId())
	}
	r.From, _ = netip.ParseAddr(m.GetFrom()) // the zero one for what is none
	var err error
	if r.Router = n.GetMode() == modeRouter; r.Router {
		r.Mode = ipam.ModeBridge // it has none, and the state needs one
	} else if r.Mode, err = parseMode(n.GetMode()); err != nil {
		return JoinRequest{}, err
	}
	if m.GetTime() != nil {
		r.Time = m.GetTime().AsTime()
	}
	if r.HostRanges, err = hostRangesFromPB(n.GetHostRanges()); err != nil {
		return JoinRequest{}, err
	}
	r.InUse, err = inUseFromPB(n.GetInUse())
	return r, err
}

func joinAnswerToPB(a JoinAnswer) *peerv1.JoinResponse {
	return &peerv1.JoinResponse{
		Chain: a.Chain, Ca: a.CA, Cluster: a.Cluster, Generation: a.Generation, Network: a.Network, NetworkPrefix: prefixText(a.NetworkPrefix),
		Subnet: prefixText(a.Subnet), EpochGeneration: a.Epoch.Generation, EpochCounter: a.Epoch.Counter,
		Role: a.Role, Leader: string(a.Leader), Index: a.Index, Reached: a.Reached, Hidden: a.Hidden, CutOff: a.CutOff,
		Members: wire.Each(a.Members, memberToPB), Reserved: wire.Each(a.Reserved, netip.Prefix.String), LostServices: a.LostServices,
	}
}

func joinAnswerFromPB(m *peerv1.JoinResponse) (JoinAnswer, error) {
	a := JoinAnswer{
		Chain: m.GetChain(), CA: m.GetCa(), Cluster: m.GetCluster(), Generation: m.GetGeneration(), Network: m.GetNetwork(),
		Epoch: ipam.Epoch{Generation: m.GetEpochGeneration(), Counter: m.GetEpochCounter()},
		Role:  m.GetRole(), Leader: ipam.NodeID(m.GetLeader()), Index: m.GetIndex(), Reached: m.GetReached(), Hidden: m.GetHidden(), CutOff: m.GetCutOff(),
	}
	var err error
	if a.NetworkPrefix, err = netip.ParsePrefix(m.GetNetworkPrefix()); err != nil {
		return JoinAnswer{}, api.Errorf(api.CodeInternal, "the answer has no network: %w", err)
	}
	if a.Subnet, err = netip.ParsePrefix(m.GetSubnet()); err != nil && a.Role != api.RoleRouter {
		return JoinAnswer{}, api.Errorf(api.CodeInternal, "the answer has no subnet: %w", err)
	}
	a.Members, a.LostServices = membersFromPB(m.GetMembers()), m.GetLostServices()
	for _, s := range m.GetReserved() {
		if p, err := netip.ParsePrefix(s); err == nil {
			a.Reserved = append(a.Reserved, p)
		}
	}
	return a, nil
}

func memberToPB(n MemberInfo) *peerv1.Member {
	return &peerv1.Member{Id: string(n.ID), Name: n.Name, Address: n.Address, Role: n.Role}
}

func membersFromPB(list []*peerv1.Member) (out []MemberInfo) {
	for _, n := range list {
		out = append(out, MemberInfo{ID: ipam.NodeID(n.GetId()), Name: n.GetName(), Address: n.GetAddress(), Role: n.GetRole()})
	}
	return out
}

func prefixText(p netip.Prefix) string {
	if !p.IsValid() {
		return ""
	}
	return p.String()
}
