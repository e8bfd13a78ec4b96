package netmode

import (
	"fmt"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
)

// IsOfCtr reports whether neither Docker nor nerdctl has created a container. Only those two give it a name besides
// its ID.
func IsOfCtr(s api.ServiceInstance) bool { return s.Name == s.Container }

// StartCommand returns the command that starts a stopped container. It reads the namespace, name, ID and state.
func StartCommand(s api.ServiceInstance) string {
	switch {
	case !IsOfCtr(s):
		return EngineCommand(s.Namespace, s.Name, "start")
	case s.State == api.ServiceCompleted || s.State == api.ServiceCrashed: // The exited task still exists.
		return ctrTaskCommand(s, "rm") + " && " + ctrTaskCommand(s, "start -d")
	}
	return ctrTaskCommand(s, "start -d")
}

// UnpauseCommand returns the command that lets a paused container go on.
func UnpauseCommand(s api.ServiceInstance) string {
	if IsOfCtr(s) {
		return ctrTaskCommand(s, "resume")
	}
	return EngineCommand(s.Namespace, s.Name, "unpause")
}

func ctrTaskCommand(s api.ServiceInstance, verb string) string {
	return fmt.Sprintf("ctr --namespace %s task %s %s", shellescape.Quote(s.Namespace), verb, shellescape.Quote(s.Container))
}
