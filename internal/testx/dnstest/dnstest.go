// Package dnstest formats DNS answers for comparisons in tests.
//
// Only tests use the package. All code is in dnstest.go.
package dnstest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// Values returns the data of the records, sorted and joined by spaces.
func Values(rrs []dns.RR) string {
	var out []string
	for _, rr := range rrs {
		switch r := rr.(type) {
		case *dns.A:
			out = append(out, r.A.String())
		case *dns.AAAA:
			out = append(out, r.AAAA.String())
		case *dns.CNAME:
			out = append(out, r.Target)
		case *dns.PTR:
			out = append(out, r.Ptr)
		case *dns.SRV:
			out = append(out, fmt.Sprintf("%s:%d", r.Target, r.Port))
		default:
			out = append(out, dns.TypeToString[rr.Header().Rrtype])
		}
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}
