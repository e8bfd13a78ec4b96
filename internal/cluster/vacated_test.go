package cluster

import (
	"net/netip"
	"os"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// TestRejoinEndsQuarantine joins a machine whose former node still has a lease for a running container. Only the
// statement of a removed node may end that lease.
func TestRejoinEndsQuarantine(t *testing.T) {
	t.Parallel()
	server := serveNode(t, "server", nil)
	for _, tt := range []struct {
		name                  string
		removed, signed, ends bool
	}{
		{name: "reset", removed: true, signed: true, ends: true},
		{name: "namesake", removed: true},
		{name: "member", signed: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			former, container := memberWithContainer(t, server, tt.name)
			cfg := lone.Config(t)
			cfg.NodeName, cfg.Listen = "successor", hostport.At(netip.MustParseAddrPort("127.0.0.1:0"))
			if tt.removed {
				cfg.NodeName = former.Identity().Name
				lone.Propose(t, server.p.Store, ipam.RemoveNode{Node: former.Identity().ID, Force: true})
			}
			if err := membership.SaveVacated(former.Config().DataDir); err != nil {
				t.Fatal(err)
			}
			machine := mustLoad(t, cfg)
			if tt.signed {
				if err := os.Rename(former.Path(membership.VacatedFile), machine.Path(membership.VacatedFile)); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := machine.Join(t.Context(), api.JoinSpec{Address: server.address, Token: server.nodeToken(t), Follow: true}); err != nil {
				t.Fatal(err)
			}
			server.p.Store.View(func(s *ipam.State) {
				if _, leased := s.LeaseByOwner(container); leased == tt.ends {
					t.Errorf("the former node still has the container's lease: %t", leased)
				}
			})
		})
	}
}

// memberWithContainer adds a node to the server's cluster, and gives a container an address there.
func memberWithContainer(t *testing.T, server *served, name string) (*Local, ipam.Owner) {
	t.Helper()
	cfg := lone.Config(t)
	cfg.NodeName = name
	home := mustLoad(t, cfg)
	if err := home.certify(server.ca); err != nil {
		t.Fatal(err)
	}
	id := home.Identity().ID
	registration := home.Registration()
	registration.Mode = ipam.ModeBridge
	lone.Propose(t, server.p.Store, registration, ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork})
	var subnet ipam.Subnet
	server.p.Store.View(func(s *ipam.State) { subnet, _ = s.SubnetIn(ipam.DefaultNetwork, id) })
	container := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "moby", ID: name, Created: 1, Interface: "stellar0"}
	lone.Propose(t, server.p.Store, ipam.BindLease{Fence: subnet.Fence(), Addr: subnet.Prefix.Addr().Next().Next(), Owner: container})
	return home, container
}

func (s *served) nodeToken(t *testing.T) api.Secret {
	t.Helper()
	token := must(pki.NewToken(lone.Cluster, must(s.p.TLS.CAHash()), pki.RoleNode, time.Now().Add(time.Hour)))
	lone.Propose(t, s.p.Store, ipam.CreateToken{ID: token.ID, SecretHash: token.SecretHash(), Role: token.Role, Expires: token.Expires.Unix(), Now: time.Now().Unix()})
	return api.Secret(token.String())
}
