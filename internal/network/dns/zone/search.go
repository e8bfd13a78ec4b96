package zone

import (
	"net/netip"
	"strings"

	"stellar.io/stellar/ipam"
)

// TrimSearch removes the first matching Stellar search domain of the client from the end of full. It also returns the
// client's search domains outside the cluster. ok is false if no Stellar search domain matches.
func (z *Zone) TrimSearch(full string, client netip.Addr) (short string, outside []string, ok bool) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	v := z.viewOf(client)
	if len(v.networks) == 0 {
		v.networks = []string{ipam.DefaultNetwork}
	}
	for _, domain := range Search(v.networks[0]) {
		if short, ok = strings.CutSuffix(full, "."+domain+"."); ok {
			return short, v.host.Search, true
		}
	}
	return "", nil, false
}

// inNextDomain reports whether full ends in the client's first search domain and would resolve with the second search
// domain instead. Examples are a lookup of db.prod, and a lookup of a container in the client's second network. The
// caller has locked z.
func (z *Zone) inNextDomain(full string, v view) bool {
	if len(v.networks) == 0 {
		return false
	}
	short, ok := strings.CutSuffix(full, "."+v.networks[0]+"."+Domain)
	if !ok {
		return false
	}
	typed := short + "." + Domain
	next := z.expand(typed, v)
	isQualified := next != typed || strings.Contains(short, ".")
	return isQualified && z.exists(next) && !z.hidden(next, v.source)
}
