package labels

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// keys are those of the label contract.
var keys = []string{Network, IP, MAC, Hostname, Ifname, MTU, Strict, DNS, Service, Aliases, Ready, Ports, Publish, PublishAll, Links, AAAA}

// Misspelt says why a container that asks for no network was probably meant to have one: it
// has a key of ours that does nothing as it is. nil: it has none, or its user has declined.
// The agent shows such a container as rejected and otherwise leaves it alone, strict or not:
// it may have run for long.
func Misspelt(c *events.Container, t Trust) *RejectError {
	settings, err := trustedSettings(c, t, nil)
	if _, said := settings[Network]; said || err != nil {
		return nil
	}
	settings.dropImage()
	if strings.HasPrefix(c.Labels[nerdctlstate.Networks], `["container:`) || c.Docker != nil && c.Docker.NetworkOf != "" {
		delete(settings, DNS) // it gets the files of the container whose network it joins
	}
	typed := slices.Sorted(maps.Keys(settings))
	for _, key := range typed {
		if !isKnown(key) {
			return unknownKey(key)
		}
	}
	if len(typed) == 0 || c.CNI && c.Docker == nil {
		return nil // with CNI the request may be on its way
	}
	if c.Docker != nil && c.Docker.Project != "" {
		return Reject("label", "%s does nothing, because the container is in no network of Stellar: type `stellar compose up -d` in its project's folder", typed[0])
	}
	return Reject("label", "%s does nothing without %s=true (containerd drops a label without a value)", typed[0], Network)
}

func isKnown(key string) bool {
	_, _, perNetwork := cutNetwork(key)
	return perNetwork || slices.Contains(keys, key)
}

// unknownKey names the right key if one is near.
func unknownKey(key string) *RejectError {
	shown := Printable(key)
	if strings.Contains(shown, " ") {
		shown = strconv.Quote(shown)
	}
	intended := labelspec.Intended(key[:min(len(key), len(labelPrefix)+maxValue)])
	if !isKnown(intended) {
		intended = labelPrefix + input.Nearest(strings.TrimPrefix(intended, labelPrefix), names())
	}
	if intended == labelPrefix {
		return Reject("label", "unknown key %s", shown)
	}
	return Reject("label", "unknown key %s: did you mean %s?", shown, intended)
}

func names() (out []string) {
	for _, key := range keys {
		out = append(out, strings.TrimPrefix(key, labelPrefix))
	}
	return out
}
