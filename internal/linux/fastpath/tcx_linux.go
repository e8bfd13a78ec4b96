package fastpath

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// On Linux 6.6 and later, the uplink program is attached with tcx. This avoids a clsact qdisc, which would conflict
// with a traffic shaper's ingress qdisc. The program is attached without a BPF link, so it outlives the process.

// uplinkProgramName identifies Stellar's tcx program, even if an earlier process attached it.
const uplinkProgramName = "from_uplink"

// tcxHook describes the tcx programs attached to a link's ingress or egress hook.
type tcxHook struct {
	available bool      // the kernel has tcx, and this process may use it
	own       ProgramID // Stellar's program, or 0
	foreign   ProgramID // a third-party program, or 0
}

func queryTCX(c *nlx.Conn, index int, direction ebpf.AttachType) (hook tcxHook) {
	var found *link.QueryResult
	err := c.InNamespace(func() (err error) {
		found, err = link.QueryPrograms(link.QueryOptions{Target: index, Attach: direction})
		return err
	})
	hook.available = err == nil
	if !hook.available {
		return hook
	}
	for _, p := range found.Programs {
		if programName(p.ID) == uplinkProgramName {
			hook.own = ProgramID(p.ID)
		} else {
			hook.foreign = ProgramID(p.ID)
		}
	}
	return hook
}

// programName returns the name of a loaded BPF program, or "" if the program cannot be inspected.
func programName(id ebpf.ProgramID) string {
	program, err := ebpf.NewProgramFromID(id)
	if err != nil {
		return ""
	}
	defer func() { _ = program.Close() }() // only releases the descriptor
	info, err := program.Info()
	if err != nil {
		return ""
	}
	return info.Name
}

// attachTCX attaches a program to a link's ingress hook. If currentID is not 0, the new program atomically replaces the
// program with that ID.
func attachTCX(c *nlx.Conn, index int, program *ebpf.Program, currentID ProgramID) error {
	options := link.RawAttachProgramOptions{Target: index, Program: program, Attach: ebpf.AttachTCXIngress}
	if currentID != 0 {
		earlier, err := ebpf.NewProgramFromID(ebpf.ProgramID(currentID))
		if err != nil {
			return fmt.Errorf("open tcx program %d: %w", currentID, err)
		}
		defer func() { _ = earlier.Close() }() // only releases the descriptor
		options.Anchor = link.ReplaceProgram(earlier)
	}
	if err := c.InNamespace(func() error { return link.RawAttachProgram(options) }); err != nil {
		return fmt.Errorf("tcx: %w", err)
	}
	return nil
}

// detachTCX removes a program from a link's ingress hook. It returns nil if the program or the link is already gone.
func detachTCX(c *nlx.Conn, index int, id ProgramID) error {
	program, err := ebpf.NewProgramFromID(ebpf.ProgramID(id))
	if err == nil {
		defer func() { _ = program.Close() }() // only releases the descriptor
		err = c.InNamespace(func() error {
			return link.RawDetachProgram(link.RawDetachProgramOptions{Target: index, Program: program, Attach: ebpf.AttachTCXIngress})
		})
	}
	if err != nil && !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("detach the tcx program of link %d: %w", index, err)
	}
	return nil
}

// attachedByTCX finds the links to which Stellar's tcx program is attached, and adds them to the map.
func attachedByTCX(c *nlx.Conn, found map[int]ProgramID) error {
	links, err := c.LinkList()
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	for _, l := range links {
		if found[l.Index] != 0 || l.EncapType != "ether" {
			continue
		}
		if id := queryTCX(c, l.Index, ebpf.AttachTCXIngress).own; id != 0 {
			found[l.Index] = id
		}
	}
	return nil
}
