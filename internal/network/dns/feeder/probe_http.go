package feeder

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strconv"
	"time"
)

// This file sends the HTTP probe without net/http's client, which stores all header fields and starts two goroutines
// for each connection. The probe needs only the status, and keeps nothing of an answer but one small buffer.

const (
	// maxProbeAnswer is the number of bytes that a probe reads at most, and probeBuffer the number that it holds at once.
	maxProbeAnswer, probeBuffer = 64 << 10, 1 << 10
	// probeDrainTime is how long a probe waits for the end of the body, which it ignores.
	probeDrainTime = 100 * time.Millisecond
)

var (
	errNotHTTP = errors.New("the answer is not HTTP/1")

	statusLine = regexp.MustCompile(`^HTTP/1\.[01] +([1-9][0-9][0-9])\s`)
)

// probeHTTP requests path on a new connection to at. The probe passes for a status from 200 to 399, and follows no
// redirect. It returns when ctx ends, at the latest.
func probeHTTP(ctx context.Context, conn net.Conn, at netip.AddrPort, path string) probeResult {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // Closing interrupts a blocked read.

	answer := &io.LimitedReader{R: conn, N: maxProbeAnswer}
	reader := bufio.NewReaderSize(answer, probeBuffer)
	var status int
	_, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: stellar-probe\r\nAccept: */*\r\nConnection: close\r\n\r\n", path, at)
	if err == nil {
		status, err = readFinalStatus(reader)
	}
	if err == nil {
		// Let the server finish and close first, because many servers log a client that leaves early.
		_ = conn.SetReadDeadline(time.Now().Add(probeDrainTime))
		_, _ = reader.Discard(maxProbeAnswer) // The status alone decides.
	}

	request := fmt.Sprintf("GET %s at port %d", path, at.Port())
	switch {
	case err == nil && status >= http.StatusOK && status < http.StatusBadRequest:
		return probeResult{}
	case err == nil:
		return probeResult{failure: fmt.Sprintf("%s returns status %d", request, status)}
	case ctx.Err() != nil:
		return probeResult{failure: fmt.Sprintf("%s gets no answer within %s", request, probeTime), isMiss: true}
	case errors.Is(err, errNotHTTP):
		return probeResult{failure: request + " gets an answer that is not plain HTTP/1"}
	case answer.N == 0:
		return probeResult{failure: fmt.Sprintf("%s gets a header of more than %d KiB", request, maxProbeAnswer>>10)}
	}
	return probeResult{failure: request + " is closed without an answer"}
}

// readFinalStatus reads an answer up to its body, and returns its status. It skips interim answers, such as 103.
func readFinalStatus(r *bufio.Reader) (int, error) {
	for {
		status, err := readStatusLine(r)
		if err != nil {
			return 0, err
		}
		if err := skipHeader(r); err != nil {
			return 0, err
		}
		if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
			return status, nil
		}
	}
}

func readStatusLine(r *bufio.Reader) (int, error) {
	line, err := r.ReadSlice('\n')
	if len(line) == 0 {
		return 0, err
	}
	match := statusLine.FindSubmatch(line)
	if match == nil {
		return 0, errNotHTTP
	}
	return strconv.Atoi(string(match[1]))
}

// skipHeader discards lines up to and including the next empty line.
func skipHeader(r *bufio.Reader) error {
	for isLineStart := true; ; {
		part, err := r.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		if isLineStart && len(bytes.TrimRight(part, "\r\n")) == 0 {
			return nil
		}
		isLineStart = err == nil
	}
}
