package input

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/wait"
)

func TestText(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ in, want string }{
		"plain":      {"a = \"é\"\n", "a = \"é\"\n"},
		"empty":      {"", ""},
		"mark alone": {"\ufeff", ""},
		"mark":       {"\ufeffa\r\n", "a\r\n"},
		"UTF-16LE":   {"\xff\xfea\x00\xe9\x00", "aé"},
		"UTF-16BE":   {"\xfe\xff\x00a\x00\xe9", "aé"},
	} {
		got, err := Text([]byte(tt.in))
		if err != nil || string(got) != tt.want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		var stream bytes.Buffer
		if _, err := stream.ReadFrom(Reader(strings.NewReader(tt.in))); err != nil || stream.String() != tt.want {
			t.Errorf("%s, as a stream: %q, %v", name, &stream, err)
		}
	}
}

func TestTextInOtherEncodingIsRefused(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ in, want string }{
		"Latin-1":               {"a\ncaf\xe9\n", "line 2 is not UTF-8"},
		"UTF-16LE without mark": {"a\x00b\x00", "line 1 is not UTF-8"},
		"UTF-16BE without mark": {"\x00a\x00b", "line 1 is not UTF-8"},
	} {
		if _, err := Text([]byte(tt.in)); !errors.Is(err, ErrContent) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", name, err, tt.want)
		}
	}
}

func TestLargeFileIsRefusedUnread(t *testing.T) {
	t.Parallel()
	f, err := os.Create(filepath.Join(t.TempDir(), "report.json"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(1 << 20); err != nil {
		t.Fatal(err)
	}
	_, err = Stream(f, 4<<10)
	if want := f.Name() + ": invalid content: the file is too large (maximum 4 KiB)"; !errors.Is(err, ErrContent) || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
	if offset, err := f.Seek(0, io.SeekCurrent); offset != 0 || err != nil {
		t.Errorf("%d bytes were read (%v)", offset, err)
	}
}

func TestLimitIsInclusive(t *testing.T) {
	t.Parallel()
	const content = "\xff\x00\x01"
	path := filepath.Join(t.TempDir(), "binary")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Bytes(path, 3); string(got) != content || err != nil {
		t.Errorf("at the limit: %q, %v", got, err)
	}
	if _, err := Bytes(path, 2); !errors.Is(err, ErrContent) || !strings.HasSuffix(err.Error(), "(maximum 2 bytes)") {
		t.Errorf("over the limit: %v", err)
	}
}

func TestReadsEnd(t *testing.T) {
	if _, err := File("/dev/zero", 1<<10); !errors.Is(err, ErrContent) || !strings.Contains(err.Error(), "/dev/zero") {
		t.Errorf("a file without end: %v", err)
	}
	if _, err := File("/nonexistent", 1); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no file: %v", err)
	}
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	// Signals must not end the test before File and Line listen to them.
	own := make(chan os.Signal, 1)
	signal.Notify(own, os.Interrupt)
	defer signal.Stop(own)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	for name, read := range map[string]func() error{
		"a pipe that nobody opens":         func() error { _, err := File(pipe, 1<<10); return err },
		"a terminal on which nobody types": func() error { _, err := Line(r); return err },
	} {
		done := make(chan error, 1)
		go func() { done <- read() }()
		for deadline := time.Now().Add(wait.Timeout); ; {
			_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
			select {
			case err := <-done:
				if !errors.Is(err, context.Canceled) {
					t.Errorf("%s: %v", name, err)
				}
			case <-time.After(10 * time.Millisecond):
				if time.Now().Before(deadline) {
					continue
				}
				t.Errorf("%s: the read goes on after an interrupt", name)
			}
			break
		}
	}
}

func TestLine(t *testing.T) {
	r := strings.NewReader("yes\r\nmore")
	for _, want := range []string{"yes", "more", ""} {
		if got, err := Line(r); err != nil || got != want {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
	if _, err := Line(strings.NewReader(strings.Repeat("x", 1<<20))); err == nil {
		t.Error("a line without end was read")
	}
}

func TestNearest(t *testing.T) {
	t.Parallel()
	names := []string{"network", "ip", "mac", "mtu", "hostname"}
	for typed, want := range map[string]string{
		"netwrok": "network", "Network": "network", "IP": "ip", "ipp": "ip", "host-name": "hostname", "nework": "network", "mtv": "mtu",
		"x": "", "colour": "", "": "", "ab": "",
	} {
		if got := Nearest(typed, names); got != want {
			t.Errorf("%q: %q, want %q", typed, got, want)
		}
	}
}
