package httpd

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
)

// OwnName answers requests that call this machine by an address or by a name that is
// its own: see Host. nodeNames returns the node's names, and domains the domains that may follow the host name.
func OwnName(nodeNames, domains func() []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _ := Host(r)
		isNode := slices.ContainsFunc(nodeNames(), func(own string) bool { return strings.EqualFold(name, own) })
		if name != "" && name != "localhost" && !isNode && !hasName(name, "/etc/hosts", domains) {
			http.Error(w, fmt.Sprintf("%.80q is not a known name of this machine\nuse its IP address or host name, or add the name to its /etc/hosts", name),
				http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// hasName reports whether name is the host's, by itself or in one of the
// domains, or is in the file of hosts, whatever its address: nobody else decides where
// that name leads.
func hasName(name, hosts string, domains func() []string) bool {
	host, _ := os.Hostname() // "": no name is this
	host = strings.ToLower(host)
	if name == host {
		return true
	}
	for fields := range fieldsOf(hosts) {
		if slices.ContainsFunc(fields[1:], func(f string) bool { return strings.EqualFold(f, name) }) {
			return true
		}
	}
	short, _, _ := strings.Cut(host, ".")
	domain, ok := strings.CutPrefix(name, short+".")
	return ok && short != "" &&
		slices.ContainsFunc(domains(), func(d string) bool { return strings.EqualFold(strings.TrimSuffix(d, "."), domain) })
}

// fieldsOf yields the words of each line, without comments. A file that cannot be read
// has none.
func fieldsOf(path string) func(yield func([]string) bool) {
	return func(yield func([]string) bool) {
		text, err := os.ReadFile(path)
		if err != nil {
			return
		}
		for line := range strings.Lines(string(text)) {
			line, _, _ = strings.Cut(line, "#")
			if fields := strings.Fields(line); len(fields) > 0 && !yield(fields) {
				return
			}
		}
	}
}
