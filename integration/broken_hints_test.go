//go:build release

package integration

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/broken"
)

// TestHintsOfInitAndJoinLast closes the agent's port on both machines, and types the commands that `cluster init` and `cluster
// join` print. After a reboot, the port must be open for any address, and the bystanders as they were.
func TestHintsOfInitAndJoinLast(t *testing.T) {
	t.Parallel()
	for kind, closing := range map[string]string{
		"ufw":      "ufw allow 22; ufw --force enable",
		firewalld2: "true",
		"netfilter-persistent": "iptables -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT; iptables -A INPUT -p tcp --dport 22 -j ACCEPT; " +
			"iptables -A INPUT -i $UPLINK -j REJECT; iptables-save -t filter >$FILES/etc/iptables/rules.v4",
		"nftables": "nft 'table inet own { chain input { type filter hook input priority 0; policy drop; ct state established accept; iif lo accept; tcp dport 22 accept; }; }'",
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			b := emptyBrokenBed(t, testx.NewLAN(t, 2))
			b.addStranger(strangerIPv4, nil)
			for i := range 2 {
				n := b.add(newNode(t, b.lan, i, nodeOptions{}))
				b.listen(n.name, hostPorts...)
				b.installFirewalls(n, kind)
				b.mustRun(t, n.name, "FILES="+b.firewalls[n.name].path("")+"\n"+closing)
				n.startAgent()
			}
			server, joiner := b.nodes["a"], b.nodes["b"]
			b.mustRun(t, "a", "stellar cluster init 2>$ROOT/warnings")
			warnings, err := os.ReadFile(filepath.Join(server.root(), "warnings"))
			if err != nil {
				t.Fatal(err)
			}
			others := []bystanders{b.typeHint(t, "a", `; on node a: (.*)`, string(warnings))}
			token := server.token()
			_, refusal := joiner.tryJoin(server, token)
			if refusal == nil {
				t.Fatal("a machine with a closed port has joined")
			}
			others = append(others, b.typeHint(t, "b", `then join again: (.*)\)`, refusal.Error()))
			joiner.join(server, token)

			b.reboot(t)
			b.awaitOpen(t, "later", []broken.Probe{{From: stranger, To: "a", Port: nodeToNodePort}, {From: stranger, To: "b", Port: nodeToNodePort}})
			for _, o := range others {
				if len(o.open) != 1 || len(o.closed) != 2 {
					t.Errorf("before the fix, the firewall did not admit SSH alone: %+v", o)
				}
				b.awaitOpen(t, "later", o.open)
				b.awaitClosed(t, "later", o.closed)
			}
		})
	}
}

// typeHint types the command that a pattern captures in a command's output, and makes the edit of the caveat on the next line.
func (b *brokenBed) typeHint(t *testing.T, node, pattern, output string) bystanders {
	t.Helper()
	m := regexp.MustCompile(pattern + `\n  caveat: (?:.*to keep it, (.*); )?the rule admits every source`).FindStringSubmatch(output)
	if m == nil {
		t.Fatalf("no command with a caveat in:\n%s", output)
	}
	fix, isCommand := broken.ParseFix(m[1])
	if !isCommand {
		t.Fatalf("no command: %s", m[1])
	}
	fix.Node, fix.Keep = node, m[2]
	others := b.probeBystanders(broken.Setup{}, fix)
	b.apply(t, fix)
	return others
}
