package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx/need"
)

// maxHints is how many hints a journey may need.
const maxHints = 3

// journey is an owner who knows nothing but the obvious command, and types what the hints say. The
// owner confirms each question, and has a token at hand.
type journey struct {
	*lab
	t        *testing.T
	machines map[string]*node
	server   *node // makes the tokens
	// knows is what the owner knows, such as "gone for good". A hint with a condition applies only if
	// it has these words, and then it comes first.
	knows string
	// values replace the placeholders of hints, such as FILE.
	values map[string]string
	hints  int
}

func newJourney(t *testing.T) *journey {
	t.Helper()
	need.Root(t)
	return &journey{lab: newLab(t), t: t, machines: map[string]*node{}, values: map[string]string{}}
}

// add starts a machine without a cluster: at a public address, or at a site.
func (j *journey) add(site *lanSite) *node {
	j.t.Helper()
	m := j.newNode(nodeOptions{})
	host := len(j.machines) + 1
	if site == nil {
		m.atPublic(host)
	} else {
		m.atSite(site, 10+host)
	}
	j.machines[m.name] = m
	m.startAgent()
	return m
}

// cluster starts the server a, and joins a machine for each site; nil is a public one.
func (j *journey) cluster(sites ...*lanSite) []*node {
	j.t.Helper()
	j.server = j.add(nil)
	j.server.cli("cluster", "init", "--network", testRange)
	all := []*node{j.server}
	for _, site := range sites {
		m := j.add(site)
		m.joinAt(j.server, "192.0.2.1")
		all = append(all, m)
	}
	return all
}

var (
	hintOfError   = regexp.MustCompile(`\(hint: (.*)\)\s*$`)
	quotedCommand = regexp.MustCompile("(?:\\bon ([a-z]): )?`([^`]+)`")
	placeholder   = regexp.MustCompile(`\b[A-Z][A-Z:@-]+\b`)
	garbled       = regexp.MustCompile(`invalid (IP|AddrPort|Prefix)\b[^v ]|invalid (IP|AddrPort|Prefix) [^aop]|\b1 (leases|addresses|nodes|endpoints|voters|problems)\b|propose: |leader [0-9a-f]{8}|%!|command is not known|\b(node|on|of) [:,;]`)
)

// arrives types a command, follows its hints and repeats it, until it or a hint's variant of it succeeds.
func (j *journey) arrives(m *node, line string) {
	j.t.Helper()
	for {
		_, err := j.types(m, line)
		if err == nil {
			return
		}
		hint := hintOfError.FindStringSubmatch(err.Error())
		if hint == nil {
			j.t.Fatalf("dead end on %s: %v", m.name, err)
		}
		if on, next := j.choose(m, hint[1]); on == m && verbOf(next) == verbOf(line) {
			line = next
		} else {
			j.follows(on, next)
		}
	}
}

// follows types a hint's command. If that is refused in favour of another, the other one is enough.
func (j *journey) follows(m *node, line string) {
	j.t.Helper()
	if _, err := j.types(m, line); err != nil {
		hint := hintOfError.FindStringSubmatch(err.Error())
		if hint == nil {
			j.t.Fatalf("dead end on %s: %v", m.name, err)
		}
		j.follows(j.choose(m, hint[1]))
	}
}

// followsStatus waits until a check of m's status names a command, and types it.
func (j *journey) followsStatus(m *node, check string) {
	j.t.Helper()
	var reason string
	m.eventually("status has a hint in "+check, func() error {
		out, _ := m.run("status") // it may be unhealthy
		for line := range strings.Lines(out) {
			if strings.HasPrefix(line, check+" ") && strings.Contains(line, "`") && !strings.Contains(line, "missing:") {
				reason = line
				return nil
			}
		}
		return errors.New(out)
	})
	j.t.Logf("%s$ stellar status\n%s", m.name, reason)
	j.follows(j.choose(m, reason))
}

// choose returns the command of a hint that applies, and where to type it.
func (j *journey) choose(m *node, hint string) (*node, string) {
	j.t.Helper()
	j.hints++
	if j.hints > maxHints {
		j.t.Fatalf("more than %d hints; the next: %s", maxHints, hint)
	}
	clauses := slices.DeleteFunc(strings.Split(withSystemctl(hint), "; "), func(c string) bool { return !quotedCommand.MatchString(c) })
	i := slices.IndexFunc(clauses, func(c string) bool { return j.knows != "" && strings.Contains(c, j.knows) })
	if i < 0 {
		i = slices.IndexFunc(clauses, func(c string) bool { return !strings.HasPrefix(strings.TrimPrefix(c, "only "), "if ") })
	}
	if i < 0 {
		j.t.Fatalf("the hint names no command that applies: %s", hint)
	}
	found := quotedCommand.FindStringSubmatch(clauses[i])
	if found[1] != "" {
		m = j.machines[found[1]]
	}
	return m, found[2]
}

var serviceStep = regexp.MustCompile(`(start|stop|restart) the service stellar`)

// withSystemctl turns the steps that a hint gives in words or for OpenRC into the commands that journey.types knows.
// It also drops the request for root privileges, which the test has.
func withSystemctl(hint string) string {
	hint = strings.NewReplacer("as root, ", "", "sudo ", "").Replace(hint)
	hint = serviceStep.ReplaceAllString(hint, "`systemctl $1 stellar`")
	return strings.NewReplacer("`, then `systemctl", " && systemctl", " stellar`, then `", " stellar && ", "rc-service stellar", "systemctl").Replace(hint)
}

func verbOf(line string) string { return strings.Join(strings.Fields(line + " - -")[:3], " ") }

// types runs a line of commands that && connects.
func (j *journey) types(m *node, line string) (out string, err error) {
	j.t.Helper()
	for command := range strings.SplitSeq(line, " && ") {
		words := strings.Fields(command)
		if words[0] == "systemctl" {
			j.t.Logf("%s$ %s", m.name, command)
			m.systemctl(words[1])
			continue
		}
		out, err = j.stellar(m, words[1:])
		j.t.Logf("%s$ %s\n%s", m.name, command, out)
		if bad := garbled.FindString(out); bad != "" {
			j.t.Errorf("the output has %q", bad)
		}
		if err != nil {
			return out, fmt.Errorf("%w: %s", err, out)
		}
	}
	return out, nil
}

// stellar adds what the test bed has in place of the default paths.
func (j *journey) stellar(m *node, args []string) (string, error) {
	j.t.Helper()
	for i, arg := range args {
		switch {
		case i > 0 && args[i-1] == "--token-file":
			args[i] = writeConfig(j.t, j.server.token())
		case placeholder.FindString(arg) != arg:
		case j.values[arg] == "":
			j.t.Fatalf("the owner does not know %s", arg)
		default:
			args[i] = j.values[arg]
		}
	}
	switch verbOf("stellar " + strings.Join(args, " ")) {
	case "stellar agent config":
		args = append(args, "--config", m.configFile())
	case "stellar raft recover", "stellar cluster restore", "stellar agent reset", "stellar web -":
		text, err := os.ReadFile(m.configFile())
		if err != nil {
			j.t.Fatal(err)
		}
		args = append(args, "--config", writeConfig(j.t, fmt.Sprintf("data-dir = %q\nrun-dir = %q\n%s", filepath.Join(m.dir, "data"), filepath.Join(m.dir, "run"), text)))
	}
	if !slices.Contains(args, "--yes") {
		args = append(args, "--yes")
	}
	cmd, start := m.host.Command(binary, args...)
	var out bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), raceOptions, m.addressEnv()), &out, &out
	err := start()
	if err == nil {
		err = cmd.Wait()
	}
	return out.String(), err
}

// systemctl stops, starts or restarts the agent.
func (m *node) systemctl(verb string) {
	m.t.Helper()
	if verb != "start" {
		if err := m.stopAgent(syscall.SIGTERM); err != nil {
			m.t.Fatal(err)
		}
	}
	if verb == "stop" {
		return
	}
	cfg, err := config.Load(config.Source{File: m.configFile()})
	if err != nil {
		m.t.Fatal(err)
	}
	if cfg.NodeName != "" { // the bed's flag stands for the host name
		m.name = cfg.NodeName
	}
	m.startAgent()
}

// reinstall gives a machine an empty disk and reboots it.
func (m *node) reinstall() {
	m.t.Helper()
	m.powerOff()
	m.powerOnEmpty()
}

// powerOnEmpty boots a machine that is off with an empty disk.
func (m *node) powerOnEmpty() {
	m.t.Helper()
	if err := m.removeData(); err != nil {
		m.t.Fatal(err)
	}
	m.containers = nil
	m.powerOn()
}

// works checks the end of a journey: the machines' new containers reach each other, and check finds nothing.
func (j *journey) works(machines ...*node) {
	j.t.Helper()
	var previous string
	for _, m := range machines {
		m.awaitReady()
		address := m.start("on-" + m.name).Address
		if previous != "" {
			m.awaitPacket("on-"+m.name, previous)
		}
		previous = address
	}
	if err := clean(machines[0].checkReport("-A")); err != nil {
		j.t.Error(err)
	}
}
