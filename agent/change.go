package agent

import "reflect"

// Change tells Config.OnChange what has changed. Only a container that requests a network, or still has a lease, causes
// a Change.
type Change uint8

const (
	// InterfaceChanged means that an endpoint's interface was attached or detached. The endpoint's state may have
	// changed too.
	InterfaceChanged Change = iota + 1
	// StateChanged means that a lease was released, or that Endpoints, Paused or Containerd has a new result. A lease's
	// replication is not reported, and neither is a correction of only an endpoint's Grade or Reason.
	StateChanged
)

// signal reports a change that readers can already see. The caller must not hold the agent's lock.
func (a *Agent) signal(change Change) {
	if a.cfg.OnChange != nil {
		a.cfg.OnChange(change)
	}
}

// endpointChanged reports whether readers of Agent.Endpoints can tell two versions of an endpoint apart. An endpoint
// without a State is hidden from them.
func endpointChanged(was, now Endpoint) bool {
	if was.State != now.State {
		return true
	}
	return now.State != "" && !reflect.DeepEqual(was, now)
}
