package labels

import (
	"strconv"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// SidecarRestart holds the restart policy of a container of nerdctl that joins another's network, which
// the agent then applies. containerd would restart it in the namespace of the other's old PID, which may
// by then be a process of the host.
const SidecarRestart = "io.stellar.restart"

const explicitlyStopped = nerdctlstate.ExplicitlyStopped

// The labels of containerd's restart monitor.
const (
	restartStatus = "containerd.io/restart.status"
	restartPolicy = "containerd.io/restart.policy"
)

// RestartedByContainerd reports whether containerd's restart monitor starts the container again once it has no task.
func RestartedByContainerd(c *events.Container) bool {
	policy := c.Labels[restartPolicy]
	succeeded := c.Task != nil && c.Task.Status == events.TaskStopped && c.ExitStatus == 0
	return c.Labels[restartStatus] == "running" && c.Labels[explicitlyStopped] != "true" &&
		policy != "no" && !(strings.HasPrefix(policy, "on-failure") && succeeded)
}

// RestartPolicy is the value of SidecarRestart.
type RestartPolicy struct {
	Active     bool // the container has a policy, and was started and not stopped
	OnFailure  bool
	MaxRetries int // with OnFailure; 0: no limit
}

// RestartPolicyOf reads a container's policy. A malformed one is not active.
func RestartPolicyOf(c *events.Container) (p RestartPolicy) {
	name, retries, _ := strings.Cut(OfUser(c, Trust{Prior: true}, SidecarRestart), ":")
	p.OnFailure = name == "on-failure"
	p.MaxRetries, _ = strconv.Atoi(retries) // 0 without a number
	p.Active = (name == "always" || name == "unless-stopped" || p.OnFailure) && c.Labels[explicitlyStopped] == "false" && c.Docker == nil
	return p
}
