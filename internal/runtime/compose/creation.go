package compose

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"stellar.io/stellar/internal/runtime/nerdctl"
)

// Creation describes the containers that nerdctl is to create for a service.
type Creation struct {
	Service  string
	Replicas int
	Hash     string // of the service under Override alone
	Image    nerdctl.Image
	// Inherited are the anonymous volumes of the container that is replaced, by mount point.
	Inherited map[string]string
	// Iptables: nerdctl accepts ports. It then knows them for `nerdctl port`, and Stellar publishes them.
	Iptables bool
}

// CreationOverride returns the file that follows Override. Nothing in it counts as a change of a service.
// Services without a creation get no containers, so with none nerdctl only checks the files and gets the images.
func (p *Plan) CreationOverride(creations []Creation) []byte {
	var b bytes.Buffer
	var allMounts []string
	p.writeServices(&b, func(s *service) []string {
		i := slices.IndexFunc(creations, func(c Creation) bool { return c.Service == s.name })
		if i < 0 {
			return []string{"scale: !reset null", "deploy: {replicas: 0}"}
		}
		c := creations[i]
		lines := []string{"scale: !reset null", fmt.Sprintf("deploy: {replicas: %d}", c.Replicas)}
		if c.Iptables && len(s.ports) > 0 {
			lines = append(lines, "ports: !override "+list(s.ports))
		}
		labels := map[string]string{hashLabel: c.Hash, imageLabel: c.Image.ID}
		var mounts []string
		for _, target := range slices.Sorted(maps.Keys(c.Inherited)) {
			if s.mountsAnonymous(target, c.Image) {
				mounts = append(mounts, c.Inherited[target]+":"+target)
			}
		}
		if run := p.run; run != nil && run.Service == s.name {
			lines, mounts = append(lines, run.lines()...), run.Volumes
			maps.Copy(labels, run.Labels)
			labels[serviceLabel] = s.name + oneOffSuffix
		}
		if allMounts = append(allMounts, mounts...); len(mounts) > 0 {
			lines = append(lines, "volumes: "+list(mounts))
		}
		return append(lines, labelLines(labels)...)
	})
	volumes := p.undeclared(allMounts)
	if len(volumes) > 0 {
		b.WriteString("volumes:\n")
	}
	for _, name := range volumes {
		fmt.Fprintf(&b, "  %s: {name: %s}\n", key(name), value(name))
	}
	return b.Bytes()
}

// mountsAnonymous reports whether a new container would get an anonymous volume at target.
func (s *service) mountsAnonymous(target string, image nerdctl.Image) bool {
	at := func(other string) bool { return path.Clean(other) == path.Clean(target) }
	if i := slices.IndexFunc(s.config.Volumes, func(m mountConfig) bool { return at(m.Target) }); i >= 0 {
		return s.config.Volumes[i].Type == "volume" && s.config.Volumes[i].Source == ""
	}
	return image.ID == "" || slices.ContainsFunc(slices.Collect(maps.Keys(image.Config.Volumes)), at)
}

// undeclared returns the names of the volumes in mounts that are not the project's, sorted.
func (p *Plan) undeclared(mounts []string) (names []string) {
	for _, mount := range mounts {
		source, _, hasSource := strings.Cut(mount, ":")
		if _, declared := p.volumes[source]; hasSource && !declared && !strings.Contains(source, "/") {
			names = append(names, source)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
