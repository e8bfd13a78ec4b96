package inventory

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
)

func TestVisibleToPeers(t *testing.T) {
	t.Parallel()
	all := []api.ContainerNetworks{
		{Name: "proxy", Networks: []string{"edge"}},
		{Name: "diary-app-1", Project: "diary", PlainNetworks: []string{"diary_default"}},
		{Name: "diary-db-1", Project: "diary", PlainNetworks: []string{"diary_back"}},
		{Name: "private-app-1", Project: "private", PlainNetworks: []string{"private_default"}},
		{Name: "opted-out", OptedOut: true, PlainNetworks: []string{"diary_default"}},
		{Name: "alone"},
		{Name: "beside-proxy", NetworkMode: "container:proxy"},
		{Name: "beside-alone", NetworkMode: "container:alone"},
		{Name: "recorded-assistant", Container: "a1", NetworkMode: "host"},
		{Name: "private-assistant", Container: "a2", NetworkMode: "host"},
	}
	var got []string
	for _, c := range visibleToPeers(all, []api.ServiceInstance{{Container: "a1"}}, func(network string) bool { return network == "diary-default" }) {
		got = append(got, c.Name)
	}
	if diff := cmp.Diff([]string{"proxy", "diary-app-1", "diary-db-1", "beside-proxy", "recorded-assistant"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestPeerCannotForgeItsContainersNode(t *testing.T) {
	t.Parallel()
	forged := api.ContainerNetworks{Name: "app", Node: "home", Local: true}
	list := joinReports(report{}, map[string]report{"server": {docker: []api.ContainerNetworks{forged}}}, clusterView{})
	if diff := cmp.Diff([]api.ContainerNetworks{{Name: "app", Node: "server"}}, list.DockerContainers); diff != "" {
		t.Error(diff)
	}
}
