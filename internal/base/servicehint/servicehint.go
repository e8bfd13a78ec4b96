// Package servicehint adapts hints to the host's service manager.
//
// Hints are written for systemd, with systemctl and journalctl. The agent, the CLI, the CNI plugins and the runc
// wrapper pass their hints through ForHost, on the node that the hint concerns. Start reading at Manager.Rewrite in
// servicehint.go.
package servicehint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Manager is a service manager.
type Manager int

const (
	// Unknown means that the host has an unsupported service manager, or none. Hints then describe the action instead
	// of giving a command.
	Unknown Manager = iota
	Systemd
	OpenRC
)

// Detect returns the service manager that is running on the system under root. It does not look for systemctl, which
// may be installed although systemd is not running.
func Detect(root string) Manager {
	switch {
	case exists(filepath.Join(root, "run/systemd/system")):
		return Systemd
	case exists(filepath.Join(root, "run/openrc/softlevel")):
		return OpenRC
	}
	return Unknown
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ForHost rewrites the commands in text for this host's service manager.
func ForHost(text string) string {
	if !namesSystemd(text) {
		return text
	}
	return Detect("/").Rewrite(text)
}

// AllForHost applies ForHost to each text in place, and returns the slice.
func AllForHost(texts []string) []string {
	for i, text := range texts {
		texts[i] = ForHost(text)
	}
	return texts
}

func namesSystemd(text string) bool {
	return strings.Contains(text, "systemctl ") || strings.Contains(text, "journalctl ")
}

// ForOtherNodes rewrites only the commands that follow a phrase such as "on node b: ", so that they suit any service
// manager.
//
// Use it instead of ForHost for a hint that may have come from a remote agent. That agent has already adapted the
// remaining commands to its own host, and ForHost would wrongly adapt them to this host.
func ForOtherNodes(text string) string { return Systemd.Rewrite(text) }

// These patterns are compiled on demand to save start-up time, because the CNI plugins and the runc wrapper run for
// every container.
const (
	otherNodePattern = `\b(there|on (node [\w.-]+|[\w.-]+|(every|each|that) node|the \w+ machine|one that is left)): `
	commandPattern   = `systemctl (start|stop|restart|reload-or-restart|status|edit|cat) (\w[\w-]*)( stellar-dns)?|journalctl -u stellar( -n \d+)?`
	quotedPattern    = "(type )?`([^`]+)`"
)

// Rewrite replaces the systemctl and journalctl commands in text with their equivalents for m. For OpenRC, for example,
// "systemctl restart stellar" becomes "rc-service stellar restart". Rewrite is idempotent.
//
// Commands after a phrase such as "on node b: " or "there: " are meant for another machine. Its service manager is not
// known, so they get a neutral form such as "restart the service stellar".
func (m Manager) Rewrite(text string) string {
	if !namesSystemd(text) {
		return text
	}
	if at := regexp.MustCompile(otherNodePattern).FindStringIndex(text); at != nil {
		return m.rewriteAll(text[:at[0]]) + Unknown.rewriteAll(text[at[0]:])
	}
	return m.rewriteAll(text)
}

func (m Manager) rewriteAll(text string) string {
	if m == Systemd {
		return text
	}
	command, quoted := regexp.MustCompile(commandPattern), regexp.MustCompile(quotedPattern)
	inWords := func(step string) bool {
		match := command.FindStringSubmatch(step)
		return match != nil && m.command(match[1], match[2]) == ""
	}
	text = quoted.ReplaceAllStringFunc(text, func(quote string) string {
		match := quoted.FindStringSubmatch(quote)
		introduction, steps := match[1], strings.Split(match[2], " && ")
		if inWords(steps[0]) {
			introduction = ""
		}
		for i, step := range steps {
			if !inWords(step) {
				steps[i] = "`" + step + "`"
			}
		}
		return introduction + strings.ReplaceAll(strings.Join(steps, " && "), "` && `", " && ")
	})
	chained := regexp.MustCompile("( && )?(" + commandPattern + ")( && )?")
	return chained.ReplaceAllStringFunc(text, func(step string) string {
		match := command.FindStringSubmatch(step)
		if replacement := m.command(match[1], match[2]); replacement != "" {
			return strings.Replace(step, match[0], replacement, 1)
		}
		return strings.NewReplacer(match[0], describe(match[1], match[2]), " && ", ", then ").Replace(step)
	})
}

const (
	// showLog identifies a journalctl command. commandPattern captures the verb of a systemctl command, such as
	// "restart". When it matches journalctl instead, that capture group is empty.
	showLog = ""
	// dnsService exists only under systemd. Elsewhere the agent starts the DNS server.
	dnsService = "stellar-dns"
)

// command returns the equivalent of a systemctl command, or "" if there is none.
func (m Manager) command(verb, service string) string {
	switch {
	case verb == "status" && service == dnsService:
		return "pgrep -af 'dns serve'"
	case verb == "status" && m == Unknown:
		return "pgrep -a " + service
	case m == Unknown, service == dnsService, verb == "edit", verb == "cat":
		return ""
	case verb == showLog:
		return "tail -n 50 /var/log/stellar.log"
	}
	return "rc-service " + service + " " + strings.TrimPrefix(verb, "reload-or-")
}

// describe says in words what a systemctl command does or shows.
func describe(verb, service string) string {
	switch {
	case verb == showLog:
		return "the agent's output"
	case verb == "edit":
		return "a drop-in for the systemd unit " + service
	case verb == "cat":
		return "the definition of the service " + service
	case service == dnsService:
		return "end the process of Stellar's DNS server (the agent starts a new one)"
	}
	return strings.TrimPrefix(verb, "reload-or-") + " the service " + service
}
