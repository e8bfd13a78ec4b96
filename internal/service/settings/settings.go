// Package settings reads and changes the cluster-wide settings: encryption, IPv6, DNS records, and
// the router of each node.
//
// The package runs in the agent. Start reading at settings.go.
package settings

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/ipam"
)

// Cluster reads and changes the replicated state.
type Cluster interface {
	View(func(*ipam.State))
	Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error
}

// Backend implements server.Settings. Each request calls Ready, which returns an error until the node has started.
type Backend struct {
	Ready func() (Cluster, error)
	// RefuseUsed returns an error for an IPv6 prefix that the host uses.
	RefuseUsed func(netip.Prefix) error
	// Await waits briefly for the nodes to apply the state at the given log index.
	Await func(ctx context.Context, index uint64)
	// CatchUp waits until this node has applied all committed entries.
	CatchUp func(ctx context.Context) error
	// Peers tells which machines are dead.
	Peers func() monitor.Snapshot
}

var _ server.Settings = Backend{}

// Settings implements server.Settings.
func (a Backend) Settings(context.Context) ([]api.Setting, error) {
	n, err := a.Ready()
	if err != nil {
		return nil, err
	}
	peers := a.Peers()
	var encrypt, relay string
	var ipv6, named, routers []api.Setting
	n.View(func(s *ipam.State) {
		encrypt = encryptInForce(s)
		m, _ := s.Node(ipam.NodeID(s.Setting(ipam.SettingRelay)))
		relay = m.Name
		ipv6, routers, named = ipv6Settings(s), routerSettings(s), recordSettings(s)
		addWarnings(named, EvaluateRecords(s, peers, "").Warnings)
	})
	return slices.Concat([]api.Setting{{Key: ipam.SettingEncrypt, Value: encrypt}, {Key: ipam.SettingRelay, Value: relay}}, ipv6, routers, named), nil
}

// ChangeSetting implements server.Settings.
func (a Backend) ChangeSetting(ctx context.Context, s api.Setting) error {
	n, err := a.Ready()
	if err != nil {
		return err
	}
	if name, ok := strings.CutPrefix(s.Key, api.SettingName); ok {
		return a.setRecord(ctx, n, name, s)
	}
	if id, ok := strings.CutPrefix(s.Key, api.SettingRouter); ok {
		return setRouter(ctx, n, ipam.NodeID(id), s.Value)
	}
	if s.Key == api.SettingIPv6 || s.Key == api.SettingIPv6Prefix {
		return a.setIPv6(ctx, n, s)
	}
	if s.Key != ipam.SettingEncrypt {
		return api.Errorf(api.CodeInvalid, "%q cannot be set", s.Key).WithHint("stellar cluster set encrypt=auto|remote|always, ipv6=on|off or ipv6-prefix=PREFIX")
	}
	return setEncrypt(ctx, n, s.Value)
}

// routerSettings returns a setting for each node that uses an infrastructure router.
func routerSettings(s *ipam.State) (out []api.Setting) {
	for m := range s.Nodes() {
		if at, _ := s.RouterOf(m.ID); at.IsValid() {
			out = append(out, api.Setting{Key: api.SettingRouter + string(m.ID), Value: at.String()})
		}
	}
	return out
}

// setRouter sets a node's router, or clears it if value is empty. It refuses to override the node's configuration file.
func setRouter(ctx context.Context, n Cluster, id ipam.NodeID, value string) error {
	var at netip.Addr
	value = strings.TrimSpace(value)
	if value != "" {
		var err error
		if at, err = netip.ParseAddr(value); err != nil || !ipam.ValidRouter(at) {
			return api.Errorf(api.CodeInvalid, "%q is not the IPv4 address of a router", value).
				WithHint("stellar node set NODE router=192.168.2.2, or router= for a route to each other node")
		}
	}
	var m ipam.Node
	var was netip.Addr
	configured := false
	n.View(func(s *ipam.State) {
		m, _ = s.Node(id)
		was, configured = s.RouterOf(id)
	})
	switch {
	case m.ID == "" || m.Removed:
		return api.Errorf(api.CodeNotFound, "no node %q", id).WithHint("`stellar node ls` lists the nodes")
	case configured && at != was:
		return api.Errorf(api.CodeConflict, "the configuration file of node %s sets its router to %s", m.Name, was).
			WithHint(hint.SetConfig("routes.router", "ADDRESS").On("that node").Quoted())
	case at == was:
		return nil
	case at.IsValid():
		if err := (pathChange{routed: id}).refuseLostExit(n); err != nil {
			return err
		}
	}
	return n.Propose(ctx, ipam.Set{Key: ipam.SettingRouter + string(id), Value: ipam.RouterValue(at, false)})
}
