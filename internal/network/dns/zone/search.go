package zone

import (
	"net/netip"
	"strings"

	"stellar.io/stellar/ipam"
)

// TrimSearch removes the client's Stellar search domain from a queried name. For example, db.default.stellar.internal
// becomes db. The first matching domain is used, and ok is false if none matches. The second result lists the client's
// non-Stellar search domains.
func (z *Zone) TrimSearch(full string, client netip.Addr) (short string, outside []string, ok bool) {
	z.mu.RLock()
	defer z.mu.RUnlock()
	v := z.viewOf(client)
	if len(v.networks) == 0 {
		v.networks = []string{ipam.DefaultNetwork}
	}
	for _, domain := range Search(v.networks[0]) {
		short, ok = strings.CutSuffix(full, "."+domain+".")
		if ok {
			return short, v.host.Search, true
		}
	}
	return "", nil, false
}

// inNextDomain reports whether the client's next search domain would resolve the queried name. The caller has locked z.
//
// For example, a client in the default network looks up db.prod. Its first query is db.prod.default.stellar.internal,
// which fails. Its next query is db.prod.stellar.internal, which succeeds. Containers in the client's second network
// are found in the same way.
func (z *Zone) inNextDomain(full string, v view) bool {
	if len(v.networks) == 0 {
		return false
	}
	short, ok := strings.CutSuffix(full, "."+v.networks[0]+"."+Domain)
	if !ok {
		// The query does not use the client's first search domain.
		return false
	}
	typed := short + "." + Domain
	next := z.expand(typed, v)
	isQualified := next != typed || strings.Contains(short, ".")
	return isQualified && z.exists(next) && !z.hidden(next, v.source)
}
