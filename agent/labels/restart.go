package labels

import (
	"strconv"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// SidecarRestart is the label that holds a sidecar's restart policy. A sidecar is a nerdctl container that shares the
// network of a main container.
//
// The agent restarts sidecars itself, because containerd cannot do so safely. containerd would look up the network
// namespace by the main container's old PID, which may now belong to a host process.
const SidecarRestart = "io.stellar.restart"

const explicitlyStopped = nerdctlstate.ExplicitlyStopped

// The labels of containerd's restart monitor.
const (
	restartStatus = "containerd.io/restart.status"
	restartPolicy = nerdctlstate.RestartPolicy
)

// RestartedByContainerd reports whether containerd's restart monitor will restart the container after its task has exited.
func RestartedByContainerd(c *events.Container) bool {
	policy := c.Labels[restartPolicy]
	succeeded := c.Task != nil && c.Task.Status == events.TaskStopped && c.ExitStatus == 0
	shouldRun := c.Labels[restartStatus] == "running" && c.Labels[explicitlyStopped] != "true"
	completed := strings.HasPrefix(policy, "on-failure") && succeeded
	return shouldRun && policy != "no" && !completed
}

// RestartPolicy says when the agent restarts a sidecar. It is the parsed form of the SidecarRestart label, for example
// "always" or "on-failure:3".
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
