package main

import (
	"net"
	"net/netip"
	"strconv"
	"time"
)

const (
	datagramInterval = 10 * time.Millisecond
	// flowInterval is longer, because each new flow takes a conntrack entry and a port in each NAT on its path.
	flowInterval = 50 * time.Millisecond
)

// send sends packets to each address until the process is killed. One UDP flow to the port lasts throughout. New UDP and
// TCP flows go to the next port. Errors are ignored, because the caller breaks the network on purpose.
func send(portText string, addresses []string) error {
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return err
	}
	for _, text := range addresses {
		address, err := netip.ParseAddr(text)
		if err != nil {
			return err
		}
		// An unconnected socket works before the first interface exists, and no ICMP error stops it.
		conn, err := net.ListenUDP("udp", nil)
		if err != nil {
			return err
		}
		go sendDatagrams(conn, netip.AddrPortFrom(address, uint16(port)))
		go openFlows(netip.AddrPortFrom(address, uint16(port+1)))
	}
	select {}
}

func sendDatagrams(conn *net.UDPConn, to netip.AddrPort) {
	for ; ; time.Sleep(datagramInterval) {
		_, _ = conn.WriteToUDPAddrPort([]byte("?"), to)
	}
}

func openFlows(to netip.AddrPort) {
	for ; ; time.Sleep(flowInterval) {
		for _, network := range []string{"udp", "tcp"} {
			if conn, err := net.DialTimeout(network, to.String(), datagramInterval); err == nil {
				_, _ = conn.Write([]byte("?"))
				_ = conn.Close()
			}
		}
	}
}
