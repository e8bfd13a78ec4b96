package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/network/dns/zone"
)

// serverProbeTimeouts holds the timeout of each probe attempt. The first is short, to recover quickly from a lost packet.
// The second is long enough for a busy machine.
var serverProbeTimeouts = [...]time.Duration{500 * time.Millisecond, 2 * time.Second}

// ProbeServer asks a server for the SOA record of the cluster's domain, by UDP and by TCP, from the
// network namespace of the calling thread. It returns the round-trip time by UDP.
func ProbeServer(ctx context.Context, server netip.Addr) (rtt time.Duration, err error) {
	if rtt, err = probeServerBy(ctx, "udp", server); err == nil {
		_, err = probeServerBy(ctx, "tcp", server)
	}
	return rtt, err
}

// ProbeRelay probes the address of Docker's embedded DNS server from the calling thread's network namespace. It succeeds
// only if Stellar's relay intercepts the queries.
func ProbeRelay(ctx context.Context) error {
	_, err := ProbeServer(ctx, dnsrelay.Resolver.Addr())
	return err
}

// publicProbeName is a public name that is reserved for examples (RFC 2606).
const publicProbeName = "example.net."

// ResolvesPublicNames asks a server for a public name by UDP, from the network namespace of the calling thread. A
// negative answer of a recursive server counts as success.
func ResolvesPublicNames(ctx context.Context, server netip.Addr) bool {
	for _, timeout := range serverProbeTimeouts {
		c := dns.Client{Timeout: timeout}
		reply, _, err := c.ExchangeContext(ctx, new(dns.Msg).SetQuestion(publicProbeName, dns.TypeA), netip.AddrPortFrom(server, 53).String())
		if err == nil {
			isAnswer := reply.Rcode == dns.RcodeSuccess || reply.Rcode == dns.RcodeNameError
			isFinal := isAnswer && reply.RecursionAvailable
			return len(reply.Answer) > 0 || isFinal
		}
	}
	return false
}

func probeServerBy(ctx context.Context, protocol string, server netip.Addr) (rtt time.Duration, err error) {
	for _, timeout := range serverProbeTimeouts {
		c := dns.Client{Net: protocol, Timeout: timeout}
		var reply *dns.Msg
		reply, rtt, err = c.ExchangeContext(ctx, new(dns.Msg).SetQuestion(zone.Domain, dns.TypeSOA), netip.AddrPortFrom(server, 53).String())
		if err == nil && reply.Rcode != dns.RcodeSuccess {
			return 0, fmt.Errorf("53/%s: the answer is %s", protocol, dns.RcodeToString[reply.Rcode])
		}
		if err == nil {
			return rtt, nil
		}
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return 0, fmt.Errorf("53/%s: no answer", protocol)
	}
	if e, ok := errors.AsType[*os.SyscallError](err); ok {
		err = e.Err
	}
	return 0, fmt.Errorf("53/%s: %w", protocol, err)
}

// Resolve asks for the IPv4 addresses of the first name that has any, as a stub resolver does, from the network namespace of
// the calling thread. It returns no address if no name has one, and an error if no server gives a valid reply for a name.
func Resolve(ctx context.Context, servers []netip.Addr, names []string) (addresses []netip.Addr, server netip.Addr, err error) {
	for _, name := range names {
		if addresses, server, err = resolveName(ctx, servers, name); err != nil || len(addresses) > 0 {
			break
		}
	}
	return addresses, server, err
}

// traceMark is the data of the EDNS option that ends each query of Resolve. Other servers ignore the option.
const traceMark = "stellar trace"

// TraceQuery returns a query for a name's IPv4 addresses, which IsTraceQuery recognizes.
func TraceQuery(name string) *dns.Msg {
	query := new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(dns.DefaultMsgSize, false)
	query.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_LOCAL{Code: dns.EDNS0LOCALSTART, Data: []byte(traceMark)}}
	return query
}

// IsTraceQuery reports whether `stellar trace` has sent a wire-format query, and not a program in the container.
func IsTraceQuery(raw []byte) bool { return bytes.HasSuffix(raw, []byte(traceMark)) }

func resolveName(ctx context.Context, servers []netip.Addr, name string) (addresses []netip.Addr, server netip.Addr, err error) {
	err = errors.New("resolv.conf names no server")
	for _, timeout := range serverProbeTimeouts {
		for _, server := range servers {
			var reply *dns.Msg
			if reply, _, err = (&dns.Client{Timeout: timeout}).ExchangeContext(ctx, TraceQuery(name), netip.AddrPortFrom(server, 53).String()); err != nil {
				continue
			}
			if reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
				err = fmt.Errorf("%s answers %s", server, dns.RcodeToString[reply.Rcode])
				continue
			}
			return addressesIn(reply), server, nil
		}
	}
	return nil, netip.Addr{}, err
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
