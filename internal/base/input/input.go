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
func File(path string, limit int64) ([]byte, error) {
	data, err := Interruptible(func() ([]byte, error) { return Bytes(path, limit) })
	if err != nil {
		return nil, err
	}
	return namedText(path, data)
}

// Stream is like File, for an open file such as standard input. After an interrupt f is
// still being read from.
func Stream(f *os.File, limit int64) ([]byte, error) {
	data, err := Interruptible(func() ([]byte, error) { return All(f, limit) })
	if err != nil {
		return nil, err
	}
	return namedText(f.Name(), data)
}

func namedText(name string, data []byte) ([]byte, error) {
	text, err := Text(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// Bytes opens a file and returns what All does.
func Bytes(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path) // of a pipe, this waits for who writes
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return All(f, limit)
}

// All returns the undecoded content of f. If f has more than limit bytes, All returns ErrContent: for a regular file
// without reading it, and for a pipe or device after limit bytes. Errors name the file. An interrupt does not end All.
func All(f *os.File, limit int64) ([]byte, error) {
	if err := CheckSize(f, limit); err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, tooLarge(f, limit)
	}
	return data, nil
}

// CheckSize returns ErrContent if f is a regular file of more than limit bytes. It is for a reader that bounds a stream
// by itself.
func CheckSize(f *os.File, limit int64) error {
	info, err := f.Stat()
	if err == nil && info.Mode().IsRegular() && info.Size() > limit {
		return tooLarge(f, limit)
	}
	return err
}

func tooLarge(f *os.File, limit int64) error {
	units := []string{"bytes", "KiB", "MiB", "GiB"}
	for limit%1024 == 0 && len(units) > 1 {
		limit, units = limit/1024, units[1:]
	}
	return fmt.Errorf("%s: %w: the file is too large (maximum %d %s)", f.Name(), ErrContent, limit, units[0])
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
	n := 0
	for line := range bytes.Lines(text) {
		n++
		// UTF-16 without a byte-order mark can be valid UTF-8, but text has no null bytes.
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return nil, fmt.Errorf("%w: line %d is not UTF-8: save the file as UTF-8", ErrContent, n)
		}
	}
	return text, nil
}
