package events

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"time"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	imagesapi "github.com/containerd/containerd/api/services/images/v1"
	namespacesapi "github.com/containerd/containerd/api/services/namespaces/v1"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// dockerBundle is the only containerd label that dockerd sets on its containers.
const dockerBundle = "com.docker/engine.bundle.path"

// readDocker sets ctr.Docker if dockerd created the container. Docker's label is not sufficient proof, because the ctr
// command copies labels from images. The container's spec must also mount Docker's files.
func (c *Client) readDocker(ctx context.Context, ctr *Container, r *containersapi.Container) {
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
	if dir := mounts.Dir(ctr.ID); dir != "" {
		c.dockerChanges.Add(ctr.Namespace, dir) // Start watching before reading the files, so that no change is missed.
	}
	d := c.docker.Read(ctr.ID, mounts, func(digest string, container map[string]string) (map[string]string, error) {
		return c.dockerImageLabels(ctx, ctr.Namespace, digest, container)
	})
	if d == nil {
		return
	}
	ctr.Docker, ctr.CNI = d, ctr.CNI || d.Networked
	ctr.HasImage, ctr.ImageLabels, ctr.ImageKnown = true, d.ImageLabels, d.ImageKnown
	labels := make(map[string]string, len(ctr.Labels)+len(d.Labels))
	maps.Copy(labels, ctr.Labels)
	maps.Copy(labels, d.Labels)
	ctr.Labels = labels
}

// DockerNames returns the names of all Docker containers, including the stopped ones, which containerd does not know.
// The boolean is false until a Docker container has been inspected, because only that reveals Docker's data root.
func (c *Client) DockerNames() ([]dockerstate.Names, bool) { return c.docker.Names() }

// watchDocker sends a hint to sink whenever Docker's files for a container change, until stop is called. containerd has
// no events for these changes.
func (c *Client) watchDocker(sink Sink) (stop func()) {
	return c.dockerChanges.Start(func(namespace, id string) {
		sink.Hint(Hint{Key: Key{namespace, id}, Topic: ContainerUpdate, Received: time.Now()})
	})
}

// dockerImageLabels implements dockerstate.ImageStore. It finds the image by digest, because the image's tag may now
// point to a newer image.
func (c *Client) dockerImageLabels(ctx context.Context, namespace, digest string, container map[string]string) (map[string]string, error) {
	resp, err := c.images.List(ctx, &imagesapi.ListImagesRequest{Filters: []string{"target.digest==" + strconv.Quote(digest)}})
	if err != nil {
		return nil, err
	}
	if len(resp.GetImages()) == 0 {
		return nil, dockerstate.ErrNoImage
	}
	sets, err := c.readImage(ctx, namespace, resp.GetImages()[0].GetName())
	if err != nil {
		return nil, err
	}
	return sets.merge(container), nil
}

// DockerContainers returns the containers in Docker's containerd namespaces, even if the configuration ignores those
// namespaces. The result includes specs but no tasks. dockerd registers only running containers with containerd.
func (c *Client) DockerContainers(ctx context.Context) (all []Container, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	spaces, err := c.namespaces.List(ctx, &namespacesapi.ListNamespacesRequest{})
	for _, space := range spaces.GetNamespaces() {
		if name := space.GetName(); err == nil && dockerstate.PlainNamespace(name) == dockerstate.Namespace {
			all, err = c.appendWithSpecs(inNamespace(ctx, name), all, name)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list Docker's containers: %w", unreachable(err))
	}
	return all, nil
}

func (c *Client) appendWithSpecs(ctx context.Context, all []Container, namespace string) ([]Container, error) {
	stream, err := c.containers.ListStream(ctx, &containersapi.ListContainersRequest{})
	for err == nil {
		var msg *containersapi.ListContainerMessage
		if msg, err = stream.Recv(); err == nil {
			all = append(all, c.withSpec(ctx, namespace, msg.GetContainer()))
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return all, err
}
