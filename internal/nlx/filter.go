package nlx

import (
	"encoding/binary"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// FilterAddClassicBPF adds a tc filter whose classic BPF program returns the action. The
// library's BpfFilter takes only eBPF, which needs more privileges and kernel options. An
// existing filter with that handle and priority is unix.EEXIST.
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
