package networks

import (
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

func TestDisconnectNamesServersOnLeases(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, dockerContainer{service: "web", networks: []string{"shop_default", "proxy"}})
	_, err := b.connect(t.Context(), "shop_default proxy")
	b.must(err)
	parts, err := b.backend.Parts()
	b.must(err)
	parts.ListeningOnLease = func(network string) []string {
		return map[string][]string{"shop-default": {"web", "db"}, "proxy": {"web"}}[network]
	}
	proxy := []api.DockerNetworkSpec{{Name: "proxy", Network: "proxy"}}
	for _, tt := range []struct {
		call api.DockerDisconnection
		want string
	}{
		{api.DockerDisconnection{DryRun: true}, "docker restart db web"},
		{api.DockerDisconnection{Networks: proxy}, "docker restart web"},
	} {
		result, err := b.backend.DisconnectDocker(t.Context(), tt.call)
		if err != nil || !slices.ContainsFunc(result.Notices, func(notice string) bool { return strings.HasSuffix(notice, tt.want) }) {
			t.Errorf("%+v: %q, %v; want a notice with %q", tt.call, result.Notices, err, tt.want)
		}
	}
}

func TestDisconnectOnLastMachineNamesLostSettings(t *testing.T) {
	t.Parallel()
	b := newConnectBed(t, dockerContainer{service: "web"})
	_, err := b.connect(t.Context(), "shop_default")
	b.must(err)
	b.onServer(ipam.AllowNetwork{Grant: ipam.Grant{From: ipam.DefaultNetwork, To: "shop-default"}})
	warns := func() bool {
		result, err := b.backend.DisconnectDocker(t.Context(), api.DockerDisconnection{DryRun: true})
		b.must(err)
		return strings.Contains(strings.Join(result.Notices, "\n"), "deletes these settings: the grant from default to shop-default")
	}
	if !warns() {
		t.Error("the last machine gets no notice of the lost grant")
	}
	b.onServer(ipam.UpProject{Node: serverNode, Project: "shop", Namespace: defaultNamespace, Networks: []ipam.ProjectNetwork{{Name: "shop-default"}}, Join: true})
	if warns() {
		t.Error("the notice is given although the server keeps the network")
	}
}
