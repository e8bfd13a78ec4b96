package events

import (
	"strings"
	"testing"
)

func TestRunsWithCNI(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		"ctr run -d --cni busybox web":                     true,
		"/usr/bin/ctr -n x run --cni=true busybox web sh":  true,
		"ctr run -d busybox web":                           false,
		"ctr run --cni busybox website":                    false,
		"ctr task start web":                               false,
		"grep ctr run --cni busybox web":                   false,
		"":                                                 false,
		"ctr run --cni=false busybox web":                  false,
		"ctr c create --label a=--cni docker.io/x/run web": false,
	} {
		if got := runsWithCNI(strings.Fields(line), "web"); got != want {
			t.Errorf("%q: %t", line, got)
		}
	}
}
