package trace

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
)

// Place says where on this node the local end is. Its descriptors stay the caller's.
type Place struct {
	// NS is the container's namespace, which has passed the gate; -1: there is none, or
	// it cannot be entered.
	NS           int
	PID          int // of a process in it, 0: not known
	Ifname       string
	HostIfname   string
	MAC          string
	RemoteIfname string // host's end of the remote container on this node
	RemoteMAC    string
	// ArrivalMAC is where the other side sends to; "": not known.
	ArrivalMAC string
}

// space is a network namespace, as the kernel described it a moment ago, and a socket in
// it.
type space struct {
	host.Snapshot
	conn *nlx.Conn
}

// enter looks into the namespace ns; -1 is the process's own. The caller closes conn.
func enter(ns int, f *Facts) (space, error) {
	conn, err := nlx.Dial(netns.NsHandle(ns), unix.NETLINK_ROUTE)
	if err != nil {
		return space{}, err
	}
	s, err := host.ReadFamily(conn, f.family())
	if err != nil {
		conn.Close()
	}
	return space{s, conn}, err
}

func (f *Facts) family() int {
	if f.IPv6 {
		return unix.AF_INET6
	}
	return unix.AF_INET
}

// collector fills in Facts.
type collector struct {
	space
	f *Facts
	p Place
}

// Collect asks the kernel of this node for everything about the way between f.Local
// and f.Remote; the caller has filled in what stands before f.Guest. Side makes the
// answer from it. It runs in the host's namespace, and enters the container's by
// p.NS.
func Collect(ctx context.Context, f *Facts, p Place) error {
	here, err := enter(-1, f)
	if err != nil {
		return err
	}
	defer here.conn.Close()
	k := &collector{space: here, f: f, p: p}
	f.Host.MAC, f.Host.RemoteMAC = p.MAC, p.RemoteMAC
	f.Host.Forwarding, f.Host.RPFilter = map[string]string{}, map[string]int{}
	f.Host.Groups = map[string]uint32{}
	for _, l := range k.Links {
		f.Host.Groups[l.Name] = l.Group
		if l.Group != linkGroup && len(l.HardwareAddr) == 6 {
			f.Host.MACs = append(f.Host.MACs, l.HardwareAddr.String())
		}
	}
	if l, ok := k.DefaultLink(); ok {
		f.Host.DefaultLink = l.Name
	}
	if err := k.ports(); err != nil {
		return err
	}
	if err := k.routes(); err != nil {
		return err
	}
	if err := k.wire(ctx); err != nil {
		return err
	}
	k.sysctls()
	f.Host.Filters = filters(ctx, -1, f.IPv6)
	f.Host.Xfrm = xfrmPolicies(ctx)
	f.Host.TC = trafficControl(ctx, -1, f.IPv6)
	if p.NS >= 0 {
		if f.Guest, err = k.guest(ctx); err != nil {
			f.Guest, f.GuestErr = nil, err.Error()
		}
	}
	return nil
}

// linkGroup marks our own links.
const linkGroup = 147

// link reads an interface as it is now; "" is none.
func (s space) link(name string) (Link, error) {
	if name == "" {
		return Link{}, nil
	}
	l, err := s.conn.LinkByName(name)
	if errors.Is(err, unix.ENODEV) {
		return Link{Name: name}, nil
	}
	if err != nil {
		return Link{}, fmt.Errorf("interface %s: %w", name, err)
	}
	out := Link{
		Name: name, Exists: true, Up: l.Up(), Carrier: l.Running(), MTU: l.MTU, MAC: l.HardwareAddr.String(), Master: s.LinkName(l.MasterIndex),
		Forwards: l.Forwarding, Isolated: l.Isolated,
	}
	for _, a := range s.Addrs {
		if a.Index == l.Index {
			out.Addrs = append(out.Addrs, a.Prefix)
		}
	}
	return out, nil
}

// ports looks at the bridge and what hangs on it, or at the host ends alone.
func (k *collector) ports() (err error) {
	h := &k.f.Host
	if h.HostEnd, err = k.link(k.p.HostIfname); err != nil {
		return err
	}
	if h.RemoteEnd, err = k.link(k.p.RemoteIfname); err != nil {
		return err
	}
	if !k.f.Routed {
		if h.Bridge, err = k.link(k.f.BridgeName); err != nil || !h.Bridge.Exists {
			return err
		}
		bridge, _ := k.Link(k.f.BridgeName)
		for _, e := range k.Entries {
			switch mac := e.HardwareAddr.String(); {
			case e.MasterIndex != bridge.Index:
			case mac == k.p.MAC:
				h.LocalPort = k.LinkName(e.LinkIndex)
			case mac == k.p.RemoteMAC:
				h.RemotePort = k.LinkName(e.LinkIndex)
			}
		}
	}
	if k.f.Local.Kind == api.TraceContainer {
		h.Resident = k.neigh(k.f.door(), k.f.Local.Address)
	}
	return nil
}

// neigh is the neighbour entry of an address on an interface.
func (s space) neigh(ifname string, a netip.Addr) Neigh {
	l, _ := s.Link(ifname)
	for _, n := range s.Neighbours {
		if n.LinkIndex != l.Index || nlx.IP(n.IP) != a {
			continue
		}
		out := Neigh{Exists: true, State: stateName(n.State)}
		out.Failed = n.State&(unix.NUD_FAILED|unix.NUD_INCOMPLETE) != 0
		out.Permanent = n.State&(unix.NUD_PERMANENT|unix.NUD_NOARP) != 0
		if len(n.HardwareAddr) == 6 && !out.Failed {
			out.MAC = n.HardwareAddr.String()
		}
		return out
	}
	return Neigh{}
}

func stateName(s int) string {
	for _, n := range []struct {
		bit  int
		name string
	}{
		{unix.NUD_PERMANENT, "permanent"}, {unix.NUD_NOARP, "noarp"}, {unix.NUD_REACHABLE, "reachable"}, {unix.NUD_PROBE, "probe"},
		{unix.NUD_DELAY, "delay"}, {unix.NUD_STALE, "stale"}, {unix.NUD_FAILED, "failed"}, {unix.NUD_INCOMPLETE, "incomplete"},
	} {
		if s&n.bit != 0 {
			return n.name
		}
	}
	return "none"
}

// lookup asks the kernel for the way of a packet.
func (s space) lookup(q nlx.Query) (Route, error) {
	a, err := s.conn.LookupRoute(q)
	if err != nil {
		return Route{}, err
	}
	return s.routeOf(a), nil
}

func (s space) routeOf(a nlx.Lookup) Route {
	if a.Err != nil {
		return Route{Err: a.Err.Error(), Invalid: errors.Is(a.Err, unix.EINVAL) || errors.Is(a.Err, unix.EXDEV)}
	}
	return Route{
		Dst: a.Dst, Via: a.Via, Routed: a.Routed, Dev: s.LinkName(a.Index), Type: a.Type, Table: a.Table,
		Ours: a.Protocol == ourProto,
	}
}

// routes asks for the ways there and back, as the host and as a packet that comes in.
func (k *collector) routes() (err error) {
	f, h := k.f, &k.f.Host
	door, _ := k.Link(f.door())
	ask := func(out *Route, q nlx.Query) {
		if err == nil && q.Dst.IsValid() {
			*out, err = k.lookup(q)
		}
	}
	ask(&h.Plain, nlx.Query{Dst: f.Remote.Address})
	ask(&h.Back, nlx.Query{Dst: f.Local.Address})
	if f.Local.Kind == api.TraceContainer && door.Index != 0 {
		ask(&h.Out, nlx.Query{Dst: f.Remote.Address, Src: f.Local.Address, In: door.Index})
	}
	if err != nil {
		return err
	}
	if f.NextHop.IsValid() {
		hop, err := k.conn.LookupNextHop(f.NextHop)
		if err != nil {
			return err
		}
		h.ToNextHop = k.routeOf(hop)
	}
	h.Main = k.longest(f.Remote.Address)
	for _, r := range k.Rules {
		if r.Table != tableLocal && r.Table != tableMain && r.Table != tableDefault && r.Protocol != ourProto {
			h.Rules = append(h.Rules, Rule{r.Priority, r.Table})
		}
	}
	return nil
}

const tableDefault = 253

// longest is what the main table says of an address: the longest prefix, and of those
// the smallest metric.
func (s space) longest(a netip.Addr) Route {
	best, found := nlx.TableRoute{}, false
	for _, r := range s.Tables {
		if r.Table != tableMain || !r.Dst.Contains(a) {
			continue
		}
		if !found || r.Dst.Bits() > best.Dst.Bits() || r.Dst.Bits() == best.Dst.Bits() && r.Metric < best.Metric {
			best, found = r, true
		}
	}
	if !found {
		return Route{Err: "network is unreachable"}
	}
	return s.routeOf(nlx.Lookup{Route: best.Route, Table: tableMain})
}

// wire looks at the interfaces to the others and at the next hop.
func (k *collector) wire(ctx context.Context) error {
	f, h := k.f, &k.f.Host
	if f.SameNode {
		return nil
	}
	out := h.Plain
	if f.Local.Kind == api.TraceContainer && h.Out.Err == "" && h.Out.Type != 0 {
		out = h.Out
	}
	if err := k.uplinks(out); err != nil {
		return err
	}
	if out.bad() || out.Type == typeLocal || f.Tunnel.Device != "" {
		return nil
	}
	h.HopAddr = out.Via
	if !out.Routed {
		h.HopAddr = f.Remote.Address
	}
	if !h.HopAddr.IsValid() {
		return nil
	}
	uplink, _ := k.Link(h.Uplink.Name)
	if !f.IPv6 && h.Uplink.Up && h.Uplink.Carrier && h.Uplink.MAC != "" {
		h.Answers, h.Asked = whoHas(ctx, uplink, h.HopAddr, f.HostIP)
	}
	if len(h.Answers) > 1 && h.HopAddr == f.NextHop && f.PeerSubnet.IsValid() { // its gateway, if it has a bridge
		own, _ := whoHas(ctx, uplink, f.PeerSubnet.Addr().Next(), f.HostIP)
		h.Answers = ofOneMachine(h.Answers, own)
	}
	var err error
	if k.Neighbours, err = k.conn.Neighbours(f.family()); err != nil { // which the answers may have changed
		return err
	}
	h.Hop = k.neigh(uplink.Name, h.HopAddr)
	return nil
}

// uplinks finds the interface that packets leave by, as out says, the one that they
// come in by, and the one with this node's address.
func (k *collector) uplinks(out Route) (err error) {
	f, h := k.f, &k.f.Host
	own := ""
	for _, a := range k.Addrs {
		if a.Prefix.Addr() == f.HostIP {
			own = k.LinkName(a.Index)
		}
	}
	uplink, arrival := own, own
	if !out.bad() && (out.Dev != f.door() || f.Client != nil) {
		uplink = out.Dev
	}
	if f.Remote.Kind == api.TraceOutside {
		arrival = uplink
	}
	for _, l := range k.Links {
		if k.p.ArrivalMAC != "" && l.HardwareAddr.String() == k.p.ArrivalMAC && l.Group != linkGroup && l.MasterIndex == 0 {
			arrival = l.Name
		}
	}
	if f.Tunnel.Device != "" {
		arrival = f.Tunnel.Device
	}
	for _, l := range []struct {
		name string
		to   *Link
		in   *Route // of a packet that comes by it
	}{{uplink, &h.Uplink, nil}, {arrival, &h.Arrival, &h.In}, {own, &h.Own, &h.InOwn}} {
		if *l.to, err = k.link(l.name); err != nil {
			return err
		}
		if l.name == "" || l.in == nil {
			continue
		}
		in, _ := k.Link(l.name)
		if *l.in, err = k.lookup(nlx.Query{Dst: f.Local.Address, Src: f.Remote.Address, In: in.Index}); err != nil {
			return err
		}
	}
	return nil
}
