// Package input reads what people have written: configuration, tokens, reports. A
// byte-order mark, UTF-16 and Windows' line ends make no difference; a read is bounded,
// and ends at an interrupt also where nothing comes: from a terminal or a pipe.
package input

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"stellar.io/stellar/internal/base/chans"
)

// ErrContent is returned when what was read cannot be what was asked for.
var ErrContent = errors.New("invalid content")

// File returns the text of a file of at most limit bytes. Errors name the file.
func File(path string, limit int) ([]byte, error) {
	text, err := Interruptible(func() ([]byte, error) {
		f, err := os.Open(path) // of a pipe, this waits for who writes
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return all(f, limit)
	})
	if _, named := errors.AsType[*os.PathError](err); err == nil || named || errors.Is(err, context.Canceled) {
		return text, err
	}
	return nil, fmt.Errorf("%s: %w", path, err)
}

// Stream returns the text of r, which has at most limit bytes. After an interrupt r is
// still being read from.
func Stream(r io.Reader, limit int) ([]byte, error) {
	return Interruptible(func() ([]byte, error) { return all(r, limit) })
}

// Line returns the first line of r, without its end; what comes at the end of r is one.
func Line(r io.Reader) (string, error) {
	line, err := Interruptible(func() ([]byte, error) {
		var line []byte
		for one := make([]byte, 1); ; { // no more than the line: the rest is another reader's
			n, err := r.Read(one)
			if n > 0 && one[0] == '\n' || errors.Is(err, io.EOF) {
				return bytes.TrimSuffix(line, []byte("\r")), nil
			}
			if err != nil {
				return nil, err
			}
			if line = append(line, one[:n]...); len(line) > maxLine {
				return nil, fmt.Errorf("line is longer than %d bytes", maxLine)
			}
		}
	})
	return string(line), err
}

const maxLine = 4 << 10

func all(r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit {
		return nil, fmt.Errorf("%w: it has more than %d bytes", ErrContent, limit)
	}
	return Text(data)
}

// Interruptible returns what read does, or context.Canceled at an interrupt; read may go
// on then.
func Interruptible[T any](read func() (T, error)) (T, error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return chans.Await(ctx, read)
}

// Reader returns what r has in UTF-8, without a byte-order mark; UTF-16 must have one.
func Reader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(encoding.Nop.NewDecoder()))
}

// Text returns data in UTF-8, without a byte-order mark. An error names the line that is
// in another encoding.
func Text(data []byte) ([]byte, error) {
	text, err := io.ReadAll(Reader(bytes.NewReader(data)))
	if err != nil {
		return nil, err
	}
	for n, line := range bytes.Split(text, []byte("\n")) {
		// UTF-16 without a byte-order mark can be valid UTF-8, but text has no null bytes.
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return nil, fmt.Errorf("%w: line %d is not UTF-8: save the file as UTF-8", ErrContent, n+1)
		}
	}
	return text, nil
}
