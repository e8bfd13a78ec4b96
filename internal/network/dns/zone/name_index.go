package zone

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"strings"
)

// name holds the addresses to which a DNS name resolves. A name without addresses still exists if it has subdomains.
type name struct {
	hosts    []netip.Addr // the containers with this name, sorted
	ready    []netip.Addr // the replicas of the service with this name, sorted
	machines []netip.Addr
	below    int // the number of subdomains, at any depth
}

func (n name) hasAddrs() bool { return len(n.hosts)+len(n.ready)+len(n.machines) > 0 }

// nameIndex indexes all names under Domain. The keys omit the Domain suffix.
type nameIndex struct {
	// single stores the common case of a name that resolves to exactly one host. To save memory it is keyed by hash, and the
	// name's text is read from the host table. All remaining names, including hash collisions, are stored in the map "other".
	single map[uint32]nameRef
	other  map[string]*name
	seed   maphash.Seed
	hosts  hostTable // must contain every host that the index refers to
}

func newNameIndex(hosts hostTable) nameIndex {
	return nameIndex{single: map[uint32]nameRef{}, other: map[string]*name{}, seed: maphash.MakeSeed(), hosts: hosts}
}

// nameRef identifies a host's name by its index in packedHost.names.
type nameRef struct {
	host  [4]byte
	index uint16
}

func (x nameIndex) hash(key string) uint32 { return uint32(maphash.String(x.seed, key)) }

// matches reports whether key equals NAME.NETWORK for the name that ref identifies.
func (x nameIndex) matches(ref nameRef, key string) bool {
	p := x.hosts[ref.host]
	rest, ok := strings.CutPrefix(key, p.names[ref.index])
	return ok && strings.HasPrefix(rest, ".") && rest[1:] == p.group.Value().network
}

// find looks up a fully qualified name. If the name is stored in x.single, find returns the host's address and sets
// single to true. Otherwise it returns the name's entry n, which is nil if the name does not exist.
func (x nameIndex) find(full string) (n *name, host [4]byte, single bool) {
	key, ok := strings.CutSuffix(full, "."+Domain)
	if !ok {
		return nil, host, false
	}
	if ref, ok := x.single[x.hash(key)]; ok && x.matches(ref, key) {
		return nil, ref.host, true
	}
	return x.other[key], host, false
}

func (x nameIndex) has(full string) bool {
	n, _, single := x.find(full)
	return single || n != nil
}

func (x nameIndex) hasAddrs(full string) bool {
	n, _, single := x.find(full)
	return single || n != nil && n.hasAddrs()
}

// get returns the entry for a fully qualified name, or the zero value if the name does not exist.
func (x nameIndex) get(full string) name {
	switch n, host, single := x.find(full); {
	case single:
		return name{hosts: []netip.Addr{netip.AddrFrom4(host)}}
	case n != nil:
		return *n
	}
	return name{}
}

// appendHosts appends the address of each container with a fully qualified name.
func (x nameIndex) appendHosts(addrs []netip.Addr, full string) []netip.Addr {
	n, host, single := x.find(full)
	if single {
		return append(addrs, netip.AddrFrom4(host))
	}
	if n == nil {
		return addrs
	}
	addrs = append(addrs, n.ready...)
	for _, a := range n.hosts {
		if _, isListed := slices.BinarySearchFunc(n.ready, a, netip.Addr.Compare); !isListed {
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// set replaces the entry for a fully qualified name. An empty entry deletes the name.
func (x nameIndex) set(full string, n name) {
	key, ok := strings.CutSuffix(full, "."+Domain)
	if !ok {
		return
	}
	if _, _, single := x.find(full); single {
		delete(x.single, x.hash(key))
	}
	onlyHosts := len(n.ready)+len(n.machines) == 0 && n.below == 0
	isEmpty := onlyHosts && len(n.hosts) == 0
	isSingleHost := onlyHosts && len(n.hosts) == 1
	switch {
	case isEmpty, isSingleHost && x.addSingle(key, n.hosts[0].As4()):
		delete(x.other, key)
	case x.other[key] != nil:
		*x.other[key] = n
	default:
		x.other[strings.Clone(key)] = new(n)
	}
}

// addSingle tries to store a host's name in x.single, and reports whether it succeeded.
func (x nameIndex) addSingle(key string, host [4]byte) bool {
	if _, taken := x.single[x.hash(key)]; taken {
		return false
	}
	for i := range 1 + x.hosts[host].secondary {
		if ref := (nameRef{host, i}); x.matches(ref, key) {
			x.single[x.hash(key)] = ref
			return true
		}
	}
	return false
}

// sorted returns all fully qualified names in sorted order.
func (x nameIndex) sorted() []string {
	all := make([]string, 0, len(x.single)+len(x.other))
	for _, ref := range x.single {
		p := x.hosts[ref.host]
		all = append(all, HostName(p.names[ref.index], p.group.Value().network))
	}
	for key := range x.other {
		all = append(all, key+"."+Domain)
	}
	slices.Sort(all)
	return all
}
