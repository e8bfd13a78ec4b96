package main

import (
	"net"
	"net/netip"
	"strconv"
	"time"
)

// intervalsPerFlow makes new flows rarer than datagrams, because each new flow takes a conntrack entry and a port in each
// NAT on its path.
const intervalsPerFlow = 5

// send sends packets to each address until the process is killed. One UDP flow to the port lasts throughout, with one
// datagram per interval. New UDP and TCP flows go to the next port. Errors are ignored, because the caller breaks the
// network on purpose.
func send(intervalText, portText string, addresses []string) error {
	interval, err := time.ParseDuration(intervalText)
	if err != nil {
		return err
	}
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
		go sendDatagrams(conn, netip.AddrPortFrom(address, uint16(port)), interval)
		go openFlows(netip.AddrPortFrom(address, uint16(port+1)), interval)
	}
	select {}
}

func sendDatagrams(conn *net.UDPConn, to netip.AddrPort, interval time.Duration) {
	for ; ; time.Sleep(interval) {
		_, _ = conn.WriteToUDPAddrPort([]byte("?"), to)
	}
}

func openFlows(to netip.AddrPort, interval time.Duration) {
	for ; ; time.Sleep(intervalsPerFlow * interval) {
		for _, network := range []string{"udp", "tcp"} {
			if conn, err := net.DialTimeout(network, to.String(), interval); err == nil {
				_, _ = conn.Write([]byte("?"))
				_ = conn.Close()
			}
		}
	}
}
