package diagnose

import (
	"cmp"
	"context"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/dockerstate"
	"stellar.io/stellar/internal/diagnose/check"
)

// ignoredDocker returns the Docker containers that ask for a network while the agent ignores
// Docker's namespace. It returns none if containerd does not answer, which is a finding of its own.
func ignoredDocker(ctx context.Context, cfg config.Containerd) (out []check.IgnoredContainer) {
	if !slices.Contains(cfg.IgnoreNamespaces, dockerstate.Namespace) {
		return nil
	}
	client, err := events.New(events.Config{Address: cfg.Address, CallTimeout: nowTimeout})
	if err != nil {
		return nil
	}
	defer func() { _ = client.Close() }()         // it has only read
	containers, _ := client.DockerContainers(ctx) // none after an error
	for _, c := range containers {
		if network, ok := c.Annotations[labels.Network]; ok && network != "false" && network != "none" {
			out = append(out, check.IgnoredContainer{Who: c.String(), Name: cmp.Or(labels.Name(&c, labels.Trust{}), c.ID)})
		}
	}
	return out
}
