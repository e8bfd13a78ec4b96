package api

import (
	"net/netip"
	"time"

	"stellar.io/stellar/ipam"
)

// ClusterSpec is what a new cluster is made of. Zero values mean the defaults,
// 172.16.0.0/12, 22 and private.
type ClusterSpec struct {
	Network      netip.Prefix
	AutoNetwork  bool // without a Network: a /12 that the host does not use
	SubnetPrefix int
	AllowFrom    ipam.AllowFrom // of the default network
	IPv6         bool           // containers get IPv6 addresses too
	IPv6Prefix   netip.Prefix   // unique local, /96 or shorter; zero: a random one
}

// Cluster is the answer to making one.
type Cluster struct {
	Cluster string       `json:"cluster"` // its id
	Node    string       `json:"node"`
	Network netip.Prefix `json:"network"`
	Subnet  netip.Prefix `json:"subnet"` // the subnet of this node
	// AllowFrom are the sources outside the cluster that may connect to the default network.
	AllowFrom  ipam.AllowFrom `json:"allowFrom"`
	IPv6Prefix netip.Prefix   `json:"ipv6Prefix,omitzero"` // zero while IPv6 is off
	// Changed is false if the cluster existed already.
	Changed bool `json:"changed"`
}

// Roles of a token, and of a node in what concerns Raft.
const (
	RoleServer = "server" // may become a voter
	RoleNode   = "node"   // never votes
	// RoleRouter is an infrastructure router: a member without containers.
	RoleRouter = "router"
	// RoleFollower is shown for a node that follows a server and has no part in Raft.
	RoleFollower = "follower"
)

// JoinSpec says which cluster this node is to join, and by what right.
type JoinSpec struct {
	Address string // host:port of the node-to-node port of any server
	Token   Secret
	Replace string // name of a member whose place and subnet it takes; empty: none
	Follow  bool   // it follows a server and has no part in Raft
}

// Joined is the answer to joining.
type Joined struct {
	Cluster string       `json:"cluster"`
	Node    string       `json:"node"`
	Network netip.Prefix `json:"network"`
	Subnet  netip.Prefix `json:"subnet"`
	Role    string       `json:"role"`
	// Follows: the node is no member of Raft, and Node.Role calls it RoleFollower.
	Follows bool `json:"follows,omitempty"`
	// Warnings are what the operator should know, e.g. host ranges that were
	// reserved.
	Warnings []string `json:"warnings"`
	// Changed is false if the node was a member already, and has got no new certificate, server address or place in Raft.
	Changed bool `json:"changed"`
}

// Removal is what became of a node that is no member any more.
type Removal struct {
	Node        string       `json:"node"`
	ID          string       `json:"id"`
	Subnet      netip.Prefix `json:"subnet"`      // zero: it had none
	SubnetState string       `json:"subnetState"` // SubnetFree or SubnetQuarantined; empty without a subnet
	// Warnings are what is left to do, each in one line: a server can know secrets.
	Warnings []string `json:"warnings,omitempty"`
	// Quorum counts the remaining voters. It is nil if the node had no vote.
	Quorum *RaftQuorum `json:"quorum,omitempty"`
}

// NodeRemoval says which node is to be removed, and how surely.
type NodeRemoval struct {
	Node  string // id, when it reaches a backend
	Force bool   // although endpoints run there or nobody knows; quarantines its subnet
	Dead  bool   // with Force: the operator has seen that it is dead; frees its subnet
}

// States of a token.
const (
	TokenValid   = "valid"
	TokenUsed    = "used"
	TokenRevoked = "revoked"
	TokenExpired = "expired"
)

// TokenSpec is what a new token is to be.
type TokenSpec struct {
	Role string // RoleServer or RoleNode
	TTL  time.Duration
	// Replace is the id, or for a client the name, of a member whose place the token is
	// for, living or not; empty: none.
	Replace string
}

// Token is a right to join once, without its secret.
type Token struct {
	ID      string    `json:"id"`
	Role    string    `json:"role"`
	Expires time.Time `json:"expires"`
	Uses    int       `json:"uses"`
	State   string    `json:"state"`
	Node    string    `json:"node"` // who joined with it; empty: nobody
	// Replaces is the name of the member whose place it is for; empty: nobody's.
	Replaces string `json:"replaces,omitempty"`
}

// NewToken is a token as it is made: only this answer has the secret.
type NewToken struct {
	Token
	Secret Secret // the whole token, as joiners need it
}
