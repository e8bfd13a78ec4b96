package resolvconf

import (
	"context"
	"net/netip"
	"strings"

	"stellar.io/stellar/internal/base/chans"
)

// Resolvers describes the name servers in a container's resolv.conf.
type Resolvers struct {
	Servers []netip.Addr
	// Upstreams lists the servers that Docker's embedded resolver queries from the container's network namespace.
	// UpstreamsKnown is false if the file lacks the comment in which Docker 26 and later name their servers.
	Upstreams      []netip.Addr
	UpstreamsKnown bool
}

// ResolversOf reads the resolv.conf of a container's process. It blocks until ctx ends at most.
func ResolversOf(ctx context.Context, pid int) (Resolvers, error) {
	text, err := readEtc(ctx, pid, resolvConfName)
	if err != nil {
		return Resolvers{}, err
	}
	return parseResolvers(text)
}

// readEtc returns a file in /etc of a container's process. A missing file is empty.
func readEtc(ctx context.Context, pid int, name string) ([]byte, error) {
	return chans.Await(ctx, func() ([]byte, error) {
		r, err := openRoot(pid)
		defer r.close()
		if err != nil {
			return nil, err
		}
		f, err := r.find("etc/" + name)
		defer f.close()
		return f.text, err
	})
}

// parseResolvers also reads a line such as "# ExtServers: [host(127.0.0.53) 192.0.2.53]". Docker queries a server of the
// first form from the host.
func parseResolvers(text []byte) (Resolvers, error) {
	settings, err := parse(text)
	_, rest, hasComment := strings.Cut(string(text), "\n# ExtServers: [")
	list, _, _ := strings.Cut(rest, "]")
	r := Resolvers{Servers: settings.Servers, UpstreamsKnown: hasComment}
	for word := range strings.FieldsSeq(list) {
		if addr, err := netip.ParseAddr(word); err == nil {
			r.Upstreams = append(r.Upstreams, addr)
		}
	}
	return r, err
}
