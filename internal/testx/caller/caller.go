// Package caller calls a node's port with any certificate or none, as a machine does that
// was taken over: it heeds nothing that an agent heeds which was removed, and keeps its
// connections. It is for tests.
package caller

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// Patience bounds each step.
const Patience = 30 * time.Second

// RefusedError is the node's verdict on a connection that it does not accept.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return "refused: " + e.Reason }

// Open connects to address for a protocol of the port, by its ALPN name, with a
// certificate or, for nil, none. generation is the cluster's, as the caller says. It dials
// on the goroutine that calls it, and so from that one's network namespace.
func Open(address, protocol string, cert *tls.Certificate, generation uint64) (net.Conn, error) {
	cfg := &tls.Config{NextProtos: []string{protocol}, InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}
	if cert != nil {
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	}
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: Patience}, "tcp", address, cfg)
	if err != nil {
		return nil, err
	}
	if err := greet(c, generation); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// greet says hello and reads the verdict: a greeting is the length of the rest, a verdict,
// a generation and a reason.
func greet(c net.Conn, generation uint64) error {
	if err := c.SetDeadline(time.Now().Add(Patience)); err != nil {
		return err
	}
	if _, err := c.Write(binary.BigEndian.AppendUint64([]byte{0, 9, 0}, generation)); err != nil {
		return err
	}
	head := make([]byte, 2)
	if _, err := io.ReadFull(c, head); err != nil {
		return err
	}
	answer := make([]byte, binary.BigEndian.Uint16(head))
	if _, err := io.ReadFull(c, answer); err != nil {
		return err
	}
	if answer[0] != 0 {
		return &RefusedError{string(answer[9:])}
	}
	return c.SetDeadline(time.Time{})
}

// Line is an open connection for requests. Once it has ended, every request fails: it is
// never opened again.
type Line struct {
	HTTP *http.Client // whatever host a URL names
	conn net.Conn
}

// plain hides from net/http that a connection is TLS.
type plain struct{ net.Conn }

// NewLine takes a connection of Open.
func NewLine(conn net.Conn) *Line {
	var h2 http.Protocols
	h2.SetUnencryptedHTTP2(true)
	t := &http.Transport{Protocols: &h2, DialContext: func(context.Context, string, string) (net.Conn, error) { return plain{conn}, nil }}
	line, err := t.NewClientConn(context.Background(), "http", "node:80")
	if err != nil { // it has ended already
		return &Line{conn: conn, HTTP: &http.Client{Transport: ended{err}}}
	}
	return &Line{conn: conn, HTTP: &http.Client{Transport: line}}
}

// ended answers for a connection that is no more.
type ended struct{ err error }

func (e ended) RoundTrip(*http.Request) (*http.Response, error) { return nil, e.err }

// Close ends the connection.
func (l *Line) Close() { l.conn.Close() }

// Ask calls a procedure with an empty message and returns the status and the beginning of
// the answer. An error means that the connection ended before the answer showed whether the
// node admitted the request.
func (l *Line) Ask(procedure string) (answer string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel() // an answer may be endless
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://node"+procedure, strings.NewReader("{}"))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := l.HTTP.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1024))
	// With these statuses, only the body distinguishes a refusal from the error of an admitted request.
	mayBeRefusal := resp.StatusCode == http.StatusForbidden || resp.StatusCode == http.StatusServiceUnavailable
	if err != nil && mayBeRefusal {
		return "", fmt.Errorf("read the response with status %d: %w", resp.StatusCode, err)
	}
	return fmt.Sprintf("HTTP %d %s", resp.StatusCode, text), nil
}

// Ended waits until the node has ended a connection that nobody else reads, and reports
// whether it has within d.
func Ended(c net.Conn, d time.Duration) bool {
	if c.SetReadDeadline(time.Now().Add(d)) != nil {
		return true
	}
	buf := make([]byte, 4096)
	for {
		if _, err := c.Read(buf); err != nil {
			timeout, ok := err.(net.Error)
			return !ok || !timeout.Timeout()
		}
	}
}
