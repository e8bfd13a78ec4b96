package peerapi

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/stellar/peer/v1/peerv1connect"
	v1 "stellar.io/stellar/api/stellar/v1/stellarv1connect"
)

// Grant says how far a caller may go.
type Grant uint8

const (
	// Deny: not at all.
	Deny Grant = iota
	// Own: only about the node of the certificate itself.
	Own
	// Allow: about any node.
	Allow
)

func (g Grant) String() string { return [...]string{"no", "own", "yes"}[g] }

// RaftProtocol stands for Raft's own connections among the procedures.
const RaftProtocol = "stellar-raft/1"

// FollowProtocol stands for the streams to followers.
const FollowProtocol = "stellar-follow/1"

// Rule says who may call one procedure. A member has a role, and may have the Raft
// capability; a caller without a certificate has neither. What a certificate says counts
// no longer when the state of the node that is asked does not know its owner, or has
// removed it.
type Rule struct {
	Procedure  string
	ServerRaft Grant // role server, with Raft
	Server     Grant // role server, without
	NodeRaft   Grant // role node, with Raft
	Node       Grant // role node, without
	Router     Grant // role router
	Nobody     Grant // no certificate
	Unknown    Grant // any certificate of a node that is not known
	Removed    Grant // any certificate of a node that was removed
}

// members, servers, … are the columns of a rule.
func members(p string) Rule {
	return Rule{Procedure: p, ServerRaft: Allow, Server: Allow, NodeRaft: Allow, Node: Allow}
}
func servers(p string) Rule { return Rule{Procedure: p, ServerRaft: Allow, Server: Allow} }
func owners(p string) Rule {
	return Rule{Procedure: p, ServerRaft: Allow, Server: Allow, NodeRaft: Own, Node: Own}
}
func itself(p string) Rule {
	return Rule{Procedure: p, ServerRaft: Own, Server: Own, NodeRaft: Own, Node: Own}
}

// routers lets infrastructure routers in, too, as far as nodes.
func routers(r Rule) Rule {
	r.Router = r.Node
	return r
}

func nobody(p string) Rule { return Rule{Procedure: p} }

// rules has one rule for every procedure that the node-to-node port could be
// asked for, in the order of the documentation. What is not in it is denied.
//
// A server's certificate is that of an administrator: it can come to have the
// CA's key. One of role node reads, and acts for its own node only, so that a
// node that was taken over cannot take the others. A router learns where subnets are.
var rules = []Rule{
	{Procedure: RaftProtocol, ServerRaft: Allow}, // to call; who never votes is called and answers
	members(FollowProtocol),                      // what FetchState shows, as it changes

	// The token is the right; members pass it on.
	{Procedure: peerv1connect.JoinJoinProcedure, ServerRaft: Allow, Server: Allow, NodeRaft: Allow, Node: Allow, Nobody: Allow},

	// CheckForward decides.
	{Procedure: peerv1connect.PeerForwardProcedure, ServerRaft: Own, Server: Own, NodeRaft: Own, Node: Own, Unknown: Own},
	members(peerv1connect.PeerFetchStateProcedure),
	members(peerv1connect.PeerFollowersProcedure),
	itself(peerv1connect.PeerAnnounceProcedure),
	// A node that was removed learns it so, one that was left behind also how to come back.
	{Procedure: peerv1connect.PeerWhoAmIProcedure, ServerRaft: Own, Server: Own, NodeRaft: Own, Node: Own, Router: Own, Unknown: Own, Removed: Own},
	{Procedure: peerv1connect.PeerClaimProcedure, ServerRaft: Own, Server: Own, NodeRaft: Own, Node: Own, Unknown: Own},
	routers(itself(peerv1connect.PeerRenewCertificateProcedure)),
	routers(members(peerv1connect.PeerWatchSubnetsProcedure)),
	servers(peerv1connect.PeerHostRangesProcedure), // who leads hands out subnets
	members(peerv1connect.PeerPublicAddressesProcedure),
	members(peerv1connect.PeerHostsProcedure),
	members(peerv1connect.PeerWatchContainersProcedure),
	itself(peerv1connect.PeerProveLinkProcedure), // packets go to the caller alone
	itself(peerv1connect.PeerFindMeProcedure),
	{Procedure: peerv1connect.PeerCAKeyProcedure, ServerRaft: Allow},

	members(v1.AgentStatusProcedure),
	members(v1.AgentVersionProcedure),
	servers(v1.AgentEventsProcedure),
	nobody(v1.AgentClusterInitProcedure),

	nobody(v1.ClusterJoinProcedure),
	nobody(v1.ClusterLeaveProcedure), // a node leaves by Nodes.Remove of itself
	servers(v1.ClusterCreateTokenProcedure),
	servers(v1.ClusterListTokensProcedure),
	servers(v1.ClusterRevokeTokenProcedure),
	servers(v1.ClusterEndReclaimProcedure),
	servers(v1.ClusterSettingsProcedure),

	// Only root on this machine saves or replaces its keys.
	nobody(v1.BackupsSaveProcedure),
	nobody(v1.BackupsRestoreProcedure),
	nobody(v1.BackupsResetProcedure),

	members(v1.ClientsListProcedure),
	servers(v1.ClientsAddProcedure),
	servers(v1.ClientsRemoveProcedure),

	members(v1.PortsListProcedure),
	members(v1.PortsPublicProcedure),
	servers(v1.PortsPreviewProcedure), // shows the host names of a proxy that is not public
	servers(v1.PortsAddProcedure),
	servers(v1.PortsRemoveProcedure),

	members(v1.ServicesListProcedure),
	// Only a machine's own users open its host or its LAN to the cluster.
	nobody(v1.ServicesAddExternalProcedure),
	nobody(v1.ServicesRemoveExternalProcedure),

	members(v1.NetworksListProcedure),
	members(v1.NetworksInspectProcedure),
	members(v1.NetworksInForceProcedure),
	servers(v1.NetworksCreateProcedure),
	servers(v1.NetworksSetProcedure),
	servers(v1.NetworksRemoveProcedure),
	servers(v1.NetworksAllowProcedure),
	servers(v1.NetworksDenyProcedure),
	// A node acts for its own projects, with the commands that CheckForward lets through.
	nobody(v1.NetworksUpProjectProcedure),
	nobody(v1.NetworksCheckProjectsProcedure),
	nobody(v1.NetworksDownProjectProcedure),
	nobody(v1.NetworksListPlacementsProcedure),
	nobody(v1.NetworksChangePlacementProcedure),
	nobody(v1.DockerConvertProcedure),
	nobody(v1.DockerConnectProcedure),
	nobody(v1.DockerDisconnectProcedure),
	servers(v1.DockerListProcedure), // `node rm` names the networks to disconnect

	members(v1.EndpointsListProcedure),
	members(v1.EndpointsInspectProcedure),
	servers(v1.EndpointsRepairProcedure),
	servers(v1.EndpointsAttachProcedure),
	servers(v1.EndpointsDetachProcedure),

	// What waits for a network is a process of this machine.
	nobody(v1.AttachmentsAddProcedure),
	nobody(v1.AttachmentsDelProcedure),
	nobody(v1.AttachmentsCheckProcedure),
	nobody(v1.AttachmentsReadyProcedure),
	nobody(v1.AttachmentsCollectProcedure),
	nobody(v1.AttachmentsAskedProcedure),
	nobody(v1.AttachmentsAwaitProcedure),

	members(v1.NodesListProcedure),
	members(v1.NodesInspectProcedure),
	owners(v1.NodesDrainProcedure),
	owners(v1.NodesRemoveProcedure),
	nobody(v1.NodesCheckRemoveProcedure),

	members(v1.IpamListSubnetsProcedure),
	members(v1.IpamShowProcedure),
	servers(v1.IpamReserveProcedure),
	servers(v1.IpamReleaseProcedure),
	members(v1.IpamCheckProcedure),

	members(v1.CheckerCheckProcedure),
	members(v1.CheckerNowProcedure),

	members(v1.RoutesListProcedure),
	members(v1.RoutesDriftProcedure),
	servers(v1.RoutesSyncProcedure),
	members(v1.RoutesProbeTunnelsProcedure),

	members(v1.RaftPeersProcedure),
	members(v1.RaftStatsProcedure),
	servers(v1.RaftTransferLeaderProcedure),
	servers(v1.RaftPromoteProcedure),
	servers(v1.RaftDemoteProcedure),
	servers(v1.RaftRemoveProcedure),
	members(v1.RaftHashProcedure),
	servers(v1.RaftSnapshotSaveProcedure),
	servers(v1.RaftSnapshotRestoreProcedure),

	// Who may send packets out of other nodes' containers could attach to them, too.
	servers(v1.ConnectivityPingProcedure),
	nobody(v1.ConnectivityTestProcedure),     // the node that was asked asks the others, once
	owners(v1.ConnectivityLendProcedure),     // a node borrows temporary endpoints for its own check
	owners(v1.ConnectivityGiveBackProcedure), // only the borrower knows a loan's id
	servers(v1.ConnectivityProbeProcedure),

	// Who looks for a fault of an agent is on its machine.
	nobody(v1.DebugLogLevelProcedure),
	nobody(v1.DebugBugreportProcedure),

	nobody(v1.TracePathProcedure), // a node asks the others for their sides itself
	members(v1.TraceSideProcedure),
	servers(v1.TraceProbeProcedure), // sends packets in the name of a container
}

// Known reports whether a procedure is one of the rules.
func Known(procedure string) bool {
	return slices.ContainsFunc(rules, func(r Rule) bool { return r.Procedure == procedure })
}

// grant returns how far c may go with a procedure.
func (c Caller) grant(procedure string) Grant {
	for _, r := range rules {
		if r.Procedure == procedure {
			return r.grant(c)
		}
	}
	return Deny
}

func (r Rule) grant(c Caller) Grant {
	switch {
	case c.Membership == Removed:
		return r.Removed
	case c.Membership == Unknown:
		return r.Unknown
	case c.Role == api.RoleServer && c.Raft:
		return r.ServerRaft
	case c.Role == api.RoleServer:
		return r.Server
	case c.Role == api.RoleNode && c.Raft:
		return r.NodeRaft
	case c.Role == api.RoleNode:
		return r.Node
	case c.Role == api.RoleRouter && !c.Raft:
		return r.Router
	case c.Role == "" && !c.Raft:
		return r.Nobody
	}
	return Deny
}

// CheckOwn refuses a caller that may call procedure for its own node only when
// the request is about another one. A request that no node sent passes.
func CheckOwn(c Caller, procedure, node string) error {
	switch g := c.grant(procedure); {
	case g == Allow, g == Own && string(c.Node) == node:
		return nil
	}
	return denied(c, "node %s may not change another node", c.Name)
}
