package diagnose

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/docker/plainnet"
	"stellar.io/stellar/internal/service/catalog"
	"stellar.io/stellar/internal/service/netmode"
)

func requestFrom(names nameTable, source string) traceRequest {
	return traceRequest{names: names, from: names.sourceArgument(source)}
}

func withMode(service string, mode workload.NetworkMode) netmode.Container {
	c := dockerService("media", service, "home", nil, nil)
	c.NetworkMode = string(mode)
	return c
}

func TestStandIns(t *testing.T) {
	t.Parallel()
	vpn := dockerService("media", "vpn", "home", []string{"media"}, nil)
	torrent, assistant := withMode("torrent", workload.SidecarOf(vpn.Container)), withMode("assistant", workload.ModeHost)
	d := dockerNames(vpn, torrent, assistant, withMode("wiki", workload.ModeBridge),
		withMode("exporter", workload.SidecarOf(torrent.Container)), withMode("addon", workload.SidecarOf(assistant.Container)))
	for typed, want := range map[string]struct{ asSource, asDestination string }{
		"torrent":         {vpn.Container, vpn.Container},
		"media-torrent-1": {vpn.Container, vpn.Container},
		"exporter":        {vpn.Container, vpn.Container},
		"assistant":       {"home", "assistant"},
		"addon":           {"home", "addon"},
		"wiki":            {"wiki", "wiki"},
		"vpn":             {"vpn", "vpn"},
		"nobody":          {"nobody", "nobody"},
	} {
		from, to := d.sourceArgument(typed), d.destinationArgument(typed, argument{})
		if from.name != want.asSource || to.name != want.asDestination {
			t.Errorf("%s is traced as %s and %s, want %+v", typed, from.name, to.name, want)
		}
	}
	from := d.sourceArgument("torrent")
	if err := refuseSharedNamespace(from, d.destinationArgument("vpn", from)); err == nil {
		t.Error("a trace from a sidecar to its main container is not refused")
	}
}

func TestDetachedSidecarIsTheCause(t *testing.T) {
	t.Parallel()
	vpn := dockerService("media", "vpn", "home", []string{"media"}, nil)
	torrent := withMode("torrent", workload.SidecarOf(vpn.Container))
	torrent.Detached = true
	d := dockerNames(vpn, torrent)
	working := api.Trace{Hops: []api.TraceHop{{Hop: 1, State: api.TraceOK}}}
	got, err := d.withStandIn(d.sourceArgument("torrent"), working, nil)
	if err != nil || got.Cause == nil || got.Cause.Code != cause.Sidecar || !strings.HasSuffix(got.Cause.Mend, "docker restart media-torrent-1") {
		t.Errorf("the cause is %+v, and the error %v", got.Cause, err)
	}
}

func TestNoLocalContainerIsDenied(t *testing.T) {
	t.Parallel()
	stopped := dockerService("diary", "job", "server", nil, nil)
	stopped.Running = false
	d := dockerNames(dockerService("edge", "gate", "server", []string{"edge"}, nil), dockerService("diary", "wiki", "server", nil, []string{"diary_default"}), stopped)
	d.localContainers = map[events.Key]string{{Namespace: "default", ID: "0123"}: "cache"}
	for typed, want := range map[string]string{
		"diary-wiki-1": "is in no Stellar network", "wiki": "is in no Stellar network", "job": "does not run",
		"cache": "is in no Stellar network", "default/0123": "is in no Stellar network", "other/0123": "no container", "wikki": "no container",
	} {
		r := requestFrom(d, "gate")
		to := d.destinationArgument(typed, r.from)
		if err := r.explainOutside(to, api.Trace{}, to.err); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", typed, err, want)
		}
	}
}

// TestTraceToStoppedContainer checks the moments in which a crashing Docker container has no endpoint.
func TestTraceToStoppedContainer(t *testing.T) {
	t.Parallel()
	edge := []string{"edge"}
	crashing := plainnet.Container{Node: "home", Name: "crashing", Namespace: "moby", Container: "c1", Networks: edge}
	outside := plainnet.Container{Node: "home", Name: "outside", Namespace: "moby", Container: "c2"}
	starting := plainnet.Container{Node: "home", Name: "starting", Namespace: "moby", Container: "c3", Networks: edge, Running: true}
	d := dockerNames(dockerService("edge", "traefik", "server", edge, nil))
	d.reports = func() netmode.View { return netmode.View{Containers: []netmode.Container{crashing, outside, starting}} }
	for spec, want := range map[api.TraceSpec]bool{
		{From: "traefik", To: "crashing"}: true, {From: "traefik", To: "outside"}: false, {From: "traefik", To: "starting"}: false,
		{From: "traefik", To: "nobody"}: false, {From: "nobody", To: "crashing"}: false,
	} {
		got, ok := requestFrom(d, spec.From).traceToStopped(spec.To)
		isNamed := ok && got.Cause != nil && got.Cause.Node == "home" && got.Cause.Mend == cause.FixDockerStopped("crashing")
		if isNamed != want {
			t.Errorf("%+v: the cause is %+v", spec, got.Cause)
		}
	}
}

func TestTraceToUnroutedApp(t *testing.T) {
	t.Parallel()
	d := dockerNames(dockerService("edge", "traefik", "server", []string{"edge"}, nil), dockerService("mail", "smtp", "server", []string{"mail"}, nil))
	apps := []catalog.UnroutedApp{{Network: "edge", Node: "home", Name: "diary-wiki-1", Service: "wiki", Fix: "add the network"}}
	for spec, want := range map[api.TraceSpec]bool{
		{From: "traefik", To: "wiki"}: true, {From: "traefik", To: "diary-wiki-1"}: true, {From: "traefik", To: "blog"}: false, {From: "smtp", To: "wiki"}: false,
	} {
		_, missing := d.findWithServices(spec.To)
		got, err := requestFrom(d, spec.From).withUnroutedApp(apps, spec.To, api.Trace{}, missing)
		isNamed := err == nil && got.Cause != nil && got.Cause.Code == cause.Discovery && got.Cause.Mend == apps[0].Fix
		if isNamed != want {
			t.Errorf("%+v: the cause is %+v, and the error %v", spec, got.Cause, err)
		}
	}
}
