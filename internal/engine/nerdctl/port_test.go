package nerdctl

import (
	"slices"
	"testing"
)

func TestPortsBecomeLabels(t *testing.T) {
	t.Parallel()
	const start, label = ours + "true" + none, "--label stellar.io/publish="
	wantArgs(t, map[string]string{
		"-p 53:53/udp -p 53:53 -p 80:80 hole":                 start + "-p 80:80 " + label + "53:53/udp,53:53,80:80 hole",
		"-dp53:5353/udp,8080:80 hole":                         start + "-d --publish 8080:80 " + label + "53:5353/udp,8080:80 hole",
		"--publish=0.0.0.0:50-55:50-55 hole":                  start + label + "0.0.0.0:50-55:50-55 hole",
		"-l stellar.io/publish=80:80 -p 53:53 hole":           start + "-l stellar.io/publish=80:80 " + label + "80:80,53:53 hole",
		"--network stellar -p 192.0.2.1:53:53 hole -p":        "--network stellar " + label + "192.0.2.1:53:53 hole -p",
		"-p 5353:53/udp -p 53/udp hole":                       start + "-p 5353:53/udp " + label + "5353:53/udp,53/udp hole",
		"--network bridge -p 53:53 hole":                      "--network bridge -p 53:53 hole",
		"-p 80 -p 127.0.0.1::81,90-91 -p 8000-8010:82 x":      start + label + "80,127.0.0.1::81,90-91,8000-8010:82 x",
		"-p 0.0.0.0:80:80 -p [::]:80:81 -p 127.0.0.1:81:81 x": start + "-p 127.0.0.1:81:81 " + label + "0.0.0.0:80:80,[::]:80:81,127.0.0.1:81:81 x",
		"--network stellar -p [2001:db8::1]:80:80 -p 81:81 x": "--network stellar -p 81:81 " + label + "[2001:db8::1]:80:80 x",
		"--network bridge -p [::]:80:80 x":                    "--network bridge -p [::]:80:80 x",
		"-p 80/sctp x":                                        start + "-p 80/sctp x",
		"-dP x":                                               start + "-d --publish-all=false --label stellar.io/publish-all=true x",
		"-P=false x":                                          start + "-P=false x",
		"--network stellar -P -p 80 x":                        "--network stellar -P -p 80 x",
	})
}

func TestPortsWithoutIptables(t *testing.T) {
	t.Parallel()
	if got := RunArgs(parse(t, "-p 80:80 nginx"), false); slices.Contains(got, "-p") || !slices.Contains(got, "stellar.io/publish=80:80") {
		t.Errorf("got %v", got)
	}
}
