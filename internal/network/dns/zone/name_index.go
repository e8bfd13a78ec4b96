package zone

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"strings"
)

// name is all that one name stands for. It exists, too, while there is one below it.
type name struct {
	hosts    []netip.Addr // called so, sorted
	ready    []netip.Addr // of the service of that name, sorted
	machines []netip.Addr
	below    int // names directly or further below
}

func (n name) hasAddrs() bool { return len(n.hosts)+len(n.ready)+len(n.machines) > 0 }

// nameIndex holds the full names below Domain. Its keys lack that suffix.
type nameIndex struct {
	// single has the names that stand for one host and nothing else, as most do. To save memory it
	// has only the hash of a key, and hosts has the text. Where two hashes collide, one name is in other.
	single map[uint32]nameRef
	other  map[string]*name
	seed   maphash.Seed
	hosts  hostTable // has a host for as long as a name stands for it
}

func newNameIndex(hosts hostTable) nameIndex {
	return nameIndex{single: map[uint32]nameRef{}, other: map[string]*name{}, seed: maphash.MakeSeed(), hosts: hosts}
}

// nameRef is one of packedHost.names.
type nameRef struct {
	host  [4]byte
	index uint16
}

func (x nameIndex) hash(key string) uint32 { return uint32(maphash.String(x.seed, key)) }

// matches reports whether key is that name in its host's network.
func (x nameIndex) matches(ref nameRef, key string) bool {
	p := x.hosts[ref.host]
	rest, ok := strings.CutPrefix(key, p.names[ref.index])
	return ok && strings.HasPrefix(rest, ".") && rest[1:] == p.group.Value().network
}

// find returns a name's value in other, or its host in single.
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

// get returns what a name stands for, the zero name if it does not exist.
func (x nameIndex) get(full string) name {
	switch n, host, single := x.find(full); {
	case single:
		return name{hosts: []netip.Addr{netip.AddrFrom4(host)}}
	case n != nil:
		return *n
	}
	return name{}
}

// set replaces what a name stands for. An empty one deletes it.
func (x nameIndex) set(full string, n name) {
	key, ok := strings.CutSuffix(full, "."+Domain)
	if !ok {
		return
	}
	if _, _, single := x.find(full); single {
		delete(x.single, x.hash(key))
	}
	onlyHosts := len(n.ready)+len(n.machines) == 0 && n.below == 0
	switch {
	case onlyHosts && len(n.hosts) == 0, onlyHosts && len(n.hosts) == 1 && x.addSingle(key, n.hosts[0].As4()):
		delete(x.other, key)
	case x.other[key] != nil:
		*x.other[key] = n
	default:
		x.other[strings.Clone(key)] = new(n)
	}
}

// addSingle reports whether single has taken a name of a host.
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

// sorted returns all names in full.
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
