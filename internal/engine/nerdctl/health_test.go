package nerdctl

import (
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/engine/compose"
)

func TestHealthcheck(t *testing.T) {
	t.Parallel()
	const fromImage = `{"Test":["CMD","check","a b"],"Interval":10000000000,"Retries":2}`
	for _, tt := range []struct {
		file, image string
		command     []string
		probes      []int // seconds after the start at which failing probes run, until it is unhealthy
	}{
		{"{}", "", nil, nil},
		{"{disable: true}", fromImage, nil, nil},
		{"{test: [NONE]}", fromImage, nil, nil},
		{"{}", fromImage, []string{"check", "a b"}, []int{10, 20}},
		{"{test: [CMD-SHELL, a || b]}", "", []string{"/bin/sh", "-c", "a || b"}, []int{30, 60, 90}},
		{"{retries: 1, start_period: 12s}", fromImage, []string{"check", "a b"}, []int{5, 10, 15}},
	} {
		project, err := compose.Parse([]byte("{name: p, services: {db: {healthcheck: " + tt.file + "}}}"))
		if err != nil {
			t.Fatal(err)
		}
		var c Container
		c.Config.Labels = map[string]string{serviceLabel: "db", "nerdctl/healthcheck": tt.image}
		start := time.Unix(1000, 0)
		h := newPlan(project, nil).Healthcheck(c, start)
		var command []string
		var probes []int
		for unhealthy := h == nil; !unhealthy; unhealthy = h.Fail(h.Next) {
			command, probes = h.Command, append(probes, int(h.Next.Sub(start).Seconds()))
		}
		if !slices.Equal(command, tt.command) || !slices.Equal(probes, tt.probes) {
			t.Errorf("%s: runs %q at %v, want %q at %v", tt.file, command, probes, tt.command, tt.probes)
		}
	}
}
