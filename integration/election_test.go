package integration

import (
	"errors"
	"os/exec"
	"time"

	"stellar.io/stellar/api"
)

// electionPatience is how long a request is repeated while the cluster has no leader.
const electionPatience = 10 * time.Second

// withLeader sends a request. If the node has the option awaitsElections, it does so by repeatWithoutLeader.
func (n *node) withLeader(request func() error) error {
	if !n.awaitsElections {
		return request()
	}
	return n.repeatWithoutLeader(request)
}

// repeatWithoutLeader repeats a request while the answer is "no leader", and returns its last error. A leader steps down
// when it stalls for half a second, which a busy machine can cause at any time. The request that is repeated must still
// give the result that the test expects.
func (n *node) repeatWithoutLeader(request func() error) error {
	err := request()
	for end := time.Now().Add(electionPatience); isNoLeader(err) && time.Now().Before(end); {
		n.t.Logf("repeating a request to node %s: %v", n.name, err)
		time.Sleep(500 * time.Millisecond)
		err = request()
	}
	return err
}

// isNoLeader reports whether a command or a call of the API has failed because the cluster has no leader.
func isNoLeader(err error) bool {
	const exitNoLeader = 6
	if exit, isCommand := errors.AsType[*exec.ExitError](err); isCommand {
		return exit.ExitCode() == exitNoLeader
	}
	return err != nil && api.CodeOf(err) == api.CodeNoLeader
}
