package httpd

import (
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// Host is what a request calls the server: an address, or else a name in lower case.
// Both are empty without a Host header, which no browser leaves out.
//
// A browser sends there the name of the page that asks. The name of a foreign site can
// be made to lead to this machine (DNS rebinding), so a server that answers only to
// addresses and to its own names says nothing to such a page.
func Host(r *http.Request) (name string, addr netip.Addr) {
	name, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		name = r.Host // without a port: 80
	}
	if addr, err = netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return "", addr
	}
	return strings.TrimSuffix(strings.ToLower(name), "."), netip.Addr{}
}
