package docker

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/engine/runline"
)

func TestRunArgs(t *testing.T) {
	t.Parallel()
	const strict = "--label stellar.io/strict=true "
	for in, want := range map[string]string{
		"-d -p 80:80 --ip 10.64.0.9 --network-alias www nginx -p 1": "--label stellar.io/network=true --network none " + strict +
			"--label stellar.io/ip=10.64.0.9 --label stellar.io/aliases=www -d --label stellar.io/publish=80:80 nginx -p 1",
		"--net front --net bridge -p 80:80 nginx": "--label stellar.io/network=front --network bridge " + strict + "-p 80:80 nginx",
		"--network stellar nginx":                 "--label stellar.io/network=true --network none " + strict + "nginx",
		"--use-api-socket --network host nginx":   "--use-api-socket --network host nginx",
		"--network host -p 80:80 nginx":           "--network host -p 80:80 nginx",
	} {
		r, err := runline.Parse(strings.Fields(in))
		if got := strings.Join(RunArgs(NormalizeRun(r)), " "); err != nil || got != want {
			t.Errorf("%s:\n got %s (%v)\nwant %s", in, got, err, want)
		}
	}
}
