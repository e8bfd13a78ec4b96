package nlx

import (
	"encoding/binary"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// FilterAddClassicBPF adds a direct-action tc filter with a classic BPF program. The netlink library supports only
// eBPF, which needs more privileges and kernel options. The error is unix.EEXIST if a filter with the same handle and
// priority exists.
func (c *Conn) FilterAddClassicBPF(f netlink.FilterAttrs, program []unix.SockFilter) error {
	ops, err := binary.Append(nil, binary.NativeEndian, program)
	if err != nil {
		return err
	}
	msg := &nl.TcMsg{Ifindex: int32(f.LinkIndex), Handle: f.Handle, Parent: f.Parent, Info: netlink.MakeHandle(f.Priority, nl.Swap16(f.Protocol))}
	return c.change(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE|unix.NLM_F_EXCL, msg,
		nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated("bpf")),
		nested(unix.NLA_F_NESTED|nl.TCA_OPTIONS,
			nl.NewRtAttr(nl.TCA_BPF_OPS_LEN, nl.Uint16Attr(uint16(len(program)))),
			nl.NewRtAttr(nl.TCA_BPF_OPS, ops),
			nl.NewRtAttr(nl.TCA_BPF_FLAGS, nl.Uint32Attr(nl.TCA_BPF_FLAG_ACT_DIRECT))))
}

// Filter is a tc filter.
type Filter struct {
	Kind     string // bpf, u32, flower, …
	Priority uint16
	Handle   uint32
	// Program holds the instructions of a direct-action classic BPF filter. It is nil for other filters.
	Program []unix.SockFilter
	// Name and ProgramID are set only for eBPF filters.
	Name      string
	ProgramID uint32
}

// Filters lists the tc filters under a parent of a link. The library's FilterList omits classic
// BPF programs, and filters of kinds that it does not know.
func (c *Conn) Filters(index int, parent uint32) ([]Filter, error) {
	return dump(c, func(b []byte) (Filter, bool) {
		msg := nl.DeserializeTcMsg(b)
		priority, _ := netlink.MajorMinor(msg.Info)
		f := Filter{Kind: unix.ByteSliceToString(attr(b, msg.Len(), nl.TCA_KIND)), Priority: priority, Handle: msg.Handle}
		if f.Kind == "bpf" && number(attr(b, msg.Len(), nl.TCA_OPTIONS, nl.TCA_BPF_FLAGS))&nl.TCA_BPF_FLAG_ACT_DIRECT != 0 {
			f.Name, f.ProgramID = unix.ByteSliceToString(attr(b, msg.Len(), nl.TCA_OPTIONS, nl.TCA_BPF_NAME)), uint32(number(attr(b, msg.Len(), nl.TCA_OPTIONS, nl.TCA_BPF_ID)))
			if ops := attr(b, msg.Len(), nl.TCA_OPTIONS, nl.TCA_BPF_OPS); ops != nil {
				f.Program = make([]unix.SockFilter, len(ops)/unix.SizeofSockFilter)
				_, _ = binary.Decode(ops, binary.NativeEndian, f.Program) // the size fits
			}
		}
		return f, msg.Handle != 0 // An entry without a handle is only the header for a priority.
	}, unix.RTM_GETTFILTER, &nl.TcMsg{Ifindex: int32(index), Parent: parent})
}

// AddClsact returns a request that adds a clsact qdisc to a link. The request does nothing if the link already has a
// clsact or ingress qdisc.
func (c *Conn) AddClsact(index int) Request {
	return Request{Op: "add clsact qdisc", Ignore: unix.EEXIST, Send: func() error {
		return c.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}})
	}}
}

// Qdisc is a queueing discipline of a link.
type Qdisc struct {
	Index int
	Kind  string
	// Handle is 0 for the kernel's default qdiscs. Parent is netlink.HANDLE_CLSACT for clsact and ingress qdiscs.
	Handle, Parent uint32
}

// Qdiscs lists the qdiscs of all links. The library's QdiscList fails for the options of some kinds.
func (c *Conn) Qdiscs() ([]Qdisc, error) {
	return dump(c, func(b []byte) (Qdisc, bool) {
		msg := nl.DeserializeTcMsg(b)
		return Qdisc{Index: int(msg.Ifindex), Kind: unix.ByteSliceToString(attr(b, msg.Len(), nl.TCA_KIND)), Handle: msg.Handle, Parent: msg.Parent}, true
	}, unix.RTM_GETQDISC, &nl.TcMsg{})
}

// IngressLinks lists the links that have a clsact or an ingress qdisc.
func (c *Conn) IngressLinks() (links []int, err error) {
	all, err := c.Qdiscs()
	for _, q := range all {
		if q.Parent == netlink.HANDLE_CLSACT {
			links = append(links, q.Index)
		}
	}
	return links, err
}
