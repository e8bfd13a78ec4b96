package routes

import (
	"testing"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/testx"
)

func TestRPFilterInForce(t *testing.T) {
	t.Parallel()
	host := testx.NewLAN(t, 1).Hosts[0]
	k, err := openKernel(netns.NsHandle(host.FD))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	for _, tt := range []struct {
		all, own string
		want     int
	}{{"0", "0", 0}, {"0", "1", 1}, {"1", "0", 1}, {"1", "2", 2}, {"2", "1", 2}} {
		host.Run(t, "sysctl", "-q", "net.ipv4.conf.all.rp_filter="+tt.all, "net.ipv4.conf.eth0.rp_filter="+tt.own)
		if got, err := k.rpFilter("eth0"); err != nil || got != tt.want {
			t.Errorf("all %s, own %s: %d, %v; want %d", tt.all, tt.own, got, err, tt.want)
		}
	}
	if _, err := k.rpFilter("absent"); err == nil {
		t.Error("no error for an interface that does not exist")
	}
}
