package nerdctl

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// Override returns a compose override file that adapts the project to Stellar. nerdctl merges it with the user's files.
//
// The argument lists the services that nerdctl should process in dependency order. Dependencies on all other services
// are removed, because nerdctl would otherwise apply the command to those services too.
//
// Commands that create containers always pass nil. The services' configuration hashes are therefore computed without
// any depends_on entries.
func (p *plan) Override(ordered []string) []byte {
	var b bytes.Buffer
	// Declare the default network as external, so that nerdctl does not create it. Deleting the definition is not
	// enough, because nerdctl would still create the network for a service in a disabled profile.
	b.WriteString("networks: !override {default: {name: none, external: true}}\n")
	p.WriteServices(&b, func(s *compose.Service) []string { return p.services[s.Name].override(ordered) })
	return b.Bytes()
}

// override returns this service's section of the compose file that plan.Override generates, as YAML lines.
func (s *service) override(ordered []string) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if s.Mode != "" {
		add("network_mode: %s", compose.Value(s.Mode))
		add("networks: !reset null")
	}
	if s.noRestart {
		add(`restart: "no"`)
	}
	if s.noRestart && s.Config.Deploy.RestartPolicy != nil {
		add("deploy: {restart_policy: !reset null}")
	}
	if s.noStdin {
		add("tty: false")
		add("stdin_open: false")
	}
	if s.Hostname != "" {
		add("hostname: %s", compose.Value(s.Hostname))
	}
	if len(s.Networks) > 0 { // Remove the settings that Stellar implements, so that nerdctl does not warn about them.
		if len(s.Config.Links)+len(s.Config.ExternalLinks) > 0 {
			add("links: !reset null")
			add("external_links: !reset null")
		}
		if s.Config.MACAddress != "" {
			add("mac_address: !reset null")
		}
	}
	if s.Labels[labels.DNS] != "" {
		add("dns: !reset null")
	}
	if len(s.Networks) > 0 && s.Mode == "none" && len(s.Config.Ports) > 0 {
		if s.unlabelled {
			add("ports: !override %s", compose.List(s.ports))
		} else {
			add("ports: !reset null")
		}
	}
	var kept []string
	for _, name := range slices.Sorted(maps.Keys(s.Config.DependsOn)) {
		if slices.Contains(ordered, name) { // Use the only form that nerdctl accepts without a warning.
			kept = append(kept, compose.Key(name)+": {condition: "+compose.Started+", required: false}")
		}
	}
	if len(s.Config.DependsOn) > 0 {
		add("depends_on: !override {%s}", strings.Join(kept, ", "))
	}
	if test := s.Config.Healthcheck.Test; len(test) > 1 && test[0] == "CMD" { // Quote the arguments, because nerdctl joins them for a shell.
		add("healthcheck: {test: !override [CMD-SHELL, %s]}", compose.Value(shellCommand(test[1:])))
	}
	return append(lines, compose.LabelLines(s.Labels)...)
}

func shellCommand(args []string) string {
	var words []string
	for _, arg := range args {
		words = append(words, shellescape.Quote(arg))
	}
	return strings.Join(words, " ")
}

// Creation describes the containers that nerdctl is to create for a service.
type Creation struct {
	Service  string
	Replicas int
	Hash     string // the service's configuration hash, without CreationOverride
	Image    engine.Image
	// Inherited holds the anonymous volumes to take over from the old container, keyed by mount point.
	Inherited map[string]string
	// Iptables is true if iptables is installed. nerdctl needs iptables to accept port mappings. If it is available,
	// the mappings are passed to nerdctl so that `nerdctl port` can show them. Stellar publishes the ports itself
	// either way.
	Iptables bool
}

// CreationOverride returns a second override file, which selects the containers to create. Its content does not affect the
// configuration hashes. Unlisted services get zero replicas, so with an empty list nerdctl only validates the project and
// fetches the images.
func (p *plan) CreationOverride(creations []Creation) []byte {
	var b bytes.Buffer
	var allMounts []string
	p.WriteServices(&b, func(planned *compose.Service) []string {
		s := p.services[planned.Name]
		i := slices.IndexFunc(creations, func(c Creation) bool { return c.Service == s.Name })
		if i < 0 {
			return []string{"scale: !reset null", "deploy: {replicas: 0}"}
		}
		c := creations[i]
		lines := []string{"scale: !reset null", fmt.Sprintf("deploy: {replicas: %d}", c.Replicas)}
		if c.Iptables && len(s.ports) > 0 {
			lines = append(lines, "ports: !override "+compose.List(s.ports))
		}
		labels := p.avoidLabels(s)
		labels[hashLabel], labels[imageLabel] = c.Hash, c.Image.ID
		var mounts []string
		for _, target := range slices.Sorted(maps.Keys(c.Inherited)) {
			if s.mountsAnonymous(target, c.Image) {
				mounts = append(mounts, c.Inherited[target]+":"+target)
			}
		}
		if run := p.run; run != nil && run.Service == s.Name {
			lines, mounts = append(lines, run.lines()...), run.Volumes
			maps.Copy(labels, run.Labels)
			labels[serviceLabel] = s.Name + oneOffSuffix
		}
		allMounts = append(allMounts, mounts...)
		if len(mounts) > 0 {
			lines = append(lines, "volumes: "+compose.List(mounts))
		}
		return append(lines, compose.LabelLines(labels)...)
	})
	volumes := p.undeclared(allMounts)
	if len(volumes) > 0 {
		b.WriteString("volumes:\n")
	}
	for _, name := range volumes {
		fmt.Fprintf(&b, "  %s: {name: %s}\n", compose.Key(name), compose.Value(name))
	}
	return b.Bytes()
}

// mountsAnonymous reports whether a new container would get an anonymous volume at target.
func (s *service) mountsAnonymous(target string, image engine.Image) bool {
	at := func(other string) bool { return path.Clean(other) == path.Clean(target) }
	if i := slices.IndexFunc(s.Config.Volumes, func(m compose.MountConfig) bool { return at(m.Target) }); i >= 0 {
		return s.Config.Volumes[i].Type == "volume" && s.Config.Volumes[i].Source == ""
	}
	return image.ID == "" || slices.ContainsFunc(slices.Collect(maps.Keys(image.Config.Volumes)), at)
}

// undeclared returns the sorted names of the volumes in mounts that the compose file does not declare.
func (p *plan) undeclared(mounts []string) (names []string) {
	for _, mount := range mounts {
		source, _, hasSource := strings.Cut(mount, ":")
		if _, declared := p.volumes[source]; hasSource && !declared && !strings.Contains(source, "/") {
			names = append(names, source)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
