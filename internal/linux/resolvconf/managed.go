package resolvconf

import (
	"bytes"
	"math"
	"slices"
	"strings"
)

// managed holds the resolv.conf values that Stellar updates when the container's networks change. They are also
// recorded in a comment in the file, so that a later agent can distinguish them from the user's edits.
type managed struct{ server, domain string }

const managedPrefix = "# Stellar keeps these values current:"

func (c Container) managed() managed {
	if len(c.Servers) == 0 {
		return managed{}
	}
	return managed{c.Servers[0].String(), c.Domain}
}

func (m managed) comment() string {
	return strings.TrimSpace(managedPrefix+" "+m.server+" "+m.domain) + "\n"
}

// record returns the resolv.conf text with an added comment line that lists m's name server and search domain. The
// comment goes right after Stellar's header line.
func (m managed) record(text []byte) []byte {
	return bytes.Replace(text, []byte(head), []byte(head+m.comment()), 1)
}

// updateConf updates the managed name server and search domain in a resolv.conf that Stellar wrote. It does not restore
// a value that the user has removed. It is idempotent.
func (c Container) updateConf(text []byte) []byte {
	want := c.managed()
	lines := slices.Collect(strings.Lines(string(text)))
	at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, managedPrefix) })
	if at < 0 {
		if recorded := want.record(text); !bytes.Equal(recorded, text) {
			return c.updateConf(recorded)
		}
		return text
	}
	var was managed
	was.server, was.domain, _ = strings.Cut(strings.TrimSpace(lines[at][len(managedPrefix):]), " ")
	now := was
	if c.Fallback.IsValid() && want.domain == "" && was.domain != "" {
		c.preferBareNames(lines, was.domain)
		now.domain = ""
	}
	serverChanged := want.server != was.server && want.server != ""
	domainChanged := want.domain != was.domain && want.domain != ""
	for i, line := range lines {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "nameserver" && f[1] == was.server && serverChanged:
			lines[i], now.server = strings.Replace(line, was.server, want.server, 1), want.server
		case f[0] == "search" && slices.Contains(f[1:], was.domain) && domainChanged:
			lines[i], now.domain = c.replaceDomain(f[1:], was.domain), want.domain
		}
	}
	lines[at] = now.comment()
	return []byte(strings.Join(lines, ""))
}

// preferBareNames edits the lines of a resolv.conf so that a name such as "db" is first looked up without a search
// domain. It removes domain from the search list, and replaces the default ndots option with the one in c.Options.
//
// An existing file needs this edit when Docker's DNS server is added as c.Fallback, because Docker does not know
// Stellar's domain.
func (c Container) preferBareNames(lines []string, domain string) {
	ndots := slices.IndexFunc(c.Options, isNdots)
	for i, line := range lines {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "search" && slices.Contains(f[1:], domain):
			lines[i] = searchLine(slices.DeleteFunc(f[1:], func(d string) bool { return d == domain }), math.MaxInt)
		case f[0] == "options" && f[1] == defaultNdots && ndots >= 0:
			lines[i] = strings.Replace(line, defaultNdots, c.Options[ndots], 1)
		}
	}
}

// addFallback adds c.Fallback after the last name server of a resolv.conf, unless it is already listed.
func (c Container) addFallback(text []byte) []byte {
	if !c.Fallback.IsValid() {
		return text
	}
	lines, last := slices.Collect(strings.Lines(string(text))), -1
	for i, line := range lines {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "nameserver" {
			if f[1] == c.Fallback.String() {
				return text
			}
			last = i
		}
	}
	if last < 0 {
		return text // the user wants no name server
	}
	lines[last] = strings.TrimSuffix(lines[last], "\n") + "\nnameserver " + c.Fallback.String() + "\n"
	return []byte(strings.Join(lines, ""))
}

// replaceDomain returns the search line for domains, after replacing the first occurrence of old with c.Domain.
func (c Container) replaceDomain(domains []string, old string) string {
	limit := maxSearch
	if len(strings.Join(domains, " ")) >= maxSearch { // Only the user writes such a long line, so do not truncate it.
		limit = math.MaxInt
	}
	domains[slices.Index(domains, old)] = c.Domain
	if slices.Contains(slices.Concat(c.Search, c.HostSearch), old) && !slices.Contains(domains, old) {
		domains = append(domains, old) // The old domain is also configured explicitly, so keep it.
	}
	return searchLine(domains, limit)
}
