package labels

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// Trust holds the context for deciding which labels and annotations of a container to obey.
//
// A container inherits the labels of its image, but only the user may configure its network. Labels are therefore
// compared with the image before they are trusted. The agent remembers its first findings, so that removing the image
// later has no effect.
type Trust struct {
	// Prior is true if the labels were already accepted in a prior run of the agent. The agent assumes so if the
	// container has a lease.
	//
	// Prior keeps the labels trusted when the image can no longer be read. Such unverified labels never override an
	// annotation, though.
	Prior bool
	// Copies holds the keys that were set both as an annotation and as a label when the container was first seen. If
	// the label is removed later, the annotation is ignored too.
	Copies map[string]bool
	// Asked says who requested the network through the agent's API: "cni" for the CNI plugin, or "manual" for `stellar
	// endpoint attach`. It is empty if there is no such request. A request never activates labels that come from the
	// image.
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

// declined replaces each value of stellar.io/network that keeps a container out of all networks.
const declined = "false"

func (s settings) dropImage() {
	maps.DeleteFunc(s, func(_ string, v setting) bool { return v.source == sourceImage })
}

func (s settings) wantNetwork() bool {
	n, ok := s[Network]
	return ok && n.value != declined
}

// isOurs reports whether a key looks like Stellar's. The key may still be unknown or misspelled.
func isOurs(key string) bool {
	return labelspec.Resembles(key) && !strings.Contains(key, nerdctlstate.Prefix)
}

// trustedSettings merges a container's labels and annotations. A label that the user set overrides an annotation.
//
// A label is untrusted if it comes from the image, or if it cannot be checked because the image is unreadable. If the
// settings request a network, an untrusted label causes a rejection, with two exceptions that are explained below. If
// they request no network, untrusted labels are returned with the source sourceImage, and the caller must not apply
// them.
func trustedSettings(c *events.Container, t Trust, networks []string) (settings, error) {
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
			// Keep the annotation and ignore the label. The image is unreadable, so there is no way to tell whether the
			// user set the label.

		case !unread && (!inImage || imageValue != value):
			out[key] = setting{value, "label"}
		case !annotated && strings.HasPrefix(key, labelPrefix): // An image's misspelt prefix is no mistake of the user.
			out[key] = setting{value, sourceImage}
		}
	}
	if n := out[Network]; labelspec.Declines(n.value, networks) {
		out[Network] = setting{declined, n.source}
	}
	if !out.wantNetwork() {
		return out, nil
	}
	// If the user requested the network, drop the untrusted labels instead of rejecting the container in two cases:
	//   - The image is unreadable, so the origin of the labels is merely unknown.
	//   - Docker created the container. Earlier versions of Stellar accepted such containers, and they must keep
	//     working.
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

// Copies finds the Stellar settings that c has both as a label and as an annotation, with the same value. It returns
// their keys, for use as Trust.Copies.
func Copies(c *events.Container) map[string]bool {
	var copies map[string]bool
	for key, value := range c.Annotations {
		if label, ok := c.Labels[key]; ok && label == value && labelspec.Resembles(key) {
			if copies == nil {
				copies = map[string]bool{}
			}
			copies[key] = true
		}
	}
	return copies
}
