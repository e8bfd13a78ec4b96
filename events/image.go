package events

import (
	"context"
	"errors"

	imagesapi "github.com/containerd/containerd/api/services/images/v1"
)

// What an image is made of is read from the descriptors' media types alone, as
// containerd does it. The contents are the image's to choose: a config may well
// look like a manifest that points to a more harmless config.
const (
	ociIndex       = "application/vnd.oci.image.index.v1+json"
	ociManifest    = "application/vnd.oci.image.manifest.v1+json"
	dockerIndex    = "application/vnd.docker.distribution.manifest.list.v2+json"
	dockerManifest = "application/vnd.docker.distribution.manifest.v2+json"
)

// descriptor is the part of an OCI descriptor that matters here.
type descriptor struct {
	MediaType string    `json:"mediaType"`
	Digest    string    `json:"digest"`
	Platform  *platform `json:"platform"`
}

func (d descriptor) isManifest() bool {
	return d.MediaType == ociManifest || d.MediaType == dockerManifest
}

func (d descriptor) isIndex() bool { return d.MediaType == ociIndex || d.MediaType == dockerIndex }

type platform struct {
	OS           string `json:"os"`
	Architecture string `json:"architecture"`
}

// fits is 0 for what does not run on linux/arch and grows with the fit. What
// names no platform may be anything.
func (p *platform) fits(arch string) int {
	switch {
	case p == nil:
		return 1
	case p.OS != "linux" && p.OS != "":
		return 0
	}
	have := p.Architecture
	switch have {
	case "x86_64", "x86-64":
		have = "amd64"
	case "aarch64":
		have = "arm64"
	case "i386", "i686":
		have = "386"
	}
	switch {
	case have == arch:
		return 3
	case arch == "amd64" && have == "386", arch == "arm64" && have == "arm":
		return 2
	}
	return 0
}

// labelSets are the labels of every image config that an image may mean, the
// best fit for this platform first. An index can hold several that fit, and a
// client can ask for another platform, so which one made a container is not
// known; see merge.
type labelSets []map[string]string

// merge returns the first set with each value that a container's label shares with
// any of the sets. Whoever takes a container label for the user's own because the
// image has no identical one is then right whichever config was used.
func (s labelSets) merge(container map[string]string) map[string]string {
	if len(s) == 1 {
		return s[0]
	}
	merged := make(map[string]string)
	for i, set := range s {
		for k, v := range set {
			if have, ok := container[k]; i == 0 || (ok && have == v) {
				merged[k] = v
			}
		}
	}
	return merged
}

// imageLabels returns the labels that ctr's image brings. ok is false when they
// cannot be had; why says so where that will not change.
func (c *Client) imageLabels(ctx context.Context, ctr *Container) (labels map[string]string, ok bool, why string) {
	sets, err := c.imageOf(ctx, ctr)
	if err != nil {
		c.log.Debug("image config could not be read", "container", ctr.Key.String(), "image", ctr.Image, "error", err)
		if limit, ok := errors.AsType[*imageLimitError](err); ok {
			why = limit.reason
		}
		return nil, false, why
	}
	return sets.merge(ctr.Labels), true, ""
}

// imageOf returns the label sets of the container's image; see Config.RememberImages.
func (c *Client) imageOf(ctx context.Context, ctr *Container) (labelSets, error) {
	if !c.cfg.RememberImages {
		return c.readImage(ctx, ctr.Namespace, ctr.Image)
	}
	key := imageKey{namespace: ctr.Namespace, name: ctr.Image, container: ctr.ID, updated: ctr.Created.UnixNano()}
	if e, ok := c.byContainer.get(key); ok {
		return e.sets, nil
	}
	sets, err := c.readImage(ctx, ctr.Namespace, ctr.Image)
	if err == nil {
		c.byContainer.put(key, imageEntry{sets: sets, size: sets.size()})
	}
	return sets, err
}

// size returns the bytes of all keys and values.
func (s labelSets) size() (bytes int) {
	for _, set := range s {
		for key, value := range set {
			bytes += len(key) + len(value)
		}
	}
	return bytes
}

// readImage costs one request where the image was read before. Many containers start
// at once from one image, so few read and the others wait for what they find.
func (c *Client) readImage(ctx context.Context, ns, name string) (labelSets, error) {
	key, root, err := c.imageTarget(ctx, ns, name)
	if err != nil {
		return nil, err
	}
	if e, ok := c.configs.get(key); ok {
		return e.sets, e.err
	}
	if err := c.readers.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer c.readers.Release(1)
	if e, ok := c.configs.get(key); ok {
		return e.sets, e.err
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	r := imageReader{c: c, left: maxImage}
	sets, err := r.read(ctx, root)
	if err == nil || errors.As(err, new(*imageLimitError)) {
		c.configs.put(key, imageEntry{sets, err, r.kept})
	}
	return sets, err
}

// imageTarget returns what the image's name stands for now.
func (c *Client) imageTarget(ctx context.Context, ns, name string) (imageKey, descriptor, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	resp, err := c.images.Get(ctx, &imagesapi.GetImageRequest{Name: name})
	if err != nil {
		return imageKey{}, descriptor{}, err
	}
	target := resp.GetImage().GetTarget()
	return imageKey{namespace: ns, name: name, digest: target.GetDigest(), updated: resp.GetImage().GetUpdatedAt().AsTime().UnixNano()},
		descriptor{MediaType: target.GetMediaType(), Digest: target.GetDigest()}, nil
}
