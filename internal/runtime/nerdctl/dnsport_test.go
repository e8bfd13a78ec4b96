package nerdctl

import (
	"strings"
	"testing"
)

func TestDNSPortBecomesLabel(t *testing.T) {
	t.Parallel()
	const none, label = ours + "true --network none ", "--label stellar.io/publish="
	for in, want := range map[string]string{
		"-p 53:53/udp -p 53:53 -p 80:80 hole":          none + "-p 80:80 " + label + "53:53/udp,53:53 hole",
		"-dp53:5353/udp,8080:80 hole":                  none + "-d --publish 8080:80 " + label + "53:5353/udp hole",
		"--publish=0.0.0.0:50-55:50-55 hole":           none + label + "0.0.0.0:50-55:50-55 hole",
		"-l stellar.io/publish=80:80 -p 53:53 hole":    none + "-l stellar.io/publish=80:80 " + label + "80:80,53:53 hole",
		"--network stellar -p 192.0.2.1:53:53 hole -p": "--network stellar " + label + "192.0.2.1:53:53 hole -p",
		"-p 5353:53/udp -p 53/udp hole":                none + "-p 5353:53/udp -p 53/udp hole",
		"--network bridge -p 53:53 hole":               "--network bridge -p 53:53 hole",
	} {
		r, err := ParseRun(strings.Fields(in))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := r.WithNetwork(); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s:\n got %s, %v\nwant %s", in, got, err, want)
		}
	}
}
