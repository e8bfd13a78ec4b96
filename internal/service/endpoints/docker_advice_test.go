package endpoints

import (
	"context"
	"errors"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

func TestDockerAdvice(t *testing.T) {
	t.Parallel()
	networks := []api.DockerNetwork{
		{Name: "bridge", State: api.DockerPlain},
		{Name: "idle", State: api.DockerManaged, Network: "idle"},
		{Name: "mesh", State: api.DockerManaged, Network: "mesh"},
		{Name: "my proxy", State: api.DockerConnected, Network: "proxy"},
		{Name: "shop_default", State: api.DockerConnected, Network: "shop-default"},
	}
	lease := func(namespace, network string) ipam.Lease {
		owner := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: namespace, ID: "0123456789abcdef"}
		return ipam.Lease{Owner: owner, Subnet: ipam.SubnetKey{Network: network}}
	}
	shop, proxy, mesh := lease("moby", "shop-default"), lease("moby", "proxy"), lease("moby", "mesh")
	labelled, ofNerdctl := lease("moby", ipam.DefaultNetwork), lease("default", "proxy")
	nas := ipam.Lease{Owner: ipam.Owner{Kind: ipam.OwnerCNI, Namespace: external.Namespace, ID: "nas"}}
	for _, tt := range []struct {
		name    string
		leases  []ipam.Lease
		listErr error
		want    []string
		others  int
	}{
		{name: "connected", leases: []ipam.Lease{shop, proxy, shop}, want: []string{"`stellar docker disconnect 'my proxy' shop_default`"}},
		{name: "managed and connected", leases: []ipam.Lease{shop, mesh}, want: []string{"`stellar docker revert`"}},
		{name: "label", leases: []ipam.Lease{labelled, shop}, want: []string{"`stellar docker disconnect shop_default`", "`docker stop 0123456789ab`"}},
		{name: "no list", leases: []ipam.Lease{shop}, listErr: errors.New("denied"), want: []string{"`stellar docker revert`"}},
		{name: "external service", leases: []ipam.Lease{nas, mesh}, want: []string{"`stellar docker revert`", "`stellar service rm nas`"}},
		{name: "not Docker", leases: []ipam.Lease{ofNerdctl}, others: 1},
		{name: "both engines", leases: []ipam.Lease{ofNerdctl, mesh}, want: []string{"`stellar docker revert`"}, others: 1},
	} {
		b := Backend{ID: "self", LocalDockerNetworks: func(context.Context) ([]api.DockerNetwork, error) { return networks, tt.listErr }}
		advice, others := b.ReleaseAdvice(t.Context(), ipam.Node{ID: "self"}, tt.leases)
		commands := regexp.MustCompile("`[^`]*`").FindAllString(advice, -1)
		if !cmp.Equal(commands, tt.want) || others != tt.others {
			t.Errorf("%s: got %q and %d other leases, want %q and %d", tt.name, advice, others, tt.want, tt.others)
		}
	}
}
