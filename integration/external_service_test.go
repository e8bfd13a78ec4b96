package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

// newDevice connects a machine without Stellar to the site, at the address number host.
func (s *lanSite) newDevice(host int) *testx.NetNS {
	t := s.internet.t
	t.Helper()
	device, port := testx.NewNetNS(t), s.internet.newPort()
	s.router.Run(t, "sh", "-ec", fmt.Sprintf("ip link add %[1]s type veth peer name eth0 netns %[2]s; ip link set %[1]s master %[3]s up", port, device.Name, s.bridge))
	device.Run(t, "sh", "-ec", fmt.Sprintf("ip address add %[1]s.%[2]d/24 dev eth0; ip link set eth0 up; ip route add default via %[1]s.1", s.prefix, host))
	return device
}

// addExternal adds an external service to the network default, and returns its lease.
func (n *node) addExternal(name, target, ports string) string {
	n.t.Helper()
	var added api.ExternalService
	out := n.cli("service", "add", name, target, "--network", "default", "--port", ports, "--yes", "-o", "json")
	if err := json.Unmarshal([]byte(out), &added); err != nil || !added.Address.IsValid() {
		n.t.Fatalf("service add: %v\n%s", err, out)
	}
	return added.Address.String()
}

// fault is what a diagnosis must report: a code, and a part of the message.
type fault struct{ code, text string }

func (f fault) is(code, message string) bool {
	return code == f.code && strings.Contains(message, f.text)
}

// tracesTo waits until a trace has the fault as its only cause, and returns the fix.
func (n *node) tracesTo(want fault, args ...string) (fix string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("trace %v finds %v", args, want), func() error {
		got, err := n.trace(args...)
		if c := got.Cause; c == nil || !want.is(c.Code, c.Message) || len(got.Further) > 0 {
			return errors.Join(err, errors.New(got.String()))
		}
		n.t.Logf("trace %v: %s\n  fix: %s", args, got.Cause.Message, got.Cause.Mend)
		fix = got.Cause.Mend
		return nil
	})
	return fix
}

// tracesToTarget waits until a trace passes, and has followed an external service to its target.
func (n *node) tracesToTarget(args ...string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("trace %v passes", args), func() error {
		got, err := n.trace(args...)
		if text := got.String(); err != nil || strings.Contains(text, " WARN ") || !strings.Contains(text, " leads to ") {
			return errors.Join(err, errors.New(text))
		}
		return nil
	})
}

// hintedCommands returns the commands of a fix, by the node on which they are to be typed.
func hintedCommands(fix string) map[string]string {
	commands := map[string]string{}
	pattern := regexp.MustCompile("^on node (\\S+): `?([^`]+)")
	for alternative := range strings.SplitSeq(fix, "; or ") {
		if m := pattern.FindStringSubmatch(alternative); m != nil {
			commands[m[1]] = m[2]
		}
	}
	return commands
}

// followHint types the stellar command that a fix gives for this node, and confirms its question.
func (n *node) followHint(fix string) {
	n.t.Helper()
	args, ok := strings.CutPrefix(hintedCommands(fix)[n.name], "stellar ")
	if !ok {
		n.t.Fatalf("the fix has no stellar command for node %s: %s", n.name, fix)
	}
	n.cli(append(strings.Fields(args), "--yes")...)
}
