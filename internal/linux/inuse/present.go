package inuse

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	dnsPort = 53
	// asks is how often a name server is asked, answerTime for how long each time.
	asks       = 3
	answerTime = 500 * time.Millisecond
)

// question asks for the name servers of the root.
var question = []byte{0x53, 0x54, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1}

// Present leaves out the name servers that nobody answers for: a file may be older than
// the host's network, or another network namespace's.
func Present(uses []Use) []Use {
	return slices.DeleteFunc(slices.Clone(uses), func(u Use) bool { return u.NameServer && !answers(netip.AddrPortFrom(u.Addr, dnsPort)) })
}

// answers reports whether a machine is there: that it refuses is an answer.
func answers(a netip.AddrPort) bool {
	c, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(a))
	if err != nil {
		return false
	}
	defer c.Close()
	for range asks {
		if _, err := c.Write(question); err != nil {
			return errors.Is(err, syscall.ECONNREFUSED)
		}
		if err := c.SetReadDeadline(time.Now().Add(answerTime)); err != nil {
			return false
		}
		_, err := c.Read(make([]byte, 512))
		if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			return true
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return false // no way leads there
		}
	}
	return false
}
