package trace

import (
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestCollectFDB: the ports are those of the kernel's FDB, also where it is wrong. A running agent
// repairs such an entry before a trace can see it.
func TestCollectFDB(t *testing.T) {
	t.Parallel()
	place := Place{HostIfname: "local", MAC: "02:00:00:00:00:01", RemoteIfname: "remote", RemoteMAC: "02:00:00:00:00:02"}
	ns := testx.NewNetNS(t)
	ns.Run(t, "sh", "-ec", `
ip link add br0 type bridge
ip link add name local master br0 type veth
ip link add name remote master br0 type veth
bridge fdb add `+place.MAC+` dev remote master static
bridge fdb add `+place.RemoteMAC+` dev local master static
`)
	f := &Facts{BridgeName: "br0"}
	here, err := enter(ns.FD, f)
	if err != nil {
		t.Fatal(err)
	}
	defer here.conn.Close()
	k := collector{space: here, f: f, p: place}
	if err := k.ports(); err != nil || f.Host.LocalPort != "remote" || f.Host.RemotePort != "local" {
		t.Errorf("ports %q and %q, %v; want them swapped", f.Host.LocalPort, f.Host.RemotePort, err)
	}
}
