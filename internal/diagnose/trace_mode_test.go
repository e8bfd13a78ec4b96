package diagnose

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/service/netmode"
)

func servesAll(network, _ string) bool { return network != "" }

func withMode(service string, mode workload.NetworkMode) netmode.Container {
	c := dockerService("media", service, "home", nil, nil)
	c.NetworkMode = string(mode)
	return c
}

func TestStandIns(t *testing.T) {
	t.Parallel()
	vpn := dockerService("media", "vpn", "home", []string{"media"}, nil)
	torrent, assistant := withMode("torrent", workload.SidecarOf(vpn.Container)), withMode("assistant", workload.ModeHost)
	d := dockerDirectory(vpn, torrent, assistant, withMode("wiki", workload.ModeBridge),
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
		from, to := d.sourceEnd(typed), d.destinationEnd(typed, typedEnd{})
		if from.traced != want.asSource || to.traced != want.asDestination {
			t.Errorf("%s is traced as %s and %s, want %+v", typed, from.traced, to.traced, want)
		}
	}
	from := d.sourceEnd("torrent")
	if err := refuseSharedNamespace(from, d.destinationEnd("vpn", from)); err == nil {
		t.Error("a trace from a sidecar to its main container is not refused")
	}
}

func TestDetachedSidecarIsTheCause(t *testing.T) {
	t.Parallel()
	vpn := dockerService("media", "vpn", "home", []string{"media"}, nil)
	torrent := withMode("torrent", workload.SidecarOf(vpn.Container))
	torrent.Detached = true
	d := dockerDirectory(vpn, torrent)
	working := api.Trace{Hops: []api.TraceHop{{Hop: 1, State: api.TraceOK}}}
	got, err := d.withStandIn(d.sourceEnd("torrent"), working, nil)
	if err != nil || got.Cause == nil || got.Cause.Code != cause.Sidecar || !strings.HasSuffix(got.Cause.Mend, "docker restart media-torrent-1") {
		t.Errorf("the cause is %+v, and the error %v", got.Cause, err)
	}
}
