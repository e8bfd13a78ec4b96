package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/agent/labels"
)

// skippedProfile is a profile that nobody enables.
const skippedProfile = "stellar-skipped"

// Override returns the file that is merged over the user's. nerdctl does not see the services in
// skip, which is how `up` gets a --no-deps. The other services' part does not depend on skip,
// so their containers are not recreated.
func (p *Plan) Override(skip []string) []byte {
	var b bytes.Buffer
	// A service of a disabled profile would bring `default` back, and nerdctl would create it.
	b.WriteString("networks: !override {default: {name: none, external: true}}\n")
	p.writeServices(&b, func(s *service) []string {
		if slices.Contains(skip, s.name) {
			return append(s.override(), "profiles: !override ["+skippedProfile+"]")
		}
		return s.override()
	})
	return b.Bytes()
}

// writeServices writes the key `services`, with the lines of each service below its name.
func (p *Plan) writeServices(b *bytes.Buffer, linesOf func(*service) []string) {
	if len(p.services) > 0 {
		b.WriteString("services:\n")
	}
	for _, name := range slices.Sorted(maps.Keys(p.services)) {
		if lines := linesOf(p.services[name]); len(lines) == 0 {
			fmt.Fprintf(b, "  %s: {}\n", key(name))
		} else {
			fmt.Fprintf(b, "  %s:\n    %s\n", key(name), strings.Join(lines, "\n    "))
		}
	}
}

// override returns the lines below the service's name.
func (s *service) override() (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if s.mode != "" {
		add("network_mode: %s", value(s.mode))
		add("networks: !reset null")
	}
	if s.noRestart {
		add(`restart: "no"`)
	}
	if s.noRestart && s.config.Deploy.RestartPolicy != nil {
		add("deploy: {restart_policy: !reset null}")
	}
	if s.noStdin {
		add("tty: false")
		add("stdin_open: false")
	}
	if s.hostname != "" {
		add("hostname: %s", value(s.hostname))
	}
	if len(s.networks) > 0 { // nerdctl would say that it ignores these
		if len(s.config.Links)+len(s.config.ExternalLinks) > 0 {
			add("links: !reset null")
			add("external_links: !reset null")
		}
		if s.config.MACAddress != "" {
			add("mac_address: !reset null")
		}
	}
	if s.labels[labels.DNS] != "" {
		add("dns: !reset null")
	}
	if len(s.networks) > 0 && s.mode == "none" && len(s.config.Ports) > 0 {
		var ports []string
		for _, p := range s.ports {
			ports = append(ports, value(p.String()))
		}
		add("ports: !override [%s]", strings.Join(ports, ", "))
	}
	// nerdctl has verified the required ones in the user's files. A skipped one must be optional.
	if len(s.config.DependsOn) > 0 {
		add("depends_on: !override")
	}
	for _, name := range slices.Sorted(maps.Keys(s.config.DependsOn)) {
		add("  %s: {condition: %s, required: false}", key(name), value(cmp.Or(s.config.DependsOn[name].Condition, "service_started")))
	}
	return append(lines, labelLines(s.labels)...)
}

func labelLines(labels map[string]string) (lines []string) {
	if len(labels) > 0 {
		lines = append(lines, "labels:")
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		lines = append(lines, fmt.Sprintf("  %s: %s", key(name), value(labels[name])))
	}
	return lines
}

// key quotes text. YAML's double-quoted style has all of Go's escapes.
func key(text string) string { return strconv.QuoteToASCII(text) }

// value quotes text and protects it from compose's substitution of variables, which skips keys.
func value(text string) string { return key(strings.ReplaceAll(text, "$", "$$")) }
