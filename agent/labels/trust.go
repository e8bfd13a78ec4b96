package labels

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// Trust is what an earlier look found out about a container's labels and annotations. It is
// decided once for each container, so removing its image later changes nothing.
type Trust struct {
	// Prior: an earlier agent trusted the container's labels, for the container has a lease.
	// Annotations come first then.
	Prior bool
	// Copies are the annotations that merely repeated a label when the container
	// was first seen. They do not outlive the label.
	Copies map[string]bool
	// Asked is the source of the container's request, "" without one. With a request, labels
	// that only the image brings do not count.
	Asked string
	// AskedNetwork is the network that the request names, "" for none.
	AskedNetwork string
	// Added are networks that further requests add to those of the label and the request.
	Added []string
}

// OfUser returns a label that a user, and not the image, has put on c; "" where there is
// none, or where nothing shows who did.
func OfUser(c *events.Container, t Trust, key string) string {
	value, ok := c.Labels[key]
	image, inImage := c.ImageLabels[key]
	if !ok || inImage && image == value || c.HasImage && !c.ImageKnown && !t.Prior {
		return ""
	}
	return value
}

// settings are the values of our keys, with where each was found.
type settings map[string]setting

type setting struct{ value, source string }

// sourceImage is the source of a label that only the image has brought.
const sourceImage = "image"

func (s settings) dropImage() {
	maps.DeleteFunc(s, func(_ string, v setting) bool { return v.source == sourceImage })
}

func (s settings) wantNetwork() bool {
	n, ok := s[Network]
	return ok && n.value != "false" && n.value != "none"
}

// isOurs reports whether a key is of the label contract, or is meant to be.
func isOurs(key string) bool {
	return strings.HasPrefix(key, labelPrefix) && !strings.Contains(key, nerdctlstate.Prefix)
}

// trustedSettings merges labels over annotations and leaves out what the image brought. It
// rejects a container that asks for a network and has a key of ours from its image alone.
func trustedSettings(c *events.Container, t Trust) (settings, error) {
	out := settings{}
	for key, value := range c.Annotations {
		if _, labelled := c.Labels[key]; isOurs(key) && (labelled || !t.Copies[key]) {
			out[key] = setting{value, "annotation"}
		}
	}
	blind := c.HasImage && !c.ImageKnown
	unread := blind && !t.Prior
	for key, value := range c.Labels {
		imageValue, inImage := c.ImageLabels[key]
		_, annotated := out[key]
		switch {
		case !isOurs(key):
		case blind && annotated:
			// Whether the annotation overrides the image's label cannot be seen.
		case !unread && (!inImage || imageValue != value):
			out[key] = setting{value, "label"}
		case !annotated:
			out[key] = setting{value, sourceImage}
		}
	}
	if !out.wantNetwork() {
		return out, nil
	}
	// Labels that cannot be checked are ignored. So are those of a Docker image: earlier releases
	// did not read them, and attached such containers.
	if (unread || c.Docker != nil) && out[Network].source != sourceImage {
		out.dropImage()
		return out, nil
	}
	for _, key := range slices.Sorted(maps.Keys(out)) {
		switch {
		case out[key].source != sourceImage:
		case unread:
			why := cmp.Or(c.ImageLimit, "the image's config cannot be read")
			return nil, Reject("image-unreadable", "label %s cannot be trusted: %s, use an annotation", key, why)
		default:
			return nil, Reject("image-label", "label comes from the image, use an annotation: %s=%s", key, Printable(out[key].value))
		}
	}
	return out, nil
}

// Copies names the annotations of c that repeat a label.
func Copies(c *events.Container) map[string]bool {
	var copies map[string]bool
	for key, value := range c.Annotations {
		if label, ok := c.Labels[key]; ok && label == value && strings.HasPrefix(key, labelPrefix) {
			if copies == nil {
				copies = map[string]bool{}
			}
			copies[key] = true
		}
	}
	return copies
}
