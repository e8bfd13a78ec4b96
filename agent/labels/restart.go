package labels

import (
	"strconv"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// SidecarRestart is the label that holds the restart policy of a nerdctl container that shares another container's
// network. The agent applies this policy instead of containerd. containerd would join the namespace of the other
// container's old PID, which a host process may have reused.
const SidecarRestart = "io.stellar.restart"

const explicitlyStopped = nerdctlstate.ExplicitlyStopped

// The labels of containerd's restart monitor.
const (
	restartStatus = "containerd.io/restart.status"
	restartPolicy = "containerd.io/restart.policy"
)

// RestartedByContainerd reports whether containerd's restart monitor will restart the container after its task has exited.
func RestartedByContainerd(c *events.Container) bool {
	policy := c.Labels[restartPolicy]
	succeeded := c.Task != nil && c.Task.Status == events.TaskStopped && c.ExitStatus == 0
	shouldRun := c.Labels[restartStatus] == "running" && c.Labels[explicitlyStopped] != "true"
	completed := strings.HasPrefix(policy, "on-failure") && succeeded
	return shouldRun && policy != "no" && !completed
}

// RestartPolicy is the value of SidecarRestart.
type RestartPolicy struct {
	Active     bool // the container has a policy, and was started and not stopped
	OnFailure  bool
	MaxRetries int // applies only with OnFailure; 0 means no limit
}

// RestartPolicyOf parses a container's SidecarRestart label. A malformed label yields an inactive policy.
func RestartPolicyOf(c *events.Container) (p RestartPolicy) {
	name, retries, _ := strings.Cut(OfUser(c, Trust{Prior: true}, SidecarRestart), ":")
	p.OnFailure = name == "on-failure"
	p.MaxRetries, _ = strconv.Atoi(retries) // A missing number means no limit.
	restarts := name == "always" || name == "unless-stopped" || p.OnFailure
	p.Active = restarts && c.Labels[explicitlyStopped] == "false" && c.Docker == nil
	return p
}
