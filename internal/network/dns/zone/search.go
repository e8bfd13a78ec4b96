package zone

import (
	"net/netip"
	"strings"

	"stellar.io/stellar/ipam"
)

// TrimSearch strips from a queried name the Stellar search domain that the client's resolver has appended. It tries the
// client's Stellar search domains in order, and ok is false if none matches. The second result lists the client's other
// search domains, which do not belong to Stellar.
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

// inNextDomain reports whether the client's resolver will find a name with its next search domain. The resolver first
// appends NETWORK.stellar.internal, and then stellar.internal. The parameter full must end in the first of these
// domains. For example, db.prod resolves with the second domain, and so does a container in the client's second
// network. The caller has locked z.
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
