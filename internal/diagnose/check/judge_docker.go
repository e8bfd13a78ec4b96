package check

import (
	"fmt"

	"stellar.io/stellar/internal/base/cause"
)

// IgnoredContainer is a Docker container that asks for a network in an ignored namespace.
type IgnoredContainer struct{ Who, Name string }

func (j *judgement) ignoredContainers() {
	for _, c := range j.f.Ignored {
		j.warn(cause.DockerIgnored, c.Who,
			fmt.Sprintf("the Docker container %s asks for a network and gets none: the agent ignores the containerd namespace moby", c.Name),
			`remove "moby" from ignore-namespaces in /etc/stellar/config.toml, then: systemctl restart stellar`)
	}
}
