package resolvconf

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Resolver returns the DNS servers and search domains for a network's containers. If it returns no servers, the
// containers' files are left unchanged.
type Resolver func(network string) (servers []netip.Addr, search []string)

// maxSearch is the longest search list, in characters, that every libc accepts. The limit comes from musl.
const maxSearch = 255

// head is the first line of every resolv.conf that Stellar writes.
const head = "# Made by Stellar. With the label stellar.io/dns=false the container keeps its own file.\n"

const defaultNdots = "ndots:1"

func isNdots(option string) bool { return strings.HasPrefix(option, "ndots:") }

// conf returns the text of a resolv.conf. It skips domains and options that are duplicates or are not a single word.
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

// searchLine returns a search line with as many domains as fit in limit characters, or "" if none fit.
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

// words returns list without duplicates, empty items, and items that contain whitespace or comment characters.
func words(list []string) (out []string) {
	for _, s := range list {
		if isWord(s) && !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

func isWord(s string) bool {
	endsWord := func(r rune) bool { return r <= ' ' || r == '#' || r == ';' }
	return s != "" && !strings.ContainsFunc(s, endsWord)
}

// mark is the comment at the end of the line that Stellar adds to a hosts file.
const mark = "# stellar"

// localhost holds the standard loopback entries of a hosts file.
const localhost = `127.0.0.1 localhost
::1 localhost ip6-localhost ip6-loopback
`

// clientBegin and clientEnd delimit the block that nerdctl writes to a container's /etc/hosts. The block has entries
// for localhost and for other containers, and any entries added with --add-host.
const clientBegin, clientEnd = "# <nerdctl>", "# </nerdctl>"

// hosts returns the hosts file with Stellar's line for the container added or replaced. It removes nerdctl's list of
// peers, which would go stale and would hide the replicas on other nodes. It is idempotent.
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
		isLoopbackEntry := isLocal && (f[0] == "127.0.0.1" || f[0] == "::1")
		if "#"+comment == mark || clients && !isLoopbackEntry {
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

// withoutOwnLine removes the container's address and names from Stellar's line in a hosts file, and keeps only the
// marker comment.
func withoutOwnLine(old []byte) (out []byte) {
	for line := range bytes.Lines(old) {
		if bytes.HasSuffix(line, []byte(mark+"\n")) {
			line = []byte(mark + "\n")
		}
		out = append(out, line...)
	}
	return out
}
