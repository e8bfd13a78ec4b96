package nerdctl

import (
	"cmp"
	"encoding/json"
	"time"

	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// Healthcheck tracks a container's health check, using Docker's timing rules. Stellar runs the checks itself, because
// nerdctl needs systemd for them, and a shell that some images lack.
type Healthcheck struct {
	Command []string
	Timeout time.Duration
	Next    time.Time // when the next probe is due

	config   compose.HealthConfig
	started  time.Time
	failures int
}

// Healthcheck returns the container's health check, or nil if it has none. Settings in the compose file override the image's settings.
func (p *plan) Healthcheck(c Container, now time.Time) *Healthcheck {
	var image compose.HealthConfig
	_ = json.Unmarshal([]byte(c.Config.Labels[nerdctlstate.Healthcheck]), &image) // A missing label yields the zero value.
	file := p.services[c.Service()].Config.Healthcheck
	if len(file.Test) == 0 {
		file.Test = image.Test
	}
	if file.Disable || len(file.Test) < 2 {
		return nil
	}
	h := &Healthcheck{Command: file.Test[1:], Timeout: cmp.Or(file.Timeout, image.Timeout, 30*time.Second), started: cmp.Or(c.Started(), now)}
	if file.Test[0] == "CMD-SHELL" {
		h.Command = append([]string{"/bin/sh", "-c"}, h.Command...)
	}
	h.config = compose.HealthConfig{
		Interval: cmp.Or(file.Interval, image.Interval, 30*time.Second), Retries: cmp.Or(file.Retries, image.Retries, 3),
		StartPeriod: cmp.Or(file.StartPeriod, image.StartPeriod), StartInterval: cmp.Or(file.StartInterval, image.StartInterval, 5*time.Second),
	}
	h.schedule(h.started)
	return h
}

// Fail records a failed probe, and reports whether the container is unhealthy.
func (h *Healthcheck) Fail(now time.Time) bool {
	if !h.starting(now) {
		h.failures++
	}
	h.schedule(now)
	return h.failures >= h.config.Retries
}

func (h *Healthcheck) starting(now time.Time) bool { return now.Sub(h.started) < h.config.StartPeriod }

func (h *Healthcheck) schedule(now time.Time) {
	h.Next = now.Add(h.config.Interval)
	if h.starting(now) {
		h.Next = now.Add(min(h.config.StartInterval, h.config.Interval))
	}
}
