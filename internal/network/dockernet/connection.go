package dockernet

import (
	"cmp"
	"fmt"
	"strconv"

	"stellar.io/stellar/internal/engine/runline"
)

// iccOption is Docker's inter-container communication option. If it is false, Docker blocks all traffic within the network.
const iccOption = "com.docker.network.bridge.enable_icc"

// connection records that a Docker network is connected to a Stellar network.
type connection struct {
	Network string `json:"network"` // the name of the Stellar network
	// Cluster is the ID of the cluster in which the user made the connection. In any other cluster the connection is
	// suspended, because a Stellar network with the same name may have other members there.
	Cluster string `json:"cluster"`
	// Seen caches the Docker network's settings from the last observation. It is zero if the network did not exist then.
	// A starting dockerd runs containers before its API answers, so the agent needs this copy after a reboot.
	Seen isolation `json:"seen,omitzero"`
}

// connections are indexed by the name of the Docker network.
type connections map[string]connection

// isolation holds the settings by which a Docker network restricts its containers' traffic. Connecting the network to a
// Stellar network must preserve these restrictions. Docker never changes a network's settings, so they can be cached by
// network ID.
type isolation struct {
	ID          string `json:"id"`
	Internal    bool   `json:"internal,omitempty"`
	ICCDisabled bool   `json:"iccDisabled,omitempty"`
}

func (n network) isolation() isolation {
	// Docker's bridge driver rejects a malformed value. With another driver, such a value counts as false.
	icc, _ := strconv.ParseBool(cmp.Or(n.Options[iccOption], "true"))
	return isolation{ID: n.ID, Internal: n.Internal, ICCDisabled: !icc}
}

// mismatch is a reason why the containers of a Docker network must not be attached. The zero value means none.
type mismatch struct {
	cause string // worded to follow "because"
	fix   string
}

func (m mismatch) found() bool { return m.cause != "" }

// mismatchWith returns the reason why a Docker network with these settings must not be connected to the Stellar network
// s. For example, if only one of the two is internal, connecting them would weaken its isolation. The result is zero if
// the networks are compatible. Pass a zero s if the Stellar network does not exist yet.
func (i isolation) mismatchWith(s StellarNetwork) mismatch {
	switch {
	case i.ICCDisabled:
		return mismatch{"it has enable_icc=false, and Stellar would let its containers reach each other", "create the Docker network again without that option"}
	case s.Name == "" || s.Internal == i.Internal:
		return mismatch{}
	case i.Internal:
		return mismatch{"it is internal, and the Stellar network " + s.Name + " is not", "create the Docker network again without the setting internal"}
	}
	return mismatch{"the Stellar network " + s.Name + " is internal, and Docker's network is not", "create the Docker network again as an internal network"}
}

// suspension returns the reason why the connection is suspended, or the zero mismatch if the connection is active.
func (c connection) suspension(name string, cluster Cluster) mismatch {
	s, exists := cluster.Networks[c.Network]
	reconnect := "type `stellar docker connect " + runline.Quote(name) + "`"
	switch {
	case c.Cluster != cluster.ID:
		return mismatch{"it was connected in this machine's former cluster", reconnect}
	case !exists:
		return mismatch{"the Stellar network " + c.Network + " no longer exists", reconnect}
	case !s.Subnet.IsValid():
		return mismatch{"this machine has no subnet in the Stellar network " + c.Network, reconnect}
	case c.Seen.ID == "":
		return mismatch{}
	}
	return c.Seen.mismatchWith(s)
}

// problem describes a suspended connection for `stellar check`. It returns "" if the connection works.
func (c connection) problem(name string, cluster Cluster) string {
	m := c.suspension(name, cluster)
	if !m.found() {
		return ""
	}
	fix := "type `stellar docker disconnect " + runline.Quote(name) + "`"
	if c.Seen.ID != "" { // Only a network that exists can be connected again.
		fix = m.fix + ", or else " + fix
	}
	return fmt.Sprintf("Docker's connected network %s does not reach other machines, because %s: %s", name, m.cause, fix)
}

// active returns a map from connected Docker networks to their Stellar networks. It omits suspended connections.
func (all connections) active(cluster Cluster) map[string]string {
	names := map[string]string{}
	for name, c := range all {
		if !c.suspension(name, cluster).found() {
			names[name] = c.Network
		}
	}
	return names
}
