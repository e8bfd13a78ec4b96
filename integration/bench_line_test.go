//go:build release

package integration

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
)

// The properties of a home's internet connection.
const (
	homeLineRate  = "100mbit"
	homeLineQueue = "50ms" // the longest time for which the home's router queues a packet
	homeLineRTT   = 20 * time.Millisecond
)

// limitToHomeLine gives a site's uplink the rate and the round-trip time of a home's internet connection. publicHost is the
// last byte of the site's public address.
func (s *lanSite) limitToHomeLine(b *testing.B, publicHost int) {
	b.Helper()
	s.router.Run(b, "tc", "qdisc", "add", "dev", "wan", "root", "tbf", "rate", homeLineRate, "burst", "64kb", "latency", homeLineQueue)
	const device = "delay0"
	internet := s.internet.lan.Outside
	startDelayDevice(b, internet, device, homeLineRTT)
	internet.Run(b, "sh", "-ec", fmt.Sprintf(`ip link set %[1]s up txqueuelen 10000
		sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.%[1]s.rp_filter=0 net.ipv4.conf.%[1]s.forwarding=1
		ip route add default dev %[1]s table 20
		ip rule add iif %[1]s lookup main pref 10
		ip rule add to 192.0.2.%[2]d lookup 20 pref 20`, device, publicHost))
}

// startDelayDevice creates a TUN device that returns each packet to the kernel after a delay. Many kernels lack netem.
func startDelayDevice(b *testing.B, ns *testx.NetNS, name string, delay time.Duration) {
	b.Helper()
	var device *os.File
	err := ns.Do(func() error {
		request, err := unix.NewIfreq(name)
		if err != nil {
			return err
		}
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
		device = os.NewFile(uintptr(fd), name)
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	type delayed struct {
		packet []byte
		due    time.Time
	}
	queue := make(chan delayed, 10000)
	var tasks sync.WaitGroup
	tasks.Go(func() {
		defer close(queue)
		for buffer := make([]byte, 1<<16); ; {
			n, err := device.Read(buffer)
			if err != nil {
				return // The benchmark has closed the device.
			}
			queue <- delayed{slices.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	})
	tasks.Go(func() {
		for next := range queue {
			time.Sleep(time.Until(next.due))
			_, _ = device.Write(next.packet) // TCP repeats a lost packet.
		}
	})
	b.Cleanup(func() {
		_ = device.Close() // The device has no data to flush.
		tasks.Wait()
	})
}
