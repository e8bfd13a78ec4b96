package settings

import (
	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// pathChange is a change of the settings from which the paths between nodes follow.
type pathChange struct {
	encrypt string      // the new value of ipam.SettingEncrypt, other than always; empty: unchanged
	routed  ipam.NodeID // the node that gets an infrastructure router; empty: none
}

// refuseLostExit returns an error if the change would replace a tunnel that an exit needs by another path.
func (c pathChange) refuseLostExit(cluster Cluster) (err error) {
	cluster.View(func(s *ipam.State) {
		for _, e := range s.Exits() {
			exit, isMember := s.NodeByName(e.Node)
			for n := range s.Nodes() {
				_, holds := s.SubnetIn(e.Network, n.ID)
				usesExit := isMember && holds && n.ID != exit.ID
				if usesExit && c.endsTunnel(s, n.ID, exit.ID) {
					err = api.Errorf(api.CodeConflict, "that would end the tunnel from node %s to node %s, through which network %s reaches the internet", n.Name, e.Node, e.Network).
						WithHint("to let that network leave from its own nodes instead: stellar network set " + e.Network + " --exit none")
					return
				}
			}
		}
	})
	return err
}

func (c pathChange) endsTunnel(s *ipam.State, from, to ipam.NodeID) bool {
	a, b, policy := routes.SideOf(s, from), routes.SideOf(s, to), routes.PolicyOf(s)
	before, _ := routes.Between(a, b, policy)
	a.Routed, b.Routed = a.Routed || from == c.routed, b.Routed || to == c.routed
	if c.encrypt != "" {
		policy.Encrypt, policy.EncryptPublic = false, c.encrypt == ipam.EncryptAuto
	}
	after, _ := routes.Between(a, b, policy)
	return before == routes.Tunnel && after != routes.Tunnel
}
