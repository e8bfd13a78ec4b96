package engine

import (
	"io"
	"os"
	"os/signal"
	"syscall"
)

// SurviveHangup lets this process and the children of RunChild finish their work when the user's connection drops.
// With a terminal they would get SIGHUP, and without one SIGPIPE at their next output.
func (e *Env) SurviveHangup() {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	e.Stdout, e.Stderr = shieldPipe(e.Stdout), shieldPipe(e.Stderr)
}

// shieldPipe makes a child's output to a pipe or socket pass through this process. A Go program such as compose
// exits on a broken pipe even if it has inherited an ignored SIGPIPE.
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
