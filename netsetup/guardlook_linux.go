package netsetup

import (
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/ipam"
)

// Guard is what the kernel lacks of the rules that keep containers from speaking for others, and networks apart. The
// zero Guard lacks nothing.
type Guard struct {
	// Missing are tables, chains and rules, as nft(8) names them. What is missing with
	// its table, or its chain, is not listed.
	Missing []string
	// Dropped are the endpoints that are up and for which the set has no element:
	// whatever they send is dropped. It is empty while the source filter is incomplete.
	Dropped []Endpoint
}

// Complete reports whether nothing is lacking.
func (g Guard) Complete() bool { return len(g.Missing)+len(g.Dropped) == 0 }

// Still is what g lacks and a later look lacks, too: an attach and a repair take
// their moment.
func (g Guard) Still(later Guard) Guard {
	g.Missing = slices.DeleteFunc(slices.Clone(g.Missing), func(s string) bool { return !slices.Contains(later.Missing, s) })
	g.Dropped = slices.DeleteFunc(slices.Clone(g.Dropped), func(e Endpoint) bool {
		return !slices.ContainsFunc(later.Dropped, func(l Endpoint) bool { return l.HostIndex == e.HostIndex && l.Addr == e.Addr })
	})
	return g
}

// LookGuard compares the tables of a namespace (-1: the calling thread's) with what
// belongs to the mode, without a Network, and changes nothing. The rules about the
// agents' ports, which the configuration names, are not compared.
func LookGuard(namespace int, mode ipam.Mode) (Guard, error) {
	endpoints, err := Look(namespace)
	if err != nil {
		return Guard{}, err
	}
	k := rules.New(namespace)
	defer k.Close()
	want := noderules.Expected{Routed: mode != ipam.ModeBridge, HasIPv6: exists(sysctlRoot + "ipv6")}
	for _, e := range endpoints {
		want.Isolated = want.Isolated || e.Apart
		want.BridgeInUse = want.BridgeInUse || e.Up && !e.Routed && !e.Apart
	}
	if want.HasIPv6 {
		if err := expectIPv6Tables(k, namespace); err != nil {
			return Guard{}, err
		}
	}
	found, err := noderules.Inspect(k, want)
	if err != nil {
		return Guard{}, err
	}
	out := Guard{Missing: partNames(found.Missing)}
	for _, e := range endpoints {
		admitted := found.Endpoints[e.HostIfname].Addr == e.Addr
		if e.Up && !admitted && found.SourceFilterIntact(e.Routed || want.Routed) {
			out.Dropped = append(out.Dropped, e)
		}
	}
	return out, nil
}

func partNames(parts []rules.Part) (names []string) {
	for _, p := range parts {
		names = append(names, p.String())
	}
	return names
}

// expectIPv6Tables gives a new keeper the prefix that the host is set up for. It writes nothing.
func expectIPv6Tables(k *rules.Keeper, namespace int) error {
	c, err := nlx.Dial(netns.NsHandle(namespace), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	prefix, err := recallPrefix(c)
	if err != nil {
		return err
	}
	return k.SetIPv6(prefix)
}
