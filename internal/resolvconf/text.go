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

// conf returns a resolv.conf.
func conf(servers []netip.Addr, search []string) []byte {
	var b bytes.Buffer
	b.WriteString(head)
	for _, s := range servers {
		fmt.Fprintf(&b, "nameserver %s\n", s)
	}
	line := ""
	for _, domain := range search {
		if len(line)+1+len(domain) > maxSearch {
			break
		}
		line += " " + domain
	}
	if line != "" {
		fmt.Fprintf(&b, "search%s\n", line)
	}
	b.WriteString("options ndots:1\n")
	return b.Bytes()
}

// mark ends our line of a hosts file.
const mark = "# stellar"

// localhost is what every hosts file has.
const localhost = `127.0.0.1 localhost
::1 localhost ip6-localhost ip6-loopback
`

// hosts returns the hosts file old with our line for the container in the place of an
// earlier one. Where old says the same already, it is returned as it is: nerdctl writes the
// names of its CNI networks, and keeps them current.
func hosts(old []byte, addr netip.Addr, names []string) []byte {
	if len(names) == 0 || !addr.IsValid() {
		return old
	}
	var b bytes.Buffer
	var local, there bool
	for line := range strings.Lines(string(old)) {
		text, comment, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "#")
		if "#"+comment == mark {
			continue
		}
		f := strings.Fields(text)
		if len(f) > 1 {
			local = local || slices.Contains(f[1:], "localhost")
			there = there || f[0] == addr.String() && !slices.ContainsFunc(names, func(n string) bool {
				return !strings.Contains(n, ".") && !slices.Contains(f[1:], n) // the full name is ours alone
			})
		}
		b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
	}
	if there {
		return old
	}
	if !local {
		b.WriteString(localhost)
	}
	fmt.Fprintf(&b, "%s %s %s\n", addr, strings.Join(names, " "), mark)
	return b.Bytes()
}
