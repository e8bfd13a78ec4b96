package probe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/miekg/dns"
)

// dnsTimeouts holds the timeout of each attempt. The first is short, to recover quickly from a lost packet. The second
// is long enough for a busy machine.
var dnsTimeouts = [...]time.Duration{500 * time.Millisecond, 2 * time.Second}

// DNSServer asks a server for the SOA record of its own zone, by UDP and then by TCP. The result has the round-trip time
// by UDP.
type DNSServer struct {
	Server netip.Addr
	Zone   string
}

func (d DNSServer) send(ctx context.Context, _ netip.Addr) Result {
	query := new(dns.Msg).SetQuestion(d.Zone, dns.TypeSOA)
	var rtts []time.Duration
	for _, protocol := range []string{"udp", "tcp"} {
		reply, result := exchange(ctx, protocol, query, d.Server)
		if result.OK() && reply.Rcode != dns.RcodeSuccess {
			result = refusal(reply)
		}
		if !result.OK() {
			return Result{Outcome: result.Outcome, Err: fmt.Errorf("53/%s: %w", protocol, result.Err), Sent: 1}
		}
		rtts = append(rtts, result.RTTs...)
	}
	return Result{Outcome: Answered, Sent: 1, RTTs: rtts[:1]}
}

// DNSRecursion asks a server for a public name. A negative answer of a recursive server counts as Answered.
type DNSRecursion struct{ Server netip.Addr }

// publicName is reserved for examples (RFC 2606).
const publicName = "example.net."

func (d DNSRecursion) send(ctx context.Context, _ netip.Addr) Result {
	reply, result := exchange(ctx, "udp", new(dns.Msg).SetQuestion(publicName, dns.TypeA), d.Server)
	if result.OK() && len(reply.Answer) == 0 && !reply.RecursionAvailable {
		return Result{Outcome: Refused, Err: errors.New("the server offers no recursion")}
	}
	return result
}

// DNSLookup asks for the IPv4 addresses of the first name that has any, as a stub resolver does. It is also Answered if
// no name has an address.
type DNSLookup struct {
	Servers []netip.Addr
	Names   []string
}

// lookupMark is the data of the EDNS option that ends each query of DNSLookup. Other servers ignore the option.
const lookupMark = "stellar trace"

// IsLookup reports whether DNSLookup has sent a wire-format query.
func IsLookup(query []byte) bool { return bytes.HasSuffix(query, []byte(lookupMark)) }

func (d DNSLookup) send(ctx context.Context, _ netip.Addr) Result {
	result := Result{Outcome: Answered}
	for _, name := range d.Names {
		query := new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(dns.DefaultMsgSize, false)
		query.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_LOCAL{Code: dns.EDNS0LOCALSTART, Data: []byte(lookupMark)}}
		_, result = exchange(ctx, "udp", query, d.Servers...)
		if !result.OK() || len(result.Addresses) > 0 {
			break
		}
	}
	return result
}

// exchange sends a query to each server in turn, until one returns a positive or a negative answer. It repeats that once
// with a longer timeout. The reply is nil unless the result is Answered.
func exchange(ctx context.Context, protocol string, query *dns.Msg, servers ...netip.Addr) (*dns.Msg, Result) {
	result := Result{Outcome: NotSent, Err: errors.New("there is no server to ask")}
	for _, timeout := range dnsTimeouts {
		for _, server := range servers {
			client := dns.Client{Net: protocol, Timeout: timeout}
			reply, rtt, err := client.ExchangeContext(ctx, query, netip.AddrPortFrom(server, 53).String())
			switch {
			case err != nil:
				result = failure(err)
			case reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError:
				result = refusal(reply)
			default:
				rtts := []time.Duration{rtt}
				return reply, Result{Outcome: Answered, Sent: 1, RTTs: rtts, Addresses: addressesIn(reply), Server: server}
			}
		}
	}
	return nil, result
}

func refusal(reply *dns.Msg) Result {
	return Result{Outcome: Refused, Err: fmt.Errorf("the answer is %s", dns.RcodeToString[reply.Rcode])}
}

func addressesIn(reply *dns.Msg) (addresses []netip.Addr) {
	for _, record := range reply.Answer {
		if a, ok := record.(*dns.A); ok {
			if address, valid := netip.AddrFromSlice(a.A); valid {
				addresses = append(addresses, address.Unmap())
			}
		}
	}
	return addresses
}
