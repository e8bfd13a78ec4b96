package diagnose

import (
	"cmp"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/engine/docker/plainnet"
	"stellar.io/stellar/internal/service/catalog"
)

func TestNoLocalContainerIsDenied(t *testing.T) {
	t.Parallel()
	stopped := dockerService("diary", "job", "server", nil, nil)
	stopped.Running = false
	d := dockerDirectory(dockerService("edge", "gate", "server", []string{"edge"}, nil), dockerService("diary", "wiki", "server", nil, []string{"diary_default"}), stopped)
	inContainerd := map[events.Key]string{{Namespace: "default", ID: "0123"}: "cache"}
	for typed, want := range map[string]string{
		"diary-wiki-1": "is in no Stellar network", "wiki": "is in no Stellar network", "job": "does not run",
		"cache": "is in no Stellar network", "default/0123": "is in no Stellar network", "other/0123": "no container", "wikki": "no container",
	} {
		_, err := d.findWithServices(typed)
		from := d.sourceEnd("gate")
		refusal := d.refuseOutside(from, d.destinationEnd(typed, from), 0, api.Trace{}, err, servesAll)
		if err = cmp.Or(refusal, d.explainOutsider(inContainerd, err, "gate", typed)); err == nil || !strings.Contains(err.Error(), want) {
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
	d := dockerDirectory(dockerService("edge", "traefik", "server", edge, nil))
	d.containers = func() plainnet.Containers { return plainnet.Containers{crashing, outside, starting} }
	for spec, want := range map[api.TraceSpec]bool{
		{From: "traefik", To: "crashing"}: true, {From: "traefik", To: "outside"}: false, {From: "traefik", To: "starting"}: false,
		{From: "traefik", To: "nobody"}: false, {From: "nobody", To: "crashing"}: false,
	} {
		_, missing := d.findWithServices("nobody")
		got, err := d.withStoppedDestination(spec, api.Trace{}, missing)
		isNamed := err == nil && got.Cause != nil && got.Cause.Node == "home" && got.Cause.Mend == cause.FixDockerStopped("crashing")
		if isNamed != want {
			t.Errorf("%+v: the cause is %+v, and the error %v", spec, got.Cause, err)
		}
	}
}

func TestTraceToUnroutedApp(t *testing.T) {
	t.Parallel()
	d := dockerDirectory(dockerService("edge", "traefik", "server", []string{"edge"}, nil), dockerService("mail", "smtp", "server", []string{"mail"}, nil))
	apps := []catalog.UnroutedApp{{Network: "edge", Node: "home", Name: "diary-wiki-1", Service: "wiki", Fix: "add the network"}}
	for spec, want := range map[api.TraceSpec]bool{
		{From: "traefik", To: "wiki"}: true, {From: "traefik", To: "diary-wiki-1"}: true, {From: "traefik", To: "blog"}: false, {From: "smtp", To: "wiki"}: false,
	} {
		_, missing := d.findWithServices(spec.To)
		got, err := d.withUnroutedApp(apps, spec, api.Trace{}, missing)
		isNamed := err == nil && got.Cause != nil && got.Cause.Code == cause.Discovery && got.Cause.Mend == apps[0].Fix
		if isNamed != want {
			t.Errorf("%+v: the cause is %+v, and the error %v", spec, got.Cause, err)
		}
	}
}
