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
	return chans.Await(ctx, func() (Resolvers, error) {
		r, err := openRoot(pid)
		defer r.close()
		if err != nil {
			return Resolvers{}, err
		}
		f, err := r.find("etc/" + resolvConfName)
		defer f.close()
		if err != nil {
			return Resolvers{}, err
		}
		return parseResolvers(f.text)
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
