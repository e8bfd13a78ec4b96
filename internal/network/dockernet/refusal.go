package dockernet

import (
	"os"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
)

// errDaemon wraps the error of a Docker API call in a message and a hint for the user.
func (k *Keeper) errDaemon(err error) error {
	fix := "check that dockerd is running"
	if _, statErr := os.Stat(k.daemon.Socket()); statErr != nil {
		fix = "the agent needs the socket of a Docker that runs as root: " + hint.SetConfig("docker.address", "PATH").Quoted()
	}
	return api.Errorf(api.CodeInvalid, "the agent gets no answer from Docker at %s: %w", k.daemon.Socket(), err).WithHint(fix)
}

// refuseOtherDaemon returns an error if the caller's docker command and the agent talk to different daemons.
func (k *Keeper) refuseOtherDaemon(call api.DockerConversion, h host) error {
	if call.HostNetworkID == "" || call.HostNetworkID == h.networks["host"].ID {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "your docker command talks to another Docker daemon than the agent, which uses %s", k.daemon.Socket()).
		WithHint("rootless and remote Docker are not supported; type `export DOCKER_HOST=unix://" + k.daemon.Socket() + "`")
}

// refuseOtherContainerd returns an error if dockerd is known to run its containers in a containerd that the agent
// does not watch. The arguments are the paths of the two sockets.
func refuseOtherContainerd(dockerSocket, agentSocket string) error {
	docker, dockerErr := os.Stat(dockerSocket)
	agent, agentErr := os.Stat(agentSocket)
	if dockerErr != nil {
		return nil
	}
	if agentErr == nil && os.SameFile(docker, agent) {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "Docker uses the containerd at %s, and the agent watches the one at %s", dockerSocket, agentSocket).
		WithHint("to watch Docker's containerd instead: " + hint.WatchContainerd(dockerSocket).Quoted())
}

// refuseUnreadableDataRoot returns an error if the agent cannot read the containers in Docker's data-root. The agent
// learns a container's networks from those files, so it could not attach any container.
func refuseUnreadableDataRoot(dataRoot string) error {
	_, err := os.ReadDir(filepath.Join(dataRoot, "containers"))
	if err == nil {
		return nil
	}
	return api.Errorf(api.CodeConflict, "the agent cannot read Docker's data-root %s: %w", dataRoot, err).
		WithHint("if that directory is under /home or /root, set ProtectHome=read-only in the section [Service] with " +
			hint.EditUnit(hint.Agent).Quoted() + "; then " + hint.Restart(hint.Agent).Quoted())
}
