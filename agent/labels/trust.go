package labels

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// Trust describes the origin of a container's labels and annotations. The agent determines it once for each container,
// so removing the image later has no effect.
type Trust struct {
	// Prior is true if an earlier agent trusted the container's labels. An existing lease is the evidence for that.
	// Even if Prior is true, annotations take precedence over labels when the image cannot be read.
	Prior bool
	// Copies holds the keys that were set both as an annotation and as a label when the container was first seen. If
	// the label is removed later, the annotation is ignored too.
	Copies map[string]bool
	// Asked is the source of the container's attach request, or "" if there is no request. If there is a request,
	// labels that come from the image are ignored.
	Asked string
	// AskedNetwork is the network that the attach request names, if any.
	AskedNetwork string
	// Added lists additional networks, which come from further attach requests or from Docker networks.
	Added []string
}

// OfUser returns the value of a label that the user set on c. It returns "" if the label is missing, comes from the
// image, or has an unknown origin.
func OfUser(c *events.Container, t Trust, key string) string {
	value, ok := c.Labels[key]
	image, inImage := c.ImageLabels[key]
	fromImage := inImage && image == value
	originUnknown := c.HasImage && !c.ImageKnown && !t.Prior
	if !ok || fromImage || originUnknown {
		return ""
	}
	return value
}

// settings maps each of Stellar's label keys to its value and its source.
type settings map[string]setting

type setting struct{ value, source string }

// sourceImage is the source of a label that the container inherited from its image.
const sourceImage = "image"

func (s settings) dropImage() {
	maps.DeleteFunc(s, func(_ string, v setting) bool { return v.source == sourceImage })
}

func (s settings) wantNetwork() bool {
	n, ok := s[Network]
	return ok && n.value != "false" && n.value != "none"
}

// isOurs reports whether a key has Stellar's label prefix. The key may still be unknown or misspelled.
func isOurs(key string) bool {
	return strings.HasPrefix(key, labelPrefix) && !strings.Contains(key, nerdctlstate.Prefix)
}

// trustedSettings merges a container's labels and annotations. A label that the user set overrides an annotation.
//
// Labels inherited from the image are never applied. If the container requests a network, trustedSettings either drops
// the inherited labels or rejects the container.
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
			// The label may come from the unreadable image, so the annotation wins.
		case !unread && (!inImage || imageValue != value):
			out[key] = setting{value, "label"}
		case !annotated:
			out[key] = setting{value, sourceImage}
		}
	}
	if !out.wantNetwork() {
		return out, nil
	}
	// In two cases, drop the untrusted labels instead of rejecting the container. One is an unreadable image, against
	// which the labels cannot be checked. The other is a Docker container, which earlier releases attached despite such
	// labels.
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

// Copies returns the keys of the annotations of c that duplicate a label.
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
