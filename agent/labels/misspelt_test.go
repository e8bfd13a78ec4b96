package labels

import (
	"maps"
	"strings"
	"testing"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

func TestMisspelt(t *testing.T) {
	t.Parallel()
	type m = map[string]string
	for name, tt := range map[string]struct {
		in   events.Container
		want string // how the reason begins; "": left alone
	}{
		"nothing of ours":   {events.Container{Labels: m{"app": "web"}}, ""},
		"said no":           {events.Container{Labels: m{Network: "false", "stellar.io/x": "y"}}, ""},
		"letters swapped":   {events.Container{Labels: m{"stellar.io/netwrok": "true"}}, "unknown key stellar.io/netwrok: did you mean stellar.io/network?"},
		"another case":      {events.Container{Labels: m{"stellar.io/Network": "true"}}, "unknown key stellar.io/Network: did you mean stellar.io/network?"},
		"a capital prefix":  {events.Container{Labels: m{"Stellar.io/Network": "true"}}, "unknown key Stellar.io/Network: did you mean stellar.io/network?"},
		"all capitals":      {events.Container{Labels: m{"STELLAR.IO/IP.FRONT": "x"}}, "unknown key STELLAR.IO/IP.FRONT: did you mean stellar.io/ip.front?"},
		"a space before":    {events.Container{Labels: m{" stellar.io/network": "true"}}, `unknown key " stellar.io/network": did you mean stellar.io/network?`},
		"a space after":     {events.Container{Labels: m{"stellar.io/network ": " true"}}, `unknown key "stellar.io/network ": did you mean stellar.io/network?`},
		"a dot for a slash": {events.Container{Labels: m{"stellar.io.network": "true"}}, "unknown key stellar.io.network: did you mean stellar.io/network?"},
		"another domain":    {events.Container{Labels: m{"stellar.iot/network": "true"}}, ""},
		"a longer word":     {events.Container{Labels: m{"stellar.io/networks": "true"}}, "unknown key stellar.io/networks: did you mean stellar.io/network?"},
		"nothing near":      {events.Container{Labels: m{"stellar.io/colour": "red"}}, "unknown key stellar.io/colour"},
		"an address alone":  {events.Container{Labels: m{IP: "172.16.0.9"}}, "stellar.io/ip does nothing without stellar.io/network=true"},
		"a project of Docker": {
			events.Container{Docker: &dockerstate.Container{Project: "wiki", Labels: m{Ready: "80"}, ImageKnown: true}, Labels: m{Ready: "80"}},
			"stellar.io/ready does nothing, because the container is in no network of Stellar: type `stellar compose up -d`",
		},
		"an annotation":      {events.Container{Annotations: m{"stellar.io/netwrok": "true"}}, "unknown key stellar.io/netwrok"},
		"CNI is to ask":      {events.Container{Labels: m{Hostname: "web"}, CNI: true}, ""},
		"the image's words":  {events.Container{Labels: m{IP: "172.16.0.9"}, HasImage: true, ImageKnown: true, ImageLabels: m{IP: "172.16.0.9"}}, ""},
		"words of who knows": {events.Container{Labels: m{IP: "172.16.0.9"}, HasImage: true}, ""},
		"nerdctl's copies":   {events.Container{Annotations: m{"stellar.io/nerdctl/x": "true"}}, ""},
	} {
		maps.DeleteFunc(tt.in.Labels, func(key, _ string) bool { return !Matters(key) })
		got := ""
		if refused := Misspelt(&tt.in, Trust{}); refused != nil {
			got = refused.Reason
		}
		if !strings.HasPrefix(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

func TestKeyInAnotherCaseRejects(t *testing.T) {
	t.Parallel()
	typed := map[string]string{Network: "true", "Stellar.io/IP": "172.16.0.9"}
	_, err := Parse(&events.Container{Labels: typed}, Trust{}, []string{"default"})
	if err == nil || !strings.Contains(err.Error(), "did you mean stellar.io/ip?") {
		t.Errorf("the user's label: %v", err)
	}
	inherited := events.Container{Labels: typed, HasImage: true, ImageKnown: true, ImageLabels: map[string]string{"Stellar.io/IP": "172.16.0.9"}}
	if wish, err := Parse(&inherited, Trust{}, []string{"default"}); wish == nil || wish.IP.IsValid() {
		t.Errorf("the image's label: %+v, %v", wish, err)
	}
}
