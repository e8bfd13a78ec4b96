package server

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// buffers is a pool of receive buffers for upstream replies.
var buffers = sync.Pool{New: func() any { b := make([]byte, maxMessage); return &b }}

// ask sends a query to one server, using a random source port and ID. It waits for the reply until ctx ends.
func (r *resolver) ask(ctx context.Context, server netip.AddrPort, question []byte, network string) ([]byte, error) {
	c, err := r.dial(ctx, network, server.String())
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	sent := slices.Clone(question)
	binary.BigEndian.PutUint16(sent, uint16(rand.Uint32()))
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	for err = r.send(c, sent, network); err == nil; {
		var n int
		n, err = receive(c, *buffer, network)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = r.send(c, sent, network)
		} else if got := (*buffer)[:n]; err == nil && answers(got, sent) {
			got = slices.Clone(got)
			copy(got, question[:2])
			return got, nil
		}
	}
	return nil, cmp.Or(ctx.Err(), err)
}

// send writes a query to c. For UDP, it sets the read deadline to the time of the next retransmission.
func (r *resolver) send(c net.Conn, question []byte, network string) error {
	if network == "tcp" {
		question = framed(question)
	} else if err := c.SetReadDeadline(time.Now().Add(r.percentOfTimeout(retransmitAfter))); err != nil {
		return err
	}
	_, err := c.Write(question)
	return err
}

// framed prefixes a message with its length, for TCP.
func framed(message []byte) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(message))), message...)
}

// readFramed reads one length-prefixed DNS message from a TCP stream.
func readFramed(r io.Reader) ([]byte, error) {
	var size uint16
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	message := make([]byte, size)
	_, err := io.ReadFull(r, message)
	return message, err
}

func rcodeOf(reply []byte) int { return int(reply[3] & 15) }

// usable reports whether libc would accept the reply, rather than try the next name server.
func usable(reply []byte) bool {
	return reply != nil && !slices.Contains([]int{dns.RcodeServerFailure, dns.RcodeRefused, dns.RcodeNotImplemented}, rcodeOf(reply))
}

// negative reports whether a reply has an error code or no answer records.
func negative(reply []byte) bool {
	return rcodeOf(reply) != dns.RcodeSuccess || binary.BigEndian.Uint16(reply[6:]) == 0
}

func receive(c net.Conn, b []byte, network string) (int, error) {
	if network == "udp" {
		return c.Read(b)
	}
	if _, err := io.ReadFull(c, b[:2]); err != nil {
		return 0, err
	}
	return io.ReadFull(c, b[:binary.BigEndian.Uint16(b)])
}

// answers reports whether got is a reply to the query sent. The IDs must match, and so must the question if the reply has one.
func answers(got, sent []byte) bool {
	if len(got) < headerSize {
		return false
	}
	sameID := got[0] == sent[0] && got[1] == sent[1]
	isResponse := got[2]&0x80 != 0
	if !sameID || !isResponse {
		return false
	}
	if binary.BigEndian.Uint16(got[4:]) == 0 {
		return true // Some servers omit the question from error replies.
	}
	asked, isValid := questionOf(sent)
	echoed, _ := questionOf(got)
	sameKind := echoed.Qtype == asked.Qtype && echoed.Qclass == asked.Qclass
	return isValid && sameKind && strings.EqualFold(echoed.Name, asked.Name)
}
