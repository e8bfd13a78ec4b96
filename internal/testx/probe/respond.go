package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
)

// replySize is large enough to need several TCP segments on any path.
const replySize = 6000

// controlAddress is where the responder accepts commands, one per connection. "lookup NAME" and "lookup6 NAME" resolve
// a name with the container's resolver. "received" returns the unexpected datagrams since the previous such command.
const controlAddress = "127.0.0.1:7099"

// envControl replaces controlAddress, so that two responders can share a network namespace.
const envControl = "PROBE_CONTROL"

// responder answers TCP and UDP of both families with its name, the port and the client's address.
type responder struct {
	name string

	mu         sync.Mutex // guards unexpected
	unexpected []string
}

func respond(name string, ports []string) error {
	r := &responder{name: name}
	failed := make(chan error)
	for _, port := range ports {
		for _, f := range families {
			listener, err := net.Listen("tcp"+f.suffix, ":"+port)
			if err != nil {
				return err
			}
			conn, err := f.listenUDP(port)
			if err != nil {
				return err
			}
			go func() { failed <- accept(listener, func(c net.Conn) { r.answerTCP(c, port) }) }()
			go func() { failed <- r.answerUDP(conn, f, port) }()
		}
	}
	control, err := net.Listen("tcp4", cmp.Or(os.Getenv(envControl), controlAddress))
	if err != nil {
		return err
	}
	go func() { failed <- accept(control, r.control) }()
	return <-failed
}

func accept(l net.Listener, handle func(net.Conn)) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			handle(c)
		}()
	}
}

func (r *responder) answerTCP(c net.Conn, port string) {
	fmt.Fprintf(c, "%-*s", replySize, fmt.Sprint(r.name, " ", port, " ", c.RemoteAddr()))
}

// family holds the socket options that report a datagram's local address in one address family.
type family struct {
	suffix        string // "4" or "6", as in "udp4"
	level, option int
	size, ifindex int // the size of the pktinfo struct, and the offset of its interface index
}

var families = []family{
	{"4", syscall.IPPROTO_IP, syscall.IP_PKTINFO, syscall.SizeofInet4Pktinfo, 0},
	{"6", syscall.IPPROTO_IPV6, syscall.IPV6_RECVPKTINFO, syscall.SizeofInet6Pktinfo, net.IPv6len},
}

// listenUDP returns a socket that reports the local address of each datagram.
func (f family) listenUDP(port string) (*net.UDPConn, error) {
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		control := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), f.level, f.option, 1) })
		return errors.Join(control, err)
	}}
	conn, err := config.ListenPacket(context.Background(), "udp"+f.suffix, ":"+port)
	if err != nil {
		return nil, err
	}
	return conn.(*net.UDPConn), nil
}

// answerUDP replies to each datagram from the address that it was sent to, and lets the routing table choose the
// interface. Senders prefix a datagram with "!" if they expect it to be blocked, and answerUDP records those.
func (r *responder) answerUDP(c *net.UDPConn, f family, port string) error {
	buf, pktinfo := make([]byte, 512), make([]byte, syscall.CmsgSpace(f.size))
	for {
		n, _, _, from, err := c.ReadMsgUDP(buf, pktinfo)
		if err != nil {
			return err
		}
		if text, ok := strings.CutPrefix(string(buf[:n]), "!"); ok {
			r.mu.Lock()
			r.unexpected = append(r.unexpected, text)
			r.mu.Unlock()
		}
		clear(pktinfo[syscall.CmsgLen(0)+f.ifindex:][:4])
		_, _, _ = c.WriteMsgUDP(fmt.Append(nil, r.name, " ", port, " ", from), pktinfo, from) // the sender reports the loss
	}
}

func (r *responder) control(c net.Conn) {
	var verb, name string
	_, _ = fmt.Fscanln(c, &verb, &name) // "received" has no name
	if verb == "received" {
		r.mu.Lock()
		defer r.mu.Unlock()
		_, _ = io.WriteString(c, strings.Join(r.unexpected, "\n")) // the client reports a short reply
		r.unexpected = nil
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 12*time.Second)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, map[string]string{"lookup": "ip4", "lookup6": "ip6"}[verb], name)
	if e, ok := errors.AsType[*net.DNSError](err); ok && !e.IsNotFound {
		fmt.Fprint(c, "error: ", err)
	}
	for _, addr := range addrs {
		fmt.Fprint(c, addr.Unmap(), " ")
	}
}
