package compose

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/runtime/nerdctl"
)

// Override returns the file that is merged over the user's for nerdctl. nerdctl extends each command to the
// dependencies of its services, so the override keeps only those on the services in ordered. With none,
// it is the file that the services' hashes are computed with.
func (p *Plan) Override(ordered []string) []byte {
	var b bytes.Buffer
	// A service of a disabled profile would bring `default` back, and nerdctl would create it.
	b.WriteString("networks: !override {default: {name: none, external: true}}\n")
	p.writeServices(&b, func(s *service) []string { return s.override(ordered) })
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
func (s *service) override(ordered []string) (lines []string) {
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
		if s.unlabelled {
			add("ports: !override %s", list(s.ports))
		} else {
			add("ports: !reset null")
		}
	}
	var kept []string
	for _, name := range slices.Sorted(maps.Keys(s.config.DependsOn)) {
		if slices.Contains(ordered, name) { // nerdctl would warn of any other form
			kept = append(kept, key(name)+": {condition: "+Started+", required: false}")
		}
	}
	if len(s.config.DependsOn) > 0 {
		add("depends_on: !override {%s}", strings.Join(kept, ", "))
	}
	if test := s.config.Healthcheck.Test; len(test) > 1 && test[0] == "CMD" { // nerdctl would join the words unquoted
		add("healthcheck: {test: !override [CMD-SHELL, %s]}", value(shellCommand(test[1:])))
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

// list is value for a sequence.
func list(texts []string) string {
	var items []string
	for _, text := range texts {
		items = append(items, value(text))
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func shellCommand(args []string) string {
	var words []string
	for _, arg := range args {
		words = append(words, nerdctl.Quote(arg))
	}
	return strings.Join(words, " ")
}
