package fastpath

import (
	"errors"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestUplinkProgram: a process takes over an uplink from the previous process. It tells another program's tcx program
// from its own, and leaves the uplink without a qdisc.
func TestUplinkProgram(t *testing.T) {
	t.Parallel()
	need.Programs(t, "tc")
	host := testx.NewLAN(t, 1).Hosts[0]
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := nlx.Dial(netns.NsHandle(host.FD), unix.NETLINK_ROUTE)
	must(err)
	defer c.Close()
	uplink, err := c.LinkByName("eth0")
	must(err)
	var d *Datapath
	for process := range 3 {
		d, err = Load(c)
		must(err)
		defer d.Close()
		added, err := d.AttachUplink(c, uplink.Index)
		attached, unread := Attached(c)
		must(errors.Join(err, unread))
		if added != (process == 0) || len(attached) != 1 || attached[uplink.Index] != d.uplink.id {
			t.Errorf("process %d has program %d; added %t, attached %v", process, d.uplink.id, added, attached)
		}
	}
	tcx := queryTCX(c, uplink.Index, ebpf.AttachTCXIngress).available
	if qdiscs := host.Run(t, "tc", "qdisc", "show", "dev", "eth0"); tcx == strings.Contains(qdiscs, "clsact") {
		t.Errorf("tcx %t, with the qdiscs\n%s", tcx, qdiscs)
	}
	if tcx {
		must(attachTCX(c, uplink.Index, d.objects.FromContainer, 0)) // its name is not that of the uplink's program
	}
	if what, err := (Qdiscs{}).Foreign(c, uplink.Index, true); err != nil || tcx != (what != "") {
		t.Errorf("tcx %t; foreign: %q, %v", tcx, what, err)
	}
	_, err = Detach(c, uplink.Index)
	must(err)
	if attached, err := Attached(c); err != nil || len(attached) > 0 {
		t.Errorf("after Detach: %v, %v", attached, err)
	}
}
