package nlx

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// What the kernel remembers of connections. Nothing here changes anything.

// flowsMost is the most tracked connections that are listed: a full table of a busy
// router would be 100 MB.
const flowsMost = 50_000

// ErrTooMany is returned when there are more connections than are listed.
var ErrTooMany = errors.New("too many tracked connections to list")

// Flow is a tracked IPv4 connection.
type Flow struct {
	Src, Dst netip.AddrPort // as it was begun
	// From is where answers come from: Dst, or what that was translated to.
	From netip.AddrPort
	// Back is where answers go: Src's address, or what that was translated to.
	Back     netip.Addr
	Replied  bool
	Protocol uint8 // of IP
	TCP      uint8 // the state of TCP, as TCPSynSent; 0: another protocol
}

// TCPSynSent is TCP_CONNTRACK_SYN_SENT of linux/netfilter/nf_conntrack_tcp.h: nobody has answered.
const TCPSynSent = 1

// Constants of linux/netfilter/nfnetlink_conntrack.h.
const (
	ctGet          = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	ctaTupleOrig   = 1
	ctaTupleReply  = 2
	ctaStatus      = 3
	ctaProtoInfo   = 4
	ctaInfoTCP     = 1
	ctaTCPState    = 1
	ctaTupleIP     = 1
	ctaTupleProto  = 2
	ctaIPv4Src     = 1
	ctaIPv4Dst     = 2
	ctaProtoNum    = 1
	ctaProtoSrc    = 2
	ctaProtoDst    = 3
	ctSeenReply    = 1 << 1
	nfgenmsgLength = 4
)

// Flows returns the tracked IPv4 connections; none where nothing is tracked. The thread
// must be in the connection's namespace.
func (c *Conn) Flows() ([]Flow, error) {
	text, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if n, err := strconv.Atoi(strings.TrimSpace(string(text))); err != nil || n == 0 {
		return nil, err
	} else if n > flowsMost {
		return nil, fmt.Errorf("%w: %d", ErrTooMany, n)
	}
	data, err := c.Dump(listFlows())
	if err != nil {
		return nil, fmt.Errorf("list tracked connections: %w", err)
	}
	var out []Flow
	for _, b := range data {
		if f, ok := parseFlow(b); ok {
			out = append(out, f)
		}
	}
	return out, nil
}

func parseFlow(b []byte) (f Flow, ok bool) {
	if len(b) < nfgenmsgLength || b[0] != unix.AF_INET {
		return f, false
	}
	attrs(b[nfgenmsgLength:], func(typ uint16, v []byte) {
		switch typ {
		case ctaTupleOrig:
			f.Src, f.Dst = parseTuple(v)
			f.Protocol = protocolOf(v)
		case ctaTupleReply:
			from, back := parseTuple(v)
			f.From, f.Back = from, back.Addr()
		case ctaStatus:
			f.Replied = len(v) == 4 && binary.BigEndian.Uint32(v)&ctSeenReply != 0
		case ctaProtoInfo:
			attrs(v, func(typ uint16, v []byte) {
				if typ == ctaInfoTCP {
					attrs(v, func(typ uint16, v []byte) {
						if typ == ctaTCPState && len(v) == 1 {
							f.TCP = v[0]
						}
					})
				}
			})
		}
	})
	return f, f.Src.IsValid() && f.Dst.IsValid()
}

func parseTuple(b []byte) (src, dst netip.AddrPort) {
	var a, z netip.Addr
	var from, to uint16
	attrs(b, func(typ uint16, v []byte) {
		attrs(v, func(inner uint16, v []byte) {
			switch {
			case typ == ctaTupleIP && inner == ctaIPv4Src:
				a, _ = addr4(v)
			case typ == ctaTupleIP && inner == ctaIPv4Dst:
				z, _ = addr4(v)
			case typ == ctaTupleProto && inner == ctaProtoSrc && len(v) == 2:
				from = binary.BigEndian.Uint16(v)
			case typ == ctaTupleProto && inner == ctaProtoDst && len(v) == 2:
				to = binary.BigEndian.Uint16(v)
			}
		})
	})
	return netip.AddrPortFrom(a, from), netip.AddrPortFrom(z, to)
}

func protocolOf(tuple []byte) (number uint8) {
	attrs(tuple, func(typ uint16, v []byte) {
		attrs(v, func(inner uint16, v []byte) {
			if typ == ctaTupleProto && inner == ctaProtoNum && len(v) == 1 {
				number = v[0]
			}
		})
	})
	return number
}

// Recent is an address that this host had a TCP connection with.
type Recent struct {
	Local, Remote netip.Addr
	Age           time.Duration // since the kernel last learnt of it
}

// Constants of linux/genetlink.h and linux/tcp_metrics.h.
const (
	tcpMetrics      = "tcp_metrics"
	tcpMetricsGet   = 1
	tcpMetricsAddr  = 1
	tcpMetricsAge   = 3
	tcpMetricsLocal = 11
)

// RecentPeers returns the IPv4 addresses of TCP connections that have ended, as long as
// the kernel remembers them. c is of NETLINK_GENERIC.
func (c *Conn) RecentPeers() ([]Recent, error) {
	family := uint16(0)
	r, err := c.Do(NewMessage(unix.GENL_ID_CTRL, 0).Raw([]byte{unix.CTRL_CMD_GETFAMILY, 1, 0, 0}).String(unix.CTRL_ATTR_FAMILY_NAME, tcpMetrics))
	if err != nil {
		return nil, fmt.Errorf("recent connections: %w", err)
	}
	if errors.Is(r[0].Err, unix.ENOENT) {
		return nil, nil
	}
	for _, b := range r[0].Data {
		attrs(b[min(len(b), unix.GENL_HDRLEN):], func(typ uint16, v []byte) {
			if typ == unix.CTRL_ATTR_FAMILY_ID && len(v) == 2 {
				family = binary.NativeEndian.Uint16(v)
			}
		})
	}
	if family == 0 {
		return nil, fmt.Errorf("recent connections: %w", r[0].Err)
	}
	data, err := c.Dump(NewMessage(family, 0).Raw([]byte{tcpMetricsGet, 1, 0, 0}))
	if err != nil {
		return nil, fmt.Errorf("recent connections: %w", err)
	}
	var out []Recent
	for _, b := range data {
		var e Recent
		attrs(b[min(len(b), unix.GENL_HDRLEN):], func(typ uint16, v []byte) {
			switch typ {
			case tcpMetricsAddr:
				e.Remote, _ = addr4(v)
			case tcpMetricsLocal:
				e.Local, _ = addr4(v)
			case tcpMetricsAge:
				if len(v) == 8 {
					e.Age = time.Duration(binary.NativeEndian.Uint64(v)) * time.Millisecond
				}
			}
		})
		if e.Remote.IsValid() {
			out = append(out, e)
		}
	}
	return out, nil
}
