package engine

import (
	"io"
	"os"
	"os/signal"
	"syscall"
)

// SurviveHangup keeps this process running when the user's connection drops. It also protects child processes started
// by RunChild. A dropped connection normally kills a process with SIGHUP (on a terminal) or SIGPIPE (on a pipe).
func (e *Env) SurviveHangup() {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	e.Stdout, e.Stderr = shieldPipe(e.Stdout), shieldPipe(e.Stderr)
}

// shieldPipe wraps w in a lossyWriter if w is a pipe or a socket. A child's output is then copied through this process,
// so the child never sees a broken pipe. Ignoring SIGPIPE is not enough, because a Go program such as compose still
// exits on a broken pipe.
func shieldPipe(w io.Writer) io.Writer {
	if file, ok := w.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0 {
			return lossyWriter{w}
		}
	}
	return w
}

// lossyWriter discards what it cannot write.
type lossyWriter struct{ to io.Writer }

func (w lossyWriter) Write(p []byte) (int, error) {
	_, _ = w.to.Write(p)
	return len(p), nil
}
