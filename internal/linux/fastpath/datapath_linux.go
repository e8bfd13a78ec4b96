package fastpath

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Datapath holds the loaded BPF programs and their maps. It is not safe for concurrent use.
type Datapath struct {
	objects                   programObjects
	container, docker, uplink filter
	endpoints                 mirror[uint32, programEndpoint]
	dockerPorts               mirror[uint32, programDockerPort] // two entries per port: by Docker's address and by lease
	subnets                   mirror[programSubnetKey, programSubnet]
}

// Load loads the BPF programs. It reuses the maps of any filters that an earlier process left in c's namespace, and
// those filters keep working until they are replaced. The caller must close the Datapath.
func Load(c *nlx.Conn) (*Datapath, error) {
	spec, err := loadProgram()
	if err != nil {
		return nil, err
	}
	attached, err := Attached(c)
	if err != nil {
		return nil, err
	}
	adopted := adoptMaps(spec, attached)
	defer func() {
		for _, m := range adopted {
			_ = m.Close() // the programs have their own reference
		}
	}()
	d, options := &Datapath{}, &ebpf.CollectionOptions{MapReplacements: adopted}
	if err = spec.LoadAndAssign(&d.objects, options); errors.Is(err, unix.EPERM) && raiseMemlock() {
		err = spec.LoadAndAssign(&d.objects, options)
	}
	if err != nil {
		return nil, explainLoadError(err)
	}
	d.endpoints.kernel, d.dockerPorts.kernel, d.subnets.kernel = d.objects.Endpoints1, d.objects.DockerPorts1, d.objects.Subnets1
	err = errors.Join(d.container.init(d.objects.FromContainer), d.docker.init(d.objects.FromDocker), d.uplink.init(d.objects.FromUplink), d.Reread())
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// raiseMemlock removes RLIMIT_MEMLOCK, which limits BPF maps and programs on kernels before 5.11.
func raiseMemlock() bool {
	return unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}) == nil
}

// adoptMaps opens and returns each map of the attached programs that is compatible with spec.
func adoptMaps(spec *ebpf.CollectionSpec, attached map[int]ProgramID) map[string]*ebpf.Map {
	found, seen := map[string]*ebpf.Map{}, map[ProgramID]bool{}
	for _, id := range attached {
		if seen[id] {
			continue
		}
		seen[id] = true
		for _, m := range mapsOf(id) {
			info, err := m.Info()
			needed := err == nil && found[info.Name] == nil && spec.Maps[info.Name] != nil
			if needed && spec.Maps[info.Name].Compatible(m) == nil {
				found[info.Name] = m
			} else {
				_ = m.Close() // only releases the descriptor
			}
		}
	}
	return found
}

// mapsOf opens the maps of a program. It returns nil if the program no longer exists.
func mapsOf(id ProgramID) (maps []*ebpf.Map) {
	program, err := ebpf.NewProgramFromID(ebpf.ProgramID(id))
	if err != nil {
		return nil
	}
	defer func() { _ = program.Close() }() // only releases the descriptor
	info, err := program.Info()
	if err != nil {
		return nil
	}
	ids, _ := info.MapIDs()
	for _, id := range ids {
		if m, err := ebpf.NewMapFromID(id); err == nil {
			maps = append(maps, m)
		}
	}
	return maps
}

// Close releases the file descriptors. Attached programs keep working.
func (d *Datapath) Close() error { return d.objects.Close() }

// Reread reloads the cached map contents from the kernel, so that the next update repairs changes made by other
// programs.
func (d *Datapath) Reread() error {
	return errors.Join(d.endpoints.read(), d.dockerPorts.read(), d.subnets.read())
}

// PutEndpoint adds or replaces an endpoint. Call AttachEndpoint on its link first.
func (d *Datapath) PutEndpoint(e Endpoint) error { return d.endpoints.put(word(e.Addr), e.entry()) }

// DeleteEndpoint removes an endpoint. It returns nil if the endpoint does not exist.
func (d *Datapath) DeleteEndpoint(addr netip.Addr) error { return d.endpoints.delete(word(addr)) }

// SetEndpoints replaces all endpoints.
func (d *Datapath) SetEndpoints(all []Endpoint) error {
	want := make(map[uint32]programEndpoint, len(all))
	for _, e := range all {
		want[word(e.Addr)] = e.entry()
	}
	_, err := d.endpoints.replace(want)
	return err
}

// SetDockerPorts replaces all DockerPort entries in the BPF map. Call AttachDockerPort on each port's link first.
func (d *Datapath) SetDockerPorts(all []DockerPort) error {
	want := make(map[uint32]programDockerPort, 2*len(all))
	for _, p := range all {
		want[word(p.Addr)], want[word(p.Lease)] = p.entry(), p.entry()
	}
	_, err := d.dockerPorts.replace(want)
	return err
}

// HasEndpoint reports whether an address has an entry.
func (d *Datapath) HasEndpoint(a netip.Addr) bool {
	_, has := d.endpoints.entries[word(a)]
	return has
}

// SetSubnets replaces all subnets, and reports whether any subnet was removed. Call AttachUplink on their uplinks
// first.
func (d *Datapath) SetSubnets(all []Subnet) (removed bool, err error) {
	want := make(map[programSubnetKey]programSubnet, len(all))
	for _, s := range all {
		key, value := s.entry()
		want[key] = value
	}
	return d.subnets.replace(want)
}

// Subnets returns the present subnets, in any order.
func (d *Datapath) Subnets() (all []Subnet) {
	for key, s := range d.subnets.entries {
		all = append(all, Subnet{
			Prefix: netip.PrefixFrom(addrOf(key.Addr), int(key.Bits)), Via: addrOf(s.Via), Network: addrOf(s.Network), Index: int(s.Ifindex), MTU: int(s.Mtu),
		})
	}
	return all
}

// Connects reports whether the fast path carries traffic from a local endpoint to remote, which may be on this node or
// in another node's subnet.
func (d *Datapath) Connects(local, remote netip.Addr, ipv6 bool) bool {
	if port, ok := d.dockerPorts.entries[word(local)]; ok {
		return !ipv6 && d.connectsDockerPort(port, local, remote)
	}
	from, ok := d.endpoints.entries[word(local)]
	if to, isLocal := d.endpoints.entries[word(remote)]; !ok || isLocal {
		bothHaveIPv6 := from.Ipv6Prefix[0] != 0 && to.Ipv6Prefix[0] != 0
		sameNetwork := ok && from.Network == to.Network
		familySupported := !ipv6 || bothHaveIPv6
		return local != remote && sameNetwork && familySupported
	}
	return !ipv6 && d.inPlainSubnet(remote, from.Network)
}

// connectsDockerPort implements Connects for a container on a Docker bridge. Traffic within the bridge uses Docker's
// addresses, and traffic between nodes uses the leased address.
func (d *Datapath) connectsDockerPort(from programDockerPort, local, remote netip.Addr) bool {
	if to, isLocal := d.dockerPorts.entries[word(remote)]; isLocal {
		return to.Addr == word(remote) && to.Bridge == from.Bridge && to.Ifindex != from.Ifindex
	}
	return from.Lease == word(local) && d.inPlainSubnet(remote, from.Network)
}

// inPlainSubnet reports whether an address lies in a directly routed subnet of the given network.
func (d *Datapath) inPlainSubnet(a netip.Addr, network uint32) bool {
	for _, s := range d.Subnets() {
		if s.Prefix.Contains(a) {
			return word(s.Network) == network
		}
	}
	return false
}

// Stats describes the maps.
type Stats struct {
	Endpoints, Subnets int
	// Packets counts the packets forwarded since the maps were created. A packet with segmentation offload counts once.
	Packets uint64
}

// Stats returns the sizes of the maps and the packet count.
func (d *Datapath) Stats() (Stats, error) {
	s := Stats{Endpoints: len(d.endpoints.entries) + len(d.dockerPorts.entries)/2, Subnets: len(d.subnets.entries)}
	var perCPU []uint64
	if err := d.objects.Packets1.Lookup(uint32(0), &perCPU); err != nil {
		return s, fmt.Errorf("read the packet counter: %w", err)
	}
	for _, n := range perCPU {
		s.Packets += n
	}
	return s, nil
}
