package firewall

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// These firewall managers regenerate their chains when they start. A lasting fix must therefore use the manager's own
// commands.
const (
	firewalld = "firewalld"
	ufw       = "ufw"
)

// manager returns the firewall manager that owns the chain, or "" if none is recognized.
func (r Ruleset) manager(c *Chain) string {
	hasUFWChains := cmp.Or(r.chain(c, "ufw-user-input"), r.chain(c, "ufw6-user-input")) != nil
	switch {
	case c.Program == "nft" && c.Table == firewalld:
		return firewalld
	case hasUFWChains && (strings.HasPrefix(c.Name, "ufw") || c.Policy != ""):
		return ufw
	case c.Name == "DOCKER-USER" && len(c.Rules) > 0 && c.Rules[0].Text == "-j ufw-user-forward": // set up by ufw-docker
		return ufw
	case c.Program != "nft" && r.chain(c, "FORWARD_direct") != nil: // firewalld's iptables backend
		return firewalld
	}
	return ""
}

// open returns the ufw or firewalld command that adds the exceptions, or "" if there is none. It skips exceptions for
// established connections, which both managers already accept.
func open(manager string, h Hook, c *Chain, list []exception) string {
	unsupportedHook := h.Family != "ip" || h.Name != "input" && h.Name != "forward"
	if manager == "" || unsupportedHook {
		return ""
	}
	var commands []string
	for _, e := range list {
		if e.established {
			continue
		}
		sources := addresses(e.src)
		if len(sources) == 0 {
			sources = []string{""}
		}
		for _, src := range sources {
			command := e.ufw(h, c, src)
			if manager == firewalld {
				command = e.firewalld(h, c, src)
			}
			if !slices.Contains(commands, command) {
				commands = append(commands, command)
			}
		}
	}
	text := strings.Join(commands, " && ")
	switch {
	case text == "" || manager == ufw:
		return text
	case h.Name == "forward": // the first command fails if the policy exists
		text = "firewall-cmd --permanent --new-policy=stellar; " +
			"firewall-cmd --permanent --policy=stellar --add-ingress-zone=ANY && firewall-cmd --permanent --policy=stellar --add-egress-zone=ANY && " + text
	}
	return text + " && firewall-cmd --reload"
}

// ufw formats the exception as a ufw command. An empty src matches any source. c is the chain that drops the packet.
func (e exception) ufw(h Hook, c *Chain, src string) string {
	w := words{"ufw"}
	w.add(h.Name == "forward", "route")
	w.add(strings.Contains(c.Name, "-user-"), "prepend") // before the user's own deny rule
	w.add(true, "allow")
	w.add(e.in.name != "", "in on %s", e.in.pattern())
	w.add(e.out.name != "", "out on %s", e.out.pattern())
	dst := "any"
	if list := addresses(e.dst); len(list) > 0 {
		dst = list[0]
	}
	w.add(true, "from %s to %s", cmp.Or(src, "any"), dst)
	w.add(e.port != 0, "port %s proto %s", e.translatedPorts().format(":"), e.protocol)
	return w.String()
}

// firewalld formats the exception as a firewall-cmd command. An empty src matches any source. c is the chain that drops
// the packet. Interfaces are omitted, because rich rules cannot match them.
func (e exception) firewalld(h Hook, c *Chain, src string) string {
	w := words{"firewall-cmd --permanent"}
	w.add(h.Name == "forward", "--policy=stellar")
	zone, isZone := strings.CutPrefix(strings.TrimPrefix(c.Name, "filter_"), "IN_")
	zone, denied := strings.CutSuffix(zone, "_deny")
	w.add(isZone, "--zone=%s", zone)
	w.add(true, "--add-rich-rule='rule")
	w.add(denied, "priority=-1") // before the user's own rule
	w.add(!e.ipv6(), "family=ipv4")
	w.add(e.ipv6(), "family=ipv6")
	w.add(src != "", "source address=%s", src)
	w.add(len(e.dst) > 0, "destination address=%s", strings.Join(addresses(e.dst), ""))
	w.add(e.port != 0, "port port=%s protocol=%s", e.translatedPorts().format("-"), e.protocol)
	return append(w, "accept'").String()
}

// OpenPort returns instructions for opening a port on a remote host whose firewall is unknown. The argument from is the
// source address to allow, or a placeholder that the user fills in.
func OpenPort(from string, port uint16, protocol string) string {
	return fmt.Sprintf("with ufw: ufw allow from %[1]s to any port %[2]d proto %[3]s; with firewalld: firewall-cmd --permanent "+
		"--add-rich-rule='rule family=ipv4 source address=%[1]s port port=%[2]d protocol=%[3]s accept' && firewall-cmd --reload", from, port, protocol)
}
