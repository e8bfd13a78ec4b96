package nerdctl

import (
	"encoding/json"
	"regexp"
	"strings"

	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// These are the standard Docker Compose labels.
const (
	serviceLabel = "com.docker.compose.service"
	hashLabel    = "com.docker.compose.config-hash"
	imageLabel   = "com.docker.compose.image"
)

// oneOffSuffix is appended to the service label of a one-off container. Otherwise nerdctl would treat the container as a
// replica: `start` would rerun its command, and `exec` might select it.
const oneOffSuffix = nerdctlstate.OneOffSuffix

// Container is a nerdctl container that belongs to a compose project.
type Container struct {
	engine.Container
	netNS string // identifies the network namespace; empty if the container is not running
}

// Service returns the name of the container's compose service.
func (c Container) Service() string {
	return strings.TrimSuffix(c.Config.Labels[serviceLabel], oneOffSuffix)
}

// OneOff reports whether the container was created by `compose run`. Containers from earlier releases are recognized by name.
func (c Container) OneOff() bool {
	return nerdctlstate.IsOneOff(c.Config.Labels[serviceLabel], c.Name)
}

// Outdated reports whether the container's configuration hash or image differs from the given values. An unknown image is
// treated as unchanged.
func (c Container) Outdated(hash string, image engine.Image) bool {
	return c.Config.Labels[hashLabel] != hash || image.ID != "" && c.Config.Labels[imageLabel] != image.ID
}

// OwnerID returns the ID of the container whose network namespace c shares, or "".
func (c Container) OwnerID() string {
	for _, name := range c.Networks() {
		if id := workload.NetworkMode(name).Container(); id != "" {
			return id
		}
	}
	return ""
}

// Joins reports whether c was created in the network namespace of owner.
func (c Container) Joins(owner Container) bool { return c.OwnerID() == owner.ID }

// Networks returns the container's networks according to nerdctl: "none", "container:ID", or CNI network names.
func (c Container) Networks() (names []string) {
	_ = json.Unmarshal([]byte(c.Config.Labels[nerdctlstate.Networks]), &names) // A missing label yields nil.
	return names
}

var anonymousName = regexp.MustCompile(`^[0-9a-f]{64}$`)

// AnonymousVolumes returns the names of the container's anonymous volumes, keyed by mount point. It includes volumes
// inherited from a replaced container.
func (c Container) AnonymousVolumes() map[string]string {
	volumes := map[string]string{}
	for _, m := range c.Mounts {
		if m.Type == "volume" && anonymousName.MatchString(m.Name) {
			volumes[m.Destination] = m.Name
		}
	}
	return volumes
}
