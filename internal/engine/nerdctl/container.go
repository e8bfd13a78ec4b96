package nerdctl

import (
	"encoding/json"
	"regexp"
	"strings"

	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// The labels of compose, which Docker has defined.
const (
	serviceLabel = "com.docker.compose.service"
	hashLabel    = "com.docker.compose.config-hash"
	imageLabel   = "com.docker.compose.image"
)

// oneOffSuffix follows the service in the serviceLabel of a one-off container. nerdctl would take it for
// a replica: `start` would run its command again, and `exec` might choose it.
const oneOffSuffix = nerdctlstate.OneOffSuffix

// Container is a container of a project on nerdctl.
type Container struct {
	engine.Container
	netNS string // identifies its network namespace; empty without a process
}

// Service returns the service that it was created from.
func (c Container) Service() string {
	return strings.TrimSuffix(c.Config.Labels[serviceLabel], oneOffSuffix)
}

// OneOff reports whether `compose run` has created it. Those of earlier releases show it only by their name.
func (c Container) OneOff() bool {
	return nerdctlstate.IsOneOff(c.Config.Labels[serviceLabel], c.Name)
}

// Outdated reports whether it was created from another configuration or image. An unknown image counts as unchanged.
func (c Container) Outdated(hash string, image engine.Image) bool {
	return c.Config.Labels[hashLabel] != hash || image.ID != "" && c.Config.Labels[imageLabel] != image.ID
}

// OwnerID returns the ID of the container in whose network namespace it was created, "" for none.
func (c Container) OwnerID() string {
	for _, name := range c.Networks() {
		if id, ok := strings.CutPrefix(name, "container:"); ok {
			return id
		}
	}
	return ""
}

// Joins reports whether it was created in the network namespace of owner.
func (c Container) Joins(owner Container) bool { return c.OwnerID() == owner.ID }

// Networks returns nerdctl's: none, container:ID or the names of CNI networks.
func (c Container) Networks() (names []string) {
	_ = json.Unmarshal([]byte(c.Config.Labels[nerdctlstate.Networks]), &names) // none without the label
	return names
}

var anonymousName = regexp.MustCompile(`^[0-9a-f]{64}$`)

// AnonymousVolumes returns their names by mount point, including those that it has inherited.
func (c Container) AnonymousVolumes() map[string]string {
	volumes := map[string]string{}
	for _, m := range c.Mounts {
		if m.Type == "volume" && anonymousName.MatchString(m.Name) {
			volumes[m.Destination] = m.Name
		}
	}
	return volumes
}
