package events

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"

	"stellar.io/stellar/internal/base/dockerstate"
)

// dockerBundle is the one label that dockerd puts on each of its records.
const dockerBundle = "com.docker/engine.bundle.path"

// readDocker fills in Docker for a record of dockerd. The label alone proves nothing, since ctr
// copies an image's: the spec must mount Docker's files too.
func (c *Client) readDocker(ctr *Container, r *containersapi.Container) {
	var s spec
	if _, ok := r.GetLabels()[dockerBundle]; !ok || json.Unmarshal(r.GetSpec().GetValue(), &s) != nil {
		return
	}
	mounts := dockerstate.Mounts{ResolvConf: ctr.ResolvConf, Hosts: ctr.Hosts}
	for _, m := range s.Mounts {
		if m.Destination == "/etc/hostname" {
			mounts.Hostname = m.Source
		}
	}
	ctr.Docker = c.docker.Read(ctr.ID, mounts)
	ctr.CNI = ctr.CNI || ctr.Docker != nil && ctr.Docker.Networked
}

// DockerContainers returns the records in Docker's namespace with their specs, without images and
// tasks, even if that namespace is ignored. dockerd has records of its running containers only.
func (c *Client) DockerContainers(ctx context.Context) ([]Container, error) {
	ctx, cancel := context.WithTimeout(inNamespace(ctx, dockerstate.Namespace), c.cfg.CallTimeout)
	defer cancel()
	stream, err := c.containers.ListStream(ctx, &containersapi.ListContainersRequest{})
	var all []Container
	for err == nil {
		var msg *containersapi.ListContainerMessage
		if msg, err = stream.Recv(); err == nil {
			all = append(all, c.withSpec(dockerstate.Namespace, msg.GetContainer()))
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("list Docker's containers: %w", unreachable(err))
	}
	return all, nil
}
