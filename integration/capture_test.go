package integration

import (
	"bytes"
	byteorder "encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// wiretap records all frames on one interface, as a stranger on that link could.
type wiretap struct {
	t  testing.TB
	mu sync.Mutex // guards frames
	// frames holds the recorded frames, one after the other.
	frames []byte
}

// newWiretap records the frames of an interface of ns until the test ends.
func newWiretap(t testing.TB, ns *testx.NetNS, ifname string) *wiretap {
	t.Helper()
	var socket *os.File
	err := ns.Do(func() error {
		link, err := net.InterfaceByName(ifname)
		if err != nil {
			return err
		}
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			return err
		}
		socket = os.NewFile(uintptr(fd), ifname)
		allProtocols := networkOrder(unix.ETH_P_ALL)
		return errors.Join(
			unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20),
			unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: link.Index, Protocol: allProtocols}))
	})
	if err != nil {
		t.Fatal(err)
	}
	w := &wiretap{t: t}
	var reader sync.WaitGroup
	reader.Go(func() { _, _ = io.Copy(w, socket) }) // It ends when the socket is closed.
	t.Cleanup(func() {
		_ = socket.Close()
		reader.Wait()
	})
	return w
}

func networkOrder(value uint16) uint16 {
	return byteorder.NativeEndian.Uint16(byteorder.BigEndian.AppendUint16(nil, value))
}

// Write records a frame.
func (w *wiretap) Write(frame []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.frames = append(w.frames, frame...)
	return len(frame), nil
}

func (w *wiretap) holds(text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return bytes.Contains(w.frames, []byte(text))
}

// wantNever fails the test if one of the texts has passed. It first has sender send a plain marker over the link to
// address, which proves that the wiretap works and has read all earlier frames.
func (w *wiretap) wantNever(sender *testx.NetNS, address string, texts ...string) {
	w.t.Helper()
	marker := unique("plain-marker") + "."
	wait.Until(w.t, "the wiretap records a plain packet", func() error {
		err := sender.Do(func() error {
			conn, err := net.Dial("udp4", net.JoinHostPort(address, "9"))
			if err != nil {
				return err
			}
			_, err = io.WriteString(conn, marker)
			return errors.Join(err, conn.Close())
		})
		if err == nil && !w.holds(marker) {
			err = errors.New("no marker yet")
		}
		return err
	})
	for _, text := range texts {
		if w.holds(text) {
			w.t.Errorf("%q has passed the link in plain text", text)
		}
	}
}

// pagePort is the port of servePages.
const pagePort = "8099"

// servePages starts a web server on the node's host and one in its container. Each answers with the text of the
// requested path.
func (n *node) servePages(container string) {
	n.t.Helper()
	serve := func() error {
		listener, err := net.Listen("tcp4", ":"+pagePort)
		if err != nil {
			return err
		}
		server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, r.URL.Path) // The client reports a lost answer.
		})}
		go func() { _ = server.Serve(listener) }() // It ends with the server.
		n.t.Cleanup(func() { _ = server.Close() })
		return nil
	}
	if err := n.host.Do(serve); err != nil {
		n.t.Fatal(err)
	}
	inside(n.t, n.pidOf(container), serve)
}

// readPages reads a page with a new text from each of the two servers of another node's servePages, and returns the
// texts. A container reads the page of otherContainer. The host reads the page of the other host, at the address that the
// container gets for that node's name.
func (n *node) readPages(container, otherContainer string, other *node) (texts []string) {
	n.t.Helper()
	read := func(name string, fetch func(path string) (string, error)) {
		n.t.Helper()
		text := unique("private-page-of-"+name) + "."
		n.eventually(n.name+" reads the page of "+name, func() error {
			out, err := fetch(":" + pagePort + "/" + text)
			if err == nil && !strings.Contains(out, text) {
				err = fmt.Errorf("the page is %q", out)
			}
			return err
		})
		texts = append(texts, text)
	}
	read(otherContainer, func(path string) (string, error) {
		return n.exec(container, "timeout", "5", "wget", "-qO-", "http://"+otherContainer+path)
	})
	resolver := n.asker(container)
	read(other.name, func(path string) (string, error) {
		addrs, err := resolver.ask(other.dnsName())
		if err != nil {
			return "", err
		}
		return n.host.Output("timeout", "5", "busybox", "wget", "-Y", "off", "-qO-", "http://"+strings.Join(addrs, "")+path)
	})
	return texts
}

// dnsName is the node's name in the cluster's DNS.
func (n *node) dnsName() string { return n.name + ".node.stellar.internal" }
