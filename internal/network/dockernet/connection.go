package dockernet

import (
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
)

// withoutOptionFix is the fix for a Docker network whose option rules out a connection.
const withoutOptionFix = "create the Docker network again without that option"

// connection records that a Docker network is connected to a Stellar network.
type connection struct {
	Network string `json:"network"` // the name of the Stellar network
	// Cluster is the ID of the cluster in which the user made the connection. In any other cluster the connection is
	// suspended, because a Stellar network with the same name may have other members there.
	Cluster string `json:"cluster"`
	// Restored is true if the connection comes from the cluster's copy, and no command has connected the network on this machine.
	Restored bool `json:"restored,omitempty"`
	// WasManaged is true if a restored connection stands in for a managed network of the former machine. It holds only for
	// a Docker network of the right compose project, and ends when the network is managed again.
	WasManaged bool `json:"wasManaged,omitempty"`
	// Seen caches the Docker network's settings from the last observation. It is zero if the network did not exist then.
	// A starting dockerd runs containers before its API answers, so the agent needs this copy after a reboot.
	Seen isolation `json:"seen,omitzero"`
	// Automatic means that the agent maintains the Docker network, in place of a managed network; see automatic.go.
	Automatic bool `json:"automatic,omitempty"`
	// EthNames is true if the containers' interfaces get names that begin with "eth". The connections of earlier releases
	// keep stellar0, because their users' firewall rules may name it. connectionStore.update maintains this field.
	EthNames bool `json:"ethNames,omitempty"`
}

// isByCommand reports whether the connection is one that the user has made on this machine.
func (c connection) isByCommand() bool { return !c.Restored && !c.Automatic }

// connections are indexed by the name of the Docker network.
type connections map[string]connection

// isolation holds the settings by which a Docker network restricts its containers' traffic. Connecting the network to a
// Stellar network must preserve these restrictions. Docker never changes a network's settings, so they can be cached by
// network ID.
type isolation struct {
	ID       string `json:"id"`
	Internal bool   `json:"internal,omitempty"`
	Project  string `json:"project,omitempty"` // the compose project that has created the network, if any
	// Restriction is the result of dockerstate.NetworkSettings.Restriction.
	Restriction string `json:"restriction,omitempty"`
	// UnknownOption is the result of dockerstate.NetworkSettings.UnknownOption.
	UnknownOption string `json:"unknownOption,omitempty"`
	// ICCDisabled is set only in the files of earlier releases, which lack Restriction.
	ICCDisabled bool `json:"iccDisabled,omitempty"`
}

func (n network) settings() dockerstate.NetworkSettings {
	return dockerstate.NetworkSettings{Driver: n.Driver, Internal: n.Internal, Options: n.Options}
}

func (n network) isolation() isolation {
	return isolation{
		ID: n.ID, Internal: n.Internal, Project: n.Labels[composeProjectLabel],
		Restriction: n.settings().Restriction(), UnknownOption: n.settings().UnknownOption(),
	}
}

// refuseUnknownOption returns an error if one of the given definitions of a Docker network has an unknown option, unless
// a command has connected the network. So an unknown option never ends a connection that an earlier release has made.
func (all connections) refuseUnknownOption(name string, definitions ...network) error {
	if c, isConnected := all[name]; isConnected && c.isByCommand() {
		return nil
	}
	for _, n := range definitions {
		if cause := n.settings().UnknownOption(); cause != "" && !n.isManaged() {
			return api.Errorf(api.CodeConflict, "network %s cannot be connected, because %s", name, cause).WithHint(withoutOptionFix)
		}
	}
	return nil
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
	case i.Restriction != "":
		return mismatch{i.Restriction, withoutOptionFix}
	case i.ICCDisabled:
		return mismatch{"it has enable_icc=false", withoutOptionFix}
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
	reconnect := "type `stellar docker connect " + shellescape.Quote(name) + "`"
	switch {
	case c.Cluster != cluster.ID:
		return mismatch{"it was connected in this machine's former cluster", reconnect}
	case !exists:
		return mismatch{"the Stellar network " + c.Network + " no longer exists", reconnect}
	case !s.Subnet.IsValid():
		if s.Project != "" && strings.HasPrefix(name, s.Project+"_") { // A machine needs --join for another machine's project.
			reconnect = "to share the project " + s.Project + " with its other machines, type `stellar docker connect " + shellescape.Quote(name) + " --join`"
		}
		return mismatch{"this machine has no subnet in the Stellar network " + c.Network, reconnect}
	case c.Seen.ID == "":
		return mismatch{}
	case c.WasManaged && c.Seen.Project != project.Shown(s.Project):
		return mismatch{"its compose project is not the owner of the Stellar network " + c.Network, reconnect}
	case !c.isByCommand() && c.Seen.UnknownOption != "":
		return mismatch{c.Seen.UnknownOption, withoutOptionFix}
	}
	return c.Seen.mismatchWith(s)
}

// problem describes a suspended connection for `stellar check`. The result is zero if the connection works.
func (c connection) problem(name string, cluster Cluster) problem {
	m := c.suspension(name, cluster)
	if !m.found() {
		return problem{}
	}
	p := problemf("Docker's connected network %s does not reach other machines, because %s", name, m.cause)
	disconnect := "stellar docker disconnect " + shellescape.Quote(name)
	if c.Seen.ID == "" { // Only a network that exists can be connected again.
		return p.withCommand(disconnect)
	}
	return p.withFix(m.fix + ", or else type `" + disconnect + "`")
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
