package nerdctl

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/engine/runline"
)

const (
	ours   = "--label stellar.io/network="
	strict = "--label stellar.io/strict=true "
	none   = " --network none " + strict
)

func parse(t *testing.T, line string) runline.Line {
	t.Helper()
	r, err := runline.Parse(strings.Fields(line))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func wantArgs(t *testing.T, cases map[string]string) {
	t.Helper()
	for in, want := range cases {
		if got := strings.Join(RunArgs(parse(t, in), true), " "); got != want {
			t.Errorf("%s:\n got %s\nwant %s", in, got, want)
		}
	}
}

func TestRunArgs(t *testing.T) {
	t.Parallel()
	wantArgs(t, map[string]string{
		"nginx": ours + "true" + none + "nginx",
		"-d --name web -p 80:80 --network staging nginx": ours + "staging" + none + "-d --name web -p 80:80 --label stellar.io/publish=80:80 nginx",
		"--net=staging -it alpine sh --network x -d":     ours + "staging" + none + "-i -t alpine sh --network x -d",
		"-dp 80:80 nginx -v":                             ours + "true" + none + "-d -p 80:80 --label stellar.io/publish=80:80 nginx -v",
		"-p80:80 -e=A=b nginx":                           ours + "true" + none + "-p80:80 -e=A=b --label stellar.io/publish=80:80 nginx",
		"--network container:vpn --restart always app":   "--network container:vpn --label io.stellar.restart=always app",
		"--rm=false --init nginx":                        ours + "true" + none + "--rm=false --init nginx",
		"--entrypoint --network nginx":                   ours + "true" + none + "--entrypoint --network nginx",
		"-dn prod -H/s -- nginx":                         ours + "true" + none + "-d --namespace prod --address /s nginx",
		"--network staging,bridge nginx":                 ours + "staging --network bridge " + strict + "nginx",
		"--network a --net b,a --network c nginx":        ours + "a,b,c" + none + "nginx",
		"-l stellar.io/network=prod nginx":               ours + "prod" + none + "-l stellar.io/network=prod nginx",
		"-l stellar.io/network=false nginx":              ours + "false --network none -l stellar.io/network=false nginx",
		"-l stellar.io/network=no nginx":                 ours + "no --network none -l stellar.io/network=no nginx",
		"-l stellar.io/strict=false nginx":               ours + "true --network none -l stellar.io/strict=false nginx",
		"--net none -l stellar.io/network=a nginx":       strict + "--net none -l stellar.io/network=a nginx",
		"--network host nginx":                           "--network host nginx",
		"--net none nginx":                               "--net none nginx",
		"--network bridge -d nginx":                      "--network bridge -d nginx",
		"--network container:web nginx":                  "--network container:web nginx",
		"--net a,b --ip 10.0.0.9 nginx":                  ours + "a,b" + none + "--label stellar.io/ip=10.0.0.9 --ip 10.0.0.9 nginx",
		"--net a,bridge --ip 10.4.0.9 nginx":             ours + "a --network bridge " + strict + "--ip 10.4.0.9 nginx",
		"--mac-address=02:00:00:00:00:42 nginx":          ours + "true" + none + "--label stellar.io/mac=02:00:00:00:00:42 --mac-address=02:00:00:00:00:42 nginx",
	})
	if _, err := runline.Parse([]string{"-d", "--name"}); err == nil || err.Error() != "--name needs a value" {
		t.Errorf("a flag without its value: %v", err)
	}
}
