package labels

import (
	"net/netip"
	"strings"
)

// setDNS parses the value of stellar.io/dns: true, false, or the addresses of resolvers.
func (w *Wish) setDNS(value string) *RejectError {
	w.OwnDNS, w.Resolvers = value == "false", nil
	if w.OwnDNS || value == "true" {
		return nil
	}
	for item := range strings.SplitSeq(value, ",") {
		a, ok := parseResolver(item)
		if !ok {
			return Reject("label", "%s=%q is not true, false or a list of name server addresses", DNS, Printable(value))
		}
		w.Resolvers = append(w.Resolvers, a)
	}
	return nil
}

func parseResolver(text string) (_ netip.Addr, ok bool) {
	a, err := netip.ParseAddr(strings.TrimSpace(text))
	return a.Unmap(), err == nil && a.Zone() == "" && !a.IsMulticast()
}
