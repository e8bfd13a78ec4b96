package nerdctl

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// testContainer returns a running, current container whose ID is its name, SERVICE-N. Each trait changes that.
func testContainer(name string, traits ...string) (k Container) {
	service, _, _ := strings.Cut(name, "-")
	k.ID, k.Name, k.State.Running, k.netNS = name, name, true, "net:"+name
	k.Config.Labels = map[string]string{serviceLabel: service, hashLabel: "hash", imageLabel: "image"}
	for _, trait := range traits {
		switch key, value, _ := strings.Cut(trait, "="); key {
		case "stopped":
			k.State.Running, k.netNS = false, ""
		case "changed":
			k.Config.Labels[hashLabel] = "old"
		case "old-image":
			k.Config.Labels[imageLabel] = "old"
		case "one-off":
			k.Config.Labels[serviceLabel] += oneOffSuffix
		case "joins":
			k.Config.Labels[nerdctlstate.Networks], k.netNS = `["container:`+value+`"]`, "net:"+value
		case "netns":
			k.netNS = value
		case "volume":
			k.Mounts = append(k.Mounts, struct{ Type, Name, Destination string }{"volume", strings.Repeat("a", 64), value})
		}
	}
	return k
}

func describeSteps(steps []step) string {
	var texts []string
	for _, s := range steps {
		words := []string{string(s.action)}
		for _, k := range s.containers {
			if s.action != actionCreate && s.action != actionRecreate {
				words = append(words, k.Name)
			}
		}
		if len(s.inherited) > 0 {
			words = append(words, fmt.Sprint("inheriting ", slices.Sorted(maps.Keys(s.inherited))))
		}
		if s.losesVolumes {
			words = append(words, "losing volumes")
		}
		texts = append(texts, strings.Join(words, " "))
	}
	return strings.Join(texts, "; ")
}

func TestPlanUpdate(t *testing.T) {
	t.Parallel()
	type list = []Container
	k, one, two := testContainer, []string{"app-1"}, []string{"app-1", "app-2"}
	vpn := k("vpn-1")
	for _, tt := range []struct {
		name string
		have list
		o    updateOptions
		want string
	}{
		{"new", nil, updateOptions{names: one}, "create"},
		{"only a one-off container", list{k("app-run", "one-off")}, updateOptions{names: one}, "create"},
		{"current", list{k("app-1"), k("db-1", "changed")}, updateOptions{names: one}, ""},
		{"stopped", list{k("app-1", "stopped")}, updateOptions{names: one}, "start app-1"},
		{"stopped, create only", list{k("app-1", "stopped")}, updateOptions{names: one, createOnly: true}, ""},
		{"changed", list{k("app-1", "changed")}, updateOptions{names: one}, "stop app-1; recreate"},
		{"new image", list{k("app-1", "old-image")}, updateOptions{names: one}, "stop app-1; recreate"},
		{"changed and stopped", list{k("app-1", "changed", "stopped")}, updateOptions{names: one}, "recreate"},
		{"changed but kept", list{k("app-1", "changed")}, updateOptions{names: one, keep: true}, ""},
		{"forced", list{k("app-1")}, updateOptions{names: one, force: true}, "stop app-1; recreate"},
		{"forced but kept", list{k("app-1")}, updateOptions{names: one, force: true, keep: true}, ""},
		{"replaced dependency", list{k("app-1"), k("app-2", "stopped")}, updateOptions{names: two, restart: true}, "restart app-1; start app-2"},

		{"scale up", list{k("app-1", "volume=/data")}, updateOptions{names: two}, "create"},
		{"scale down", list{k("app-1"), k("app-2", "changed")}, updateOptions{names: one}, "remove app-2"},
		{"scale to zero", list{k("app-1")}, updateOptions{}, "remove app-1"},
		{"scale down and change", list{k("app-1", "changed"), k("app-2", "changed")}, updateOptions{names: one}, "stop app-1 app-2; recreate; retire app-2"},
		{"renamed", list{k("app-old", "volume=/data")}, updateOptions{names: one}, "stop app-old; create inheriting [/data]; retire app-old"},

		{"anonymous volume", list{k("app-1", "changed", "volume=/data")}, updateOptions{names: one}, "stop app-1; recreate inheriting [/data]"},
		{"renewed volume", list{k("app-1", "changed", "volume=/data")}, updateOptions{names: one, renewVolumes: true}, "stop app-1; recreate"},
		{"volumes of replicas", list{k("app-1", "changed", "volume=/data"), k("app-2")}, updateOptions{names: two}, "stop app-1 app-2; recreate losing volumes"},

		{"sidecars stop first", list{k("app-1", "changed"), k("side-1", "joins=app-1"), k("inner-1", "joins=side-1"), k("idle-1", "joins=app-1", "stopped")},
			updateOptions{names: one}, "stop inner-1; stop side-1; stop app-1; recreate"},
		{"sidecar of a stopped owner", list{k("app-1", "changed", "stopped"), k("side-1", "joins=app-1")}, updateOptions{names: one}, "stop side-1; recreate"},
		{"sidecar in place", list{k("app-1", "joins=vpn-1")}, updateOptions{names: one, owner: vpn}, ""},
		{"sidecar of a restarted owner", list{k("app-1", "joins=vpn-1", "netns=old")}, updateOptions{names: one, owner: vpn}, "restart app-1"},
		{"sidecar of a replaced owner", list{k("app-1", "joins=gone")}, updateOptions{names: one, owner: vpn, keep: true}, "stop app-1; recreate"},
	} {
		steps := planUpdate(Creation{Service: "app", Hash: "hash", Image: engine.Image{ID: "image"}}, tt.have, tt.o)
		if diff := cmp.Diff(tt.want, describeSteps(steps)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}
