package membership

import (
	"context"
	"net/netip"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// routerSettings are the infrastructure routers that nodes send packets to.
func routerSettings(s *ipam.State) (out []api.Setting) {
	for m := range s.Nodes() {
		if at, _ := s.RouterOf(m.ID); at.IsValid() {
			out = append(out, api.Setting{Key: api.SettingRouter + string(m.ID), Value: at.String()})
		}
	}
	return out
}

// setRouter names a node's router, or none. What the node's own configuration says stays.
func (n *Member) setRouter(ctx context.Context, id ipam.NodeID, value string) error {
	var at netip.Addr
	if value = strings.TrimSpace(value); value != "" {
		var err error
		if at, err = netip.ParseAddr(value); err != nil || !ipam.ValidRouter(at) {
			return api.Errorf(api.CodeInvalid, "%q is not the IPv4 address of a router", value).
				WithHint("stellar node set NODE router=192.168.2.2, or router= for a route to each other node")
		}
	}
	var m ipam.Node
	var was netip.Addr
	configured := false
	n.Store.View(func(s *ipam.State) {
		m, _ = s.Node(id)
		was, configured = s.RouterOf(id)
	})
	switch {
	case m.ID == "" || m.Removed:
		return api.Errorf(api.CodeNotFound, "no node %q", id).WithHint("`stellar node ls` shows them")
	case configured && at != was:
		return api.Errorf(api.CodeConflict, "the configuration of node %s says that its router is %s", m.Name, was).
			WithHint("change [routes] router in /etc/stellar/config.toml there, then: systemctl restart stellar")
	case at == was:
		return nil
	}
	return n.Propose(ctx, ipam.Set{Key: ipam.SettingRouter + string(id), Value: ipam.RouterValue(at, false)})
}
