package integration

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/broken"
)

// This file looks at a fix again later: after a reboot or a reload, with a new address, and with new containers.

// bystanderPorts are SSH, and two ports that a host's firewall usually closes.
var bystanderPorts = []int{22, 3306, 8081}

// The last numbers of the home's public address, at first and after a firewall's fix.
const (
	firstHomeAddress = 10
	nextHomeAddress  = 77
)

var (
	firewallCommand = regexp.MustCompile(`^(nft|ufw|firewall-cmd|ip6?tables\S*) `)
	nftCommand      = regexp.MustCompile(`^nft '(?:add|insert) rule (\S+ \S+) `)
	iptablesCommand = regexp.MustCompile(`^(ip6?tables\S*(?: -t \S+)?) (?:-A (\S+)|-I (\S+) \d+) (.*)`)
	ipCommand       = regexp.MustCompile(`^(ip (?:-6 )?(?:route|rule)) add (.*)`)
	mtuCommand      = regexp.MustCompile(`^ip link set (\S+) mtu `)
	sysctlCommand   = regexp.MustCompile(`^sysctl -w (\S+)=`)
	iptablesPlace   = regexp.MustCompile(`^the section \*(\S+) of (?:(/\S+)|.* (ip6?tables)' rules)$`)
)

// hostChange is one thing that a user has done to a host because of a fix.
type hostChange struct {
	node string
	// command is what the user has typed, and undo is the script that does to it what a reboot would.
	command, undo string
	// edits are the lines that the user has added to files.
	edits []broken.Edit
}

// noteChange records how a reboot would undo a command, if it would. It must run before that command.
func (b *brokenCluster) noteChange(t *testing.T, node, command string) {
	t.Helper()
	host := b.nodes[node].host
	var undo string
	if m := nftCommand.FindStringSubmatch(command); m != nil {
		undo = "nft -f " + writeConfig(t, "delete table "+m[1]+"\n"+host.Run(t, "nft", "list table "+m[1]))
	}
	if m := iptablesCommand.FindStringSubmatch(command); m != nil {
		undo = m[1] + " -D " + m[2] + m[3] + " " + m[4]
	}
	if m := ipCommand.FindStringSubmatch(command); m != nil {
		undo = m[1] + " del " + m[2]
	}
	if m := mtuCommand.FindStringSubmatch(command); m != nil {
		link := strings.Fields(host.Run(t, "ip", "link", "show", m[1]))
		undo = m[0] + link[slices.Index(link, "mtu")+1]
	}
	if m := sysctlCommand.FindStringSubmatch(command); m != nil {
		undo = m[0] + host.Run(t, "sysctl", "-n", m[1])
	}
	if undo != "" || firewallCommand.MatchString(command) {
		b.changes = append(b.changes, hostChange{node: node, command: command, undo: undo})
	}
}

// lasts repeats the proof of a fix after what happens to machines sooner or later.
func (b *brokenCluster) lasts(t *testing.T, s broken.Setup, commands []string, others bystanders) {
	t.Helper()
	if len(b.changes) == 0 && b.docker == nil {
		return
	}
	changedFirewall := slices.ContainsFunc(b.changes, func(c hostChange) bool { return firewallCommand.MatchString(c.command) })
	b.reboot(t)
	for node := range b.docker {
		b.mustRun(t, node, recreateScript)
	}
	if b.home != nil && changedFirewall {
		b.awaitClosed(t, "after the reload", s.Closed) // A ban of the home ends with its address.
		s.Closed = slices.DeleteFunc(slices.Clone(s.Closed), func(p broken.Probe) bool { return p.From == "b" })
		b.redial(nextHomeAddress)
	}
	b.awaitRepaired(t, "later", s, commands, others)
}

// recreateScript recreates the Docker bed's proxy or wiki, and the running containers of its compose project.
const recreateScript = `for name in $(docker ps --format '{{.Names}}' -f 'name=^(proxy|wiki)$'); do docker rm -f "$name"; serve "$name" edge; done
running=$(docker ps --format '{{.Label "com.docker.compose.service"}}' -f label=com.docker.compose.project=diary)
[ -z "$running" ] || docker compose up -d --force-recreate --no-deps $running`

// reboot drops what the fixes have changed only in the kernel, and loads the hosts' files. Those have the lines that the
// fixes' caveats have named.
func (b *brokenCluster) reboot(t *testing.T) {
	t.Helper()
	changes := b.changes
	b.changes = nil
	for _, c := range slices.Backward(changes) {
		b.mustRun(t, c.node, c.undo)
	}
	reloads := map[string]string{} // by node
	for _, c := range changes {
		for _, edit := range c.edits {
			b.load(t, c.node, edit)
		}
		switch program, _, _ := strings.Cut(c.command, " "); program {
		case "ufw":
			reloads[c.node] = "ufw reload"
		case "firewall-cmd":
			reloads[c.node] = "firewall-cmd --reload"
		}
	}
	for node, reload := range reloads {
		b.mustRun(t, node, reload)
	}
}

// load adds the lines of an edit to their file, and loads that file. The bed stands in for the network manager.
func (b *brokenCluster) load(t *testing.T, node string, edit broken.Edit) {
	t.Helper()
	t.Logf("%s adds %q to %s", node, edit.Lines, edit.Place)
	each := func(prefix string) string { return prefix + strings.Join(edit.Lines, "\n"+prefix) }
	switch table := edit.NFTTable(); {
	case table != "":
		rules := editRules(t, edit, b.nodes[node].host.Run(t, "nft", "list table "+table))
		b.mustRun(t, node, "nft -f "+writeConfig(t, "delete table "+table+"\n"+rules))
	case iptablesPlace.MatchString(edit.Place):
		b.loadIptables(t, node, edit)
	case strings.HasPrefix(edit.Place, "/etc/sysctl.d/"):
		b.mustRun(t, node, "sysctl -p "+writeConfig(t, each("")+"\n"))
	case strings.HasPrefix(edit.Place, "the routes in "):
		b.mustRun(t, node, strings.ReplaceAll(each("ip route add "), " via ROUTER", " via $ROUTER"))
	case strings.HasPrefix(edit.Place, "the interface's settings "):
		b.mustRun(t, node, each("ip link set $UPLINK "))
	case strings.HasPrefix(edit.Place, "a script "):
		b.mustRun(t, node, each(""))
	case strings.HasPrefix(edit.Place, "ignoreip "): // The bed has no fail2ban, so the ban stays.
	default:
		t.Fatalf("the caveat names no known file: %s", edit.Place)
	}
}

// loadIptables is load for a file in the format of iptables-save.
func (b *brokenCluster) loadIptables(t *testing.T, node string, edit broken.Edit) {
	t.Helper()
	m := iptablesPlace.FindStringSubmatch(edit.Place)
	table, file := m[1], m[2]
	f := b.firewalls[node]
	editFile := func(file string) bool {
		text, err := os.ReadFile(f.path(file))
		if err != nil {
			return false
		}
		if err := os.WriteFile(f.path(file), []byte(editRules(t, edit, string(text))), 0o600); err != nil {
			t.Fatal(err)
		}
		return true
	}
	switch {
	case strings.HasPrefix(file, "/etc/ufw/") && editFile(file):
		b.mustRun(t, node, "ufw reload")
	case f != nil && editFile("/etc/iptables/rules.v4"):
		b.mustRun(t, node, "netfilter-persistent start")
	default:
		program := cmp.Or(m[3], "iptables")
		if strings.HasSuffix(file, "6") {
			program = "ip6tables"
		}
		rules := editRules(t, edit, b.nodes[node].host.Run(t, program+"-save", "-t", table))
		b.mustRun(t, node, program+"-restore "+writeConfig(t, rules+"\n"))
	}
}

func editRules(t *testing.T, edit broken.Edit, file string) string {
	t.Helper()
	edited, err := edit.ApplyToRules(file)
	if err != nil {
		t.Fatal(err)
	}
	return edited
}

// mustRun runs a script on a node, unless it is empty.
func (b *brokenCluster) mustRun(t *testing.T, node, script string) {
	t.Helper()
	if script == "" {
		return
	}
	if err := b.sh(node, script); err != nil {
		t.Fatal(err)
	}
}

// bystanders are connections that have nothing to do with a fix, by their state before it.
type bystanders struct{ open, closed []broken.Probe }

// probeBystanders tries an SSH client, two other ports of the host, and a plain Docker project, if the fix changes the host's
// firewall, routes or settings. Only a firewall's fix must keep closed what was closed, because other faults cut off all.
func (b *brokenCluster) probeBystanders(s broken.Setup, fix broken.Fix) (found bystanders) {
	changesFirewall := slices.ContainsFunc(fix.Commands, firewallCommand.MatchString)
	changesHost := slices.ContainsFunc(fix.Commands, func(command string) bool {
		return ipCommand.MatchString(command) || mtuCommand.MatchString(command) || sysctlCommand.MatchString(command)
	})
	if !changesFirewall && !changesHost && !s.PlainProject {
		return found
	}
	var probes []broken.Probe
	for _, port := range bystanderPorts {
		probes = append(probes, broken.Probe{From: stranger, To: fix.Node, Port: port})
	}
	if s.PlainProject {
		probes = append(probes, broken.Probe{From: "a/plain-web", To: "plain-db", Port: 80, Answer: "plain-db"})
	}
	for i, err := range b.tryAll(probes, openWithin) {
		switch {
		case err == nil:
			found.open = append(found.open, probes[i])
		case changesFirewall && probes[i].From == stranger:
			found.closed = append(found.closed, probes[i])
		}
	}
	return found
}
