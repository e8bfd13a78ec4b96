package resolvconf

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Resolver says who answers the names of a network's containers, and which domains they
// search. Without servers their files are left alone.
type Resolver func(network string) (servers []netip.Addr, search []string)

// maxSearch is how many characters of domains every libc reads: musl takes 255.
const maxSearch = 255

// head begins each resolv.conf of ours.
const head = "# Made by Stellar. With the label stellar.io/dns=false the container keeps its own file.\n"

const defaultNdots = "ndots:1"

func isNdots(option string) bool { return strings.HasPrefix(option, "ndots:") }

// conf returns a resolv.conf. It omits a domain or an option that is a duplicate or not one word.
func conf(servers []netip.Addr, search, options []string) []byte {
	var b bytes.Buffer
	b.WriteString(head)
	for _, s := range servers {
		fmt.Fprintf(&b, "nameserver %s\n", s)
	}
	b.WriteString(searchLine(words(search), maxSearch))
	options = words(options)
	if !slices.ContainsFunc(options, isNdots) {
		options = append([]string{defaultNdots}, options...)
	}
	fmt.Fprintf(&b, "options %s\n", strings.Join(options, " "))
	return b.Bytes()
}

// searchLine returns the line for the first domains that fit into limit characters, or "".
func searchLine(domains []string, limit int) string {
	line := ""
	for _, domain := range domains {
		if len(line)+1+len(domain) > limit {
			break
		}
		line += " " + domain
	}
	if line == "" {
		return ""
	}
	return "search" + line + "\n"
}

// words returns the distinct items of list that are one word of a configuration file.
func words(list []string) (out []string) {
	for _, s := range list {
		if isWord(s) && !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

func isWord(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r == '#' || r == ';' })
}

// mark ends our line of a hosts file.
const mark = "# stellar"

// localhost is what every hosts file has.
const localhost = `127.0.0.1 localhost
::1 localhost ip6-localhost ip6-loopback
`

// nerdctl keeps localhost, --add-host and the peers of a container between these lines.
const clientBegin, clientEnd = "# <nerdctl>", "# </nerdctl>"

// hosts returns the hosts file old with our line for the container in place of an earlier one,
// and without nerdctl's section: a copy of its peers would go stale, and would hide the replicas
// on other nodes. It is idempotent.
func hosts(old []byte, c Container) []byte {
	if len(c.Names) == 0 || !c.Addr.IsValid() {
		return old
	}
	var b bytes.Buffer
	var local, clients bool
	has := map[HostEntry]bool{}
	for line := range strings.Lines(string(old)) {
		line = strings.TrimSuffix(line, "\n")
		if line == clientBegin || line == clientEnd {
			clients = line == clientBegin
			continue
		}
		text, comment, _ := strings.Cut(line, "#")
		f := strings.Fields(text)
		isLocal := len(f) > 1 && slices.Contains(f[1:], "localhost")
		if "#"+comment == mark || clients && !(isLocal && (f[0] == "127.0.0.1" || f[0] == "::1")) {
			continue
		}
		if len(f) == 2 {
			addr, _ := netip.ParseAddr(f[0])
			has[HostEntry{addr, f[1]}] = true
		}
		local = local || isLocal
		b.WriteString(line + "\n")
	}
	if !local {
		b.WriteString(localhost)
	}
	for _, e := range c.ExtraHosts {
		if !has[e] && isWord(e.Name) {
			fmt.Fprintf(&b, "%s %s\n", e.Addr, e.Name)
		}
	}
	fmt.Fprintf(&b, "%s %s %s\n", c.Addr, strings.Join(c.Names, " "), mark)
	return b.Bytes()
}

// withoutOwnLine returns a hosts file whose line for the container is reduced to the mark.
func withoutOwnLine(old []byte) (out []byte) {
	for line := range bytes.Lines(old) {
		if bytes.HasSuffix(line, []byte(mark+"\n")) {
			line = []byte(mark + "\n")
		}
		out = append(out, line...)
	}
	return out
}
