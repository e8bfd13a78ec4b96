package integration

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// openTerminal returns both ends of a new pseudo-terminal. The caller closes them.
func openTerminal(t testing.TB) (master, slave *os.File) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	check(err)
	check(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	check(unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80}))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	check(err)
	slave, err = os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	return os.NewFile(uintptr(fd), "terminal"), slave
}

// outputAgreeing is like output, for a user at a terminal who answers yes to each of Stellar's questions. Only standard
// input is the terminal. The questions appear there, so the result does not contain them.
func (b *node) outputAgreeing(cmd *exec.Cmd) composeResult {
	master, slave := openTerminal(b.t)
	var user sync.WaitGroup
	user.Go(func() { agree(master) })
	cmd.Stdin = slave
	r := b.output(cmd)
	if err := errors.Join(master.Close(), slave.Close()); err != nil {
		b.t.Error(err)
	}
	user.Wait()
	return r
}

// agree types "y" after each prompt, until the terminal is closed.
func agree(master *os.File) {
	var screen []byte
	for buf := make([]byte, 4096); ; {
		n, err := master.Read(buf)
		if err != nil {
			return
		}
		screen = append(screen, buf[:n]...)
		if !bytes.HasSuffix(screen, []byte("[y/N] ")) {
			continue
		}
		if _, err := master.WriteString("y\n"); err != nil {
			return
		}
	}
}
