package netsetup

import (
	"bytes"
	"net/netip"
	"strings"

	"stellar.io/stellar/internal/linux/nlx"
)

// datapath connects one endpoint to the host: as a port of the bridge, or by a route. It is chosen
// for each endpoint by the attach mode of its network, and has no state. What the endpoints of a
// node share is set up by syncNode.
type datapath interface {
	// hostRequests configure the host's end. A later process deletes a link without an alias and
	// repairs one with it, so what adopt does not repair precedes the alias.
	hostRequests(a *attachment) []nlx.Request
	// containerRequests configure the container's end. The route to dst comes last, and is the
	// only request that can fail with unix.EEXIST.
	containerRequests(a *attachment, dst netip.Prefix) []nlx.Request
	// want is what the host's end must look like.
	want(ep endpoint) linkState
	// planEntries compares the host's entries for a port with what it must have. It sends nothing.
	planEntries(c *nlx.Conn, ep endpoint, have entries) ([]fix, error)
	// expose connects the host's 127.0.0.1 to a container that publishes ports: see openLoopback.
	expose(c *nlx.Conn, ep endpoint) error
}

// datapath returns the datapath for Endpoint.Routed.
func (ls *endpointLinks) datapath(routed bool) datapath {
	if routed {
		return routedPath{ls}
	}
	return bridgePath{ls.node.bridge, ls.ports}
}

// linkState is what a host end must look like.
type linkState struct {
	alias    string
	mac      []byte
	mtu      int
	master   int
	port     nlx.BridgePort // where it has a master
	settings []nlx.Setting
	loopback bool // its container publishes ports: see openLoopback
}

// fix is one thing that is wrong with an endpoint, and the requests that repair it.
type fix struct {
	what     string
	requests []nlx.Request
}

// planLink compares a host end with what it must look like. It sends nothing. Up comes last:
// what a port must not be without is repaired while it is down.
func planLink(c *nlx.Conn, have nlx.Link, want linkState) (fixes []fix) {
	add := func(wrong bool, what string, r nlx.Request) {
		if wrong {
			fixes = append(fixes, fix{what, []nlx.Request{r}})
		}
	}
	i, moved := have.Index, have.MasterIndex != want.master
	add(have.Alias != want.alias, "alias", setAlias(c, i, want.alias))
	add(have.Group != linkGroup, "group", setGroup(c, i))
	add(!bytes.Equal(have.HardwareAddr, want.mac), "mac", setMAC(c, i, want.mac))
	add(have.MTU != want.mtu, "mtu", setMTU(c, i, want.mtu))
	add(moved, "master", setMaster(c, i, want.master))
	add(want.master != 0 && (moved || have.Port != want.port), "bridge port", setBridgePort(c, i, want.port))
	add(!have.IPv4.Has(want.settings), "settings", setSysctls(c, i, want.settings...))
	add(!have.Up(), "up", setUp(c, i))
	return fixes
}

// applyLink repairs a host end and returns what was wrong with it, "" for nothing.
func applyLink(c *nlx.Conn, have nlx.Link, want linkState) (string, error) {
	var requests []nlx.Request
	var names []string
	for _, f := range planLink(c, have, want) {
		requests, names = append(requests, f.requests...), append(names, f.what)
	}
	return strings.Join(names, " "), nlx.Sequence(requests...)
}
